//! `/commands/log_level`, not in Java: shows the log level, or changes it until the next start.

use super::backup::{refuse, require_superuser};
use super::http::{AdminState, error_body, page};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use serde_json::{Map, json};
use std::net::SocketAddr;
use std::sync::OnceLock;
use tracing::level_filters::LevelFilter;
use tracing::warn;
use tracing_subscriber::{EnvFilter, Registry, reload};

pub(super) const NAME: &str = "log_level";

/// Global, like the logger that it belongs to.
static FILTER: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();

/// The filter for this process's logger, which the command can replace.
pub(crate) fn replaceable_filter(level: &str) -> reload::Layer<EnvFilter, Registry> {
    let (layer, handle) = reload::Layer::new(EnvFilter::new(level));
    FILTER.get_or_init(|| handle);
    layer
}

/// Parses a level such as `info,zk_zab=debug`.
pub(crate) fn parse(text: &str) -> Result<EnvFilter, String> {
    // `EnvFilter` reads a misspelt level as the name of a module, and then logs nothing.
    for directive in text.split(',') {
        let level = directive.rsplit('=').next().unwrap_or_default();
        if level.is_empty() || level.parse::<LevelFilter>().is_err() {
            return Err(format!(
                "`{level}` is not a log level; use error, warn, info, debug or trace"
            ));
        }
    }
    EnvFilter::try_new(text).map_err(|error| error.to_string())
}

pub(super) fn show() -> Response {
    let level = FILTER.get().and_then(|filter| filter.with_current(ToString::to_string).ok());
    page(StatusCode::OK, NAME, Map::from_iter([("level".to_owned(), json!(level))]))
}

/// Only for the superuser: a level can hide what happens, or fill a disk.
pub(super) fn change(
    admin: &AdminState,
    level: Option<&String>,
    request: &Parts,
    from: SocketAddr,
) -> Response {
    if let Err(refusal) = require_superuser(admin, request, from.ip()) {
        return refuse(NAME, from, refusal);
    }
    let replace = || -> Result<(), String> {
        let new = parse(level.ok_or("add the new level to the URL, such as ?level=debug")?)?;
        let filter = FILTER.get().ok_or("this process has no log")?;
        warn!(%from, to = %new, "changing the log level, as requested");
        filter.reload(new).map_err(|error| error.to_string())
    };
    match replace() {
        Ok(()) => show(),
        Err(problem) => page(StatusCode::BAD_REQUEST, NAME, error_body(&problem)),
    }
}
