//! Logging to standard error, coloured only on a terminal.

use super::line_limit::LineLimit;
use crate::admin::log_level;
use clap::{Args, ValueEnum};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use std::backtrace::Backtrace;
use std::fmt;
use std::io::{IsTerminal, Write};
use tracing::warn;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::prelude::*;
use zk_metrics::METRICS;
use zk_metrics::log_writer;

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    /// Human-readable lines.
    Text,
    /// One JSON object per line.
    Json,
}

#[derive(Args)]
pub(super) struct Logging {
    /// Format of the log lines.
    #[arg(long, value_enum, default_value = "text")]
    log_format: Format,
    /// Log level: error, warn, info, debug or trace. Modules can have their own levels, for example
    /// info,zk_zab=debug. `logLevel` in zoo.cfg takes precedence.
    #[arg(long, default_value = "info", value_parser = filter)]
    log_level: String,
}

/// Validates the value of `--log-level`, and returns it unchanged.
fn filter(text: &str) -> Result<String, log_level::InvalidLogLevel> {
    log_level::parse(text).map(|_| text.to_owned())
}

/// Formats timestamps in a time zone.
struct Clock(TimeZone);

/// Parses `TZ`, a name such as `Asia/Shanghai` or a POSIX rule such as `CST-8`. Returns UTC if it
/// is not set, and `None` if it is invalid.
fn time_zone(tz: Option<&str>) -> Option<TimeZone> {
    let Some(tz) = tz.filter(|tz| !tz.is_empty()) else {
        return Some(TimeZone::UTC);
    };
    let name = tz.trim_start_matches(':');
    let zone = TimeZone::get(name).or_else(|_| TimeZone::posix(name));
    zone.ok()
}

impl FormatTime for Clock {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        let now = Timestamp::now().to_zoned_datetime(self.0.clone());
        let offset = if self.0 == TimeZone::UTC { "Z" } else { "%:z" };
        write!(writer, "{}", now.strftime(&format!("%Y-%m-%dT%H:%M:%S%.6f{offset}")))
    }
}

/// Makes each panic count as an internal error in the metrics, and go to the log. Only a panic of the
/// engine ends the process. Others end a connection or background work, such as deleting old files, and
/// would go unnoticed.
fn count_panics() {
    std::panic::set_hook(Box::new(|panic| {
        METRICS.internal_errors.add(1);
        // The default hook would block while standard error is not read.
        let thread = std::thread::current();
        let name = thread.name().unwrap_or_default();
        let text = format!("thread '{name}' {panic}\n{}\n", Backtrace::capture());
        let _closed = log_writer::Lines.write_all(text.as_bytes());
    }));
}

impl Logging {
    pub(super) fn start(&self) {
        let tz = std::env::var("TZ").ok();
        let zone = time_zone(tz.as_deref());
        let is_unknown = zone.is_none();
        let logger = tracing_subscriber::registry()
            .with(log_level::replaceable_filter(&self.log_level))
            .with(LineLimit::default());
        let lines = tracing_subscriber::fmt::layer()
            .with_timer(Clock(zone.unwrap_or(TimeZone::UTC)))
            .with_writer(|| log_writer::Lines);
        match self.log_format {
            Format::Json => logger.with(lines.json().flatten_event(true)).init(),
            Format::Text => {
                let colour =
                    std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
                logger.with(lines.with_ansi(colour)).init();
            }
        }
        if let Err(error) = log_writer::start_thread() {
            warn!(%error, "can't start a thread for log lines: the server will wait for standard error");
        }
        count_panics();
        if is_unknown {
            let tz = tz.unwrap_or_default();
            warn!(%tz, "TZ is not a time zone, so log lines use UTC; set a name such as Asia/Shanghai");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_lines_have_the_time_of_the_zone_that_tz_names() {
        for (tz, offset) in [
            (Some("Asia/Shanghai"), "+08:00"),
            (Some(":Asia/Shanghai"), "+08:00"),
            (Some("CST-8"), "+08:00"),
            (Some(""), "Z"),
            (None, "Z"),
        ] {
            let mut line = String::new();
            let clock = Clock(time_zone(tz).unwrap());
            clock.format_time(&mut Writer::new(&mut line)).unwrap();
            assert!(line.ends_with(offset), "{tz:?}: {line}");
        }
        assert!(time_zone(Some("Nowhere/Else")).is_none());
    }

    #[test]
    fn a_panic_of_any_thread_is_counted() {
        let (hook, before) = (std::panic::take_hook(), METRICS.internal_errors.get());
        count_panics();
        let ended = std::thread::spawn(|| panic!("on purpose")).join();
        std::panic::set_hook(hook);
        assert!(ended.is_err() && METRICS.internal_errors.get() > before);
    }
}
