//! `/commands/log_level`, not in Java: shows the log level, or changes it until the next start or
//! the next change of `logLevel`.

use super::page::{CommandError, Fields, fields};
use axum::http::StatusCode;
use serde_json::json;
use std::net::SocketAddr;
use std::sync::OnceLock;
use tracing::level_filters::LevelFilter;
use tracing::warn;
use tracing_subscriber::{EnvFilter, Registry, reload};

/// Global, like the logger that it belongs to.
static FILTER: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();
/// The value of `--log-level`.
static OPTION: OnceLock<String> = OnceLock::new();

/// The filter for this process's logger, which the command can replace.
pub(crate) fn replaceable_filter(level: &str) -> reload::Layer<EnvFilter, Registry> {
    let (layer, handle) = reload::Layer::new(EnvFilter::new(level));
    FILTER.get_or_init(|| handle);
    OPTION.get_or_init(|| level.to_owned());
    layer
}

/// Applies the key `logLevel`. Without it, `--log-level` applies.
pub(crate) fn configure(level: Option<&str>) {
    if let (Some(filter), Some(option)) = (FILTER.get(), OPTION.get()) {
        let _logger_dropped = filter.reload(EnvFilter::new(level.unwrap_or(option)));
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidLogLevel {
    #[error("`{0}` is not a log level; use error, warn, info, debug or trace")]
    Level(String),
    #[error(transparent)]
    Filter(#[from] tracing_subscriber::filter::ParseError),
}

/// Parses a level such as `info,zk_zab=debug`.
pub(crate) fn parse(text: &str) -> Result<EnvFilter, InvalidLogLevel> {
    // `EnvFilter` reads a misspelt level as the name of a module, and then logs nothing.
    for directive in text.split(',') {
        let level = directive.rsplit('=').next().unwrap_or_default();
        if level.is_empty() || level.parse::<LevelFilter>().is_err() {
            return Err(InvalidLogLevel::Level(level.to_owned()));
        }
    }
    Ok(EnvFilter::try_new(text)?)
}

pub(super) fn show() -> Fields {
    let level = FILTER.get().and_then(|filter| filter.with_current(ToString::to_string).ok());
    fields(json!({"level": level}))
}

/// Sets the log level, and returns the page with the new one. `from` is the client, for the log.
pub(super) fn change(level: Option<&str>, from: SocketAddr) -> Result<Fields, CommandError> {
    let level =
        level.ok_or_else(|| bad_request("add the new level to the URL, such as ?level=debug"))?;
    let new = parse(level).map_err(bad_request)?;
    let filter = FILTER.get().ok_or_else(|| bad_request("this process has no log"))?;
    warn!(%from, to = %new, "changing the log level, as requested");
    filter.reload(new).map_err(bad_request)?;
    Ok(show())
}

fn bad_request(problem: impl ToString) -> CommandError {
    CommandError::new(StatusCode::BAD_REQUEST, problem)
}
