//! `POST /commands/archive` and `POST /commands/backup`, not in Java. `/member` shows their results.

use super::backup::{refuse, require_superuser};
use super::http::{AdminState, error_body, page};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use serde_json::Map;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use zk_archive::Archiver;

pub(super) const NAMES: [&str; 2] = ["archive", "backup"];

type Outcome = Result<(), (StatusCode, String)>;

pub(super) async fn run(
    admin: &AdminState,
    name: &str,
    arguments: &HashMap<String, String>,
    request: &Parts,
    from: SocketAddr,
) -> Response {
    if let Err(refusal) = require_superuser(admin, request, from.ip()) {
        return refuse(name, from, refusal);
    }
    let argument = |key: &str| arguments.get(key).map_or("", String::as_str);
    let outcome = match admin.service.archiver.as_ref() {
        None => Err((StatusCode::CONFLICT, "this member has no archive; set archive.url".into())),
        Some(archiver) if name == "backup" => request_backup(archiver, argument("name")),
        Some(archiver) => set_active(Arc::clone(archiver), argument("active")).await,
    };
    match outcome {
        Ok(()) => page(StatusCode::OK, name, Map::new()),
        Err((code, text)) => page(code, name, error_body(&text)),
    }
}

fn request_backup(archiver: &Archiver, name: &str) -> Outcome {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    if !(1..=253).contains(&name.len()) || !name.chars().all(is_allowed) {
        let text = "add ?name=NAME to the URL, with up to 253 letters, digits and ._-";
        return Err((StatusCode::BAD_REQUEST, text.into()));
    }
    archiver.request_backup(name).map_err(|error| (StatusCode::CONFLICT, error.to_string()))
}

async fn set_active(archiver: Arc<Archiver>, active: &str) -> Outcome {
    let Ok(active) = active.parse::<bool>() else {
        let text = "add ?active=true or ?active=false to the URL";
        return Err((StatusCode::BAD_REQUEST, text.into()));
    };
    tracing::info!(active, "switching the archiver, as requested");
    let problem = match tokio::task::spawn_blocking(move || archiver.set_active(active)).await {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(error)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    Err((StatusCode::INTERNAL_SERVER_ERROR, problem))
}
