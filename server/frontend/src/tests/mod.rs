//! Tests of the parts together, without sockets.

mod fairness;
mod memory;
mod replies;
