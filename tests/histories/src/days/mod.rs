//! What the bad days on real machines and on simulated ones have in common: the [`Conditions`] of a seed,
//! and the [`Clients`] that live through them.

mod client;
mod clients;
mod conditions;

pub use client::RetryingClient;
pub use clients::{Clients, Observed, PAUSE, TIMEOUT};
pub use conditions::{AFTER_EVENT, BEFORE_EVENT, Burst, Conditions, Event};
