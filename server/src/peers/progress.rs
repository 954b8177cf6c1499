//! Reports progress during large transfers, so that the connection does not time out.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, ReadBuf};

const REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// Calls `report` on activity, at most once per `REPORT_INTERVAL`.
pub(super) struct ProgressReporter {
    report: Box<dyn Fn() + Send + Sync>,
    last_report: Instant,
}

impl ProgressReporter {
    pub(super) fn new(report: impl Fn() + Send + Sync + 'static) -> Self {
        ProgressReporter { report: Box::new(report), last_report: Instant::now() }
    }

    /// To be called when bytes were received or sent.
    pub(super) fn report_if_due(&mut self) {
        if self.last_report.elapsed() >= REPORT_INTERVAL {
            self.last_report = Instant::now();
            (self.report)();
        }
    }
}

/// A reader that reports all received bytes as progress.
pub(super) struct ProgressReader<R> {
    pub(super) inner: R,
    pub(super) progress: ProgressReporter,
}

impl<R: AsyncRead + Unpin> AsyncRead for ProgressReader<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = out.filled().len();
        let polled = Pin::new(&mut self.inner).poll_read(context, out);
        if out.filled().len() > before {
            self.progress.report_if_due();
        }
        polled
    }
}
