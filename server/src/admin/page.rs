//! The JSON pages of the AdminServer's commands, and their errors.

use super::jackson::write_json;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use serde_json::{Map, Value};
use std::net::SocketAddr;
use tokio::task::JoinError;

pub(super) const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";

/// A page without the fields that all pages have: `command` and `error`.
pub(super) type Fields = Map<String, Value>;

/// The fields of a JSON object. Any other value has none.
pub(super) fn fields(object: Value) -> Fields {
    match object {
        Value::Object(fields) => fields,
        _ => Fields::new(),
    }
}

pub(super) fn with_common_fields(command: &str, mut fields: Fields) -> Fields {
    fields.insert("command".to_owned(), Value::from(command));
    fields.entry("error").or_insert(Value::Null);
    fields
}

/// The page of a command that has succeeded.
pub(super) fn page(command: &str, fields: Fields) -> Response {
    let mut text = Vec::new();
    match write_json(&mut text, &with_common_fields(command, fields)) {
        Ok(()) => ([(CONTENT_TYPE, "application/json")], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

/// Why a command has no result.
#[derive(Debug)]
pub(super) enum CommandError {
    /// The command needs a member that serves clients.
    NotServing,
    /// The client or the configuration does not allow the command. This is logged.
    Refused(StatusCode, &'static str),
    Failed(StatusCode, String),
}

impl CommandError {
    pub(super) fn new(status: StatusCode, problem: impl ToString) -> Self {
        CommandError::Failed(status, problem.to_string())
    }

    pub(super) fn internal(problem: impl ToString) -> Self {
        CommandError::new(StatusCode::INTERNAL_SERVER_ERROR, problem)
    }

    /// The error as a JSON page with its HTTP status. Logs a refusal. `asked` is the command as the
    /// client wrote it, and `name` its full name.
    pub(super) fn into_page(self, asked: &str, name: &str, from: SocketAddr) -> Response {
        let (status, command, text) = match self {
            // Apache's server responds with 200, which a script would take for a backup.
            CommandError::NotServing => {
                (StatusCode::SERVICE_UNAVAILABLE, asked, NOT_SERVING.into())
            }
            CommandError::Refused(status, reason) => {
                tracing::warn!(command = asked, %from, reason, "an admin command was refused");
                (status, asked, reason.into())
            }
            CommandError::Failed(status, problem) => (status, name, problem),
        };
        let error = Fields::from_iter([("error".to_owned(), text.into())]);
        (status, page(command, error)).into_response()
    }
}

impl From<JoinError> for CommandError {
    fn from(error: JoinError) -> Self {
        CommandError::internal(error)
    }
}
