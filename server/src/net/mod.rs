//! Connections to other members, and what their ports share with the AdminServer.

mod bounded_tasks;
pub mod peer;
mod refusals;

pub(crate) use bounded_tasks::BoundedTasks;
pub(crate) use refusals::Refusals;
