//! `POST /commands/archive` and `POST /commands/backup`, not in Java. `/member` shows their results.

use super::context::AdminContext;
use super::page::{CommandError, Fields};
use axum::http::StatusCode;
use std::sync::Arc;
use zk_archive::Archiver;

/// This member's archiver, or the response 409 if it has none.
fn archiver(context: &AdminContext) -> Result<Arc<Archiver>, CommandError> {
    let text = "this member has no archive; set archive.url";
    context.archiver.clone().ok_or_else(|| CommandError::new(StatusCode::CONFLICT, text))
}

/// Asks the archiver for a backup with this name. `/member` shows its result later.
pub(super) fn request_backup(
    context: &AdminContext,
    name: Option<&str>,
) -> Result<Fields, CommandError> {
    let (archiver, name) = (archiver(context)?, name.unwrap_or_default());
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    if !(1..=253).contains(&name.len()) || !name.chars().all(is_allowed) {
        let text = "add ?name=NAME to the URL, with up to 253 letters, digits and ._-";
        return Err(CommandError::new(StatusCode::BAD_REQUEST, text));
    }
    archiver
        .request_backup(name)
        .map_err(|error| CommandError::new(StatusCode::CONFLICT, error))?;
    Ok(Fields::new())
}

/// Starts or stops archiving on this member. `active` is the URL's parameter: `true` or `false`.
pub(super) async fn set_active(
    context: &AdminContext,
    active: Option<&str>,
) -> Result<Fields, CommandError> {
    let archiver = archiver(context)?;
    let Some(Ok(active)) = active.map(str::parse::<bool>) else {
        let text = "add ?active=true or ?active=false to the URL";
        return Err(CommandError::new(StatusCode::BAD_REQUEST, text));
    };
    tracing::info!(active, "switching the archiver, as requested");
    let switched = tokio::task::spawn_blocking(move || archiver.set_active(active)).await?;
    switched.map(|()| Fields::new()).map_err(CommandError::internal)
}
