//! Shows whether the other end of a connection between a leader and a learner is alive.
//!
//! The consensus has Apache's timeouts, `initLimit` and `syncLimit`. It learns here of the progress of
//! large transfers. Members of this server also exchange heartbeats, and end a silent connection after
//! `leaderTimeoutMs`. The connections' tasks do that alone, so neither a busy engine nor a slow disk
//! looks like a failure. Only `syncLimit` detects an engine that hangs.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};
use zk_zab::wire::{PacketType, QuorumPacket};

const REPORT_INTERVAL: Duration = Duration::from_millis(100);

pub(super) fn heartbeat_interval(timeout: Duration) -> Duration {
    timeout / 5
}

/// Announces more bytes within `timeout`, if there is one. So members may have different settings.
pub(super) fn heartbeat(timeout: Option<Duration>) -> QuorumPacket {
    let zxid = timeout.map_or(0, |timeout| timeout.as_millis() as i64);
    QuorumPacket { kind: PacketType::HEARTBEAT, zxid, data: None, auth: None }
}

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

/// A reader that reports progress, and fails if announced bytes don't arrive.
pub(super) struct MonitoredReader<R> {
    inner: R,
    progress: ProgressReporter,
    /// The next bytes may be a heartbeat, which is no progress.
    expects_heartbeat: bool,
    /// From the last heartbeat.
    timeout: Option<Duration>,
    /// Only the time in which this member tries to read counts.
    silence: Silence,
    timer: Pin<Box<Sleep>>,
}

#[derive(Clone, Copy)]
enum Silence {
    None,
    Since(Instant),
    /// The last interval of the timeout has its own timer. After a pause of this process or machine,
    /// it leaves the time to receive a heartbeat.
    LastInterval,
}

impl<R> MonitoredReader<R> {
    pub(super) fn new(inner: R, progress: ProgressReporter) -> Self {
        let (silence, timer) = (Silence::None, Box::pin(sleep(Duration::ZERO)));
        MonitoredReader { inner, progress, expects_heartbeat: false, timeout: None, silence, timer }
    }

    pub(super) fn has_timeout(&self) -> bool {
        self.timeout.is_some()
    }

    pub(super) fn record_heartbeat(&mut self, packet: &QuorumPacket) {
        let timeout_ms = u32::try_from(packet.zxid).ok().filter(|ms| *ms > 0);
        self.timeout = timeout_ms.map(|ms| Duration::from_millis(ms.into()));
    }

    /// To be called before the first read of a packet.
    pub(super) fn begin_packet(&mut self) {
        self.expects_heartbeat = self.has_timeout();
    }

    fn poll_timeout(&mut self, context: &mut Context<'_>) -> Poll<io::Error> {
        let Some(timeout) = self.timeout else {
            return Poll::Pending;
        };
        let interval = heartbeat_interval(timeout);
        if let Silence::None = self.silence {
            self.silence = Silence::Since(Instant::now());
        }
        // The timer is moved only when it fires, not with every read.
        loop {
            ready!(self.timer.as_mut().poll(context));
            let Silence::Since(since) = self.silence else {
                let reason =
                    format!("no heartbeat for {} ms (leaderTimeoutMs)", timeout.as_millis());
                return Poll::Ready(io::Error::new(io::ErrorKind::TimedOut, reason));
            };
            let (now, mut next) = (Instant::now(), since + (timeout - interval));
            if next <= now {
                (self.silence, next) = (Silence::LastInterval, now + interval);
            }
            self.timer.as_mut().reset(next);
        }
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for MonitoredReader<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = out.filled().len();
        let Poll::Ready(result) = Pin::new(&mut self.inner).poll_read(context, out) else {
            return self.poll_timeout(context).map(Err);
        };
        self.silence = Silence::None;
        if out.filled().len() > before && !std::mem::take(&mut self.expects_heartbeat) {
            self.progress.report_if_due();
        }
        Poll::Ready(result)
    }
}
