//! The audit log: one JSON line for each login, each request without permission, each change of an
//! access list or of the ensemble, and on request for every write.
//!
//! The member that a client is connected to records the client's requests, with their final results.
//! Callers only queue an [`Event`], which is cheap enough to do while locks are held. A thread of
//! the [`AuditLog`] formats and writes the lines.
//!
//! The fields have the names of Apache's server, whose lines are `key=value` pairs. Source:
//! `AuditEvent.java`, `AuditConstants.java`, `AuditHelper.java`.

mod auditor;
mod event;
mod line;
mod log;
mod repeats;

pub use auditor::Auditor;
pub(crate) use event::{Author, Login};
pub use event::{Event, Outcome, path_in_request};
pub use log::AuditLog;
