//! Status and administration: four-letter words on the client port, HTTP on the admin port.

mod archive;
mod audit;
mod backup;
pub(crate) mod client;
mod commands;
pub(crate) mod connection;
mod context;
pub(crate) mod diagnostics;
mod disk;
mod environment;
pub mod four_letter;
#[cfg(test)]
mod four_letter_tests;
mod hand_over;
mod history;
mod http;
pub(crate) mod leave;
pub(crate) mod log_level;
pub mod maintenance;
mod member;
mod metrics;
mod page_text;
mod prometheus;
mod serve;
mod subtree;
mod usage;
mod values;

pub use context::AdminContext;
pub use http::{AdminServer, Certificates};
pub(crate) use prometheus::serve_metrics;
pub use zk_admin_api::member::VERSION;

/// [`VERSION`] with the date that `build.rs` sets. Some clients parse it only in the form that Java
/// used until 3.5 (MM/DD/YYYY and GMT).
#[must_use]
pub fn full_version() -> String {
    let seconds = env!("BUILD_TIME").parse().unwrap_or_default();
    let built = jiff::Timestamp::from_second(seconds).unwrap_or_default();
    format!("{VERSION}, built on {}", built.strftime("%m/%d/%Y %H:%M GMT"))
}
