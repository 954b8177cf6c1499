//! Status and administration: four-letter words on the client port, HTTP on the admin port.

mod backup;
pub(crate) mod client;
mod commands;
pub(crate) mod connection;
pub mod four_letter;
mod hand_over;
mod http;
pub(crate) mod leave;
mod metrics;
mod page_text;
mod serve;
mod usage;
mod values;

pub use http::{AdminServer, Certificates};
pub(crate) use metrics::serve_metrics;

/// The Apache ZooKeeper version that this server is compatible with, then its own version.
pub const VERSION: &str = concat!("3.9.5-", env!("CARGO_PKG_VERSION"));

/// [`VERSION`] with a build date. Some clients parse it only in the form that Java used until 3.5
/// (MM/DD/YYYY and GMT). No client uses the date, so it is a constant.
pub const FULL_VERSION: &str = concat!(
    "3.9.5-",
    env!("CARGO_PKG_VERSION"),
    ", built on 06/29/2018 04:05 GMT"
);
