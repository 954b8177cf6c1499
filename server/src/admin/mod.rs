//! Status and administration: four-letter words on the client ports, HTTP on the admin port and on
//! the metrics port.
//!
//! Each module uses only modules below it.
//!
//! | module | content |
//! | --- | --- |
//! | `http`, `prometheus`, [`four_letter`] | the AdminServer's routes and probes; the metrics port; the words |
//! | `member` | the page `/member`. Its type, like all that our programs read, is in `zk_admin_api` |
//! | `dispatch` | finds a command of the AdminServer, checks who may run it, and calls its handler |
//! | `commands` | the handlers of Java's pages |
//! | `archive`, `backup`, `diagnostics`, `hand_over`, `history`, `largest_nodes`, `leave`, `log_level`, `survey`, `usage` | the other handlers |
//! | `metrics`, `disk`, `environment`, `values`, `page_text`, `recent`, `scheduling`, `subtree` | what handlers compute |
//! | `access`, `audit`, `page` | the superuser; the audit log; pages and errors |
//! | `context`, `configuration`, [`maintenance`], `version` | the member that all of these report on |
//! | `serve`, `client`, `connection` | HTTP and TLS |

mod access;
mod archive;
mod audit;
mod backup;
mod browsers;
pub(crate) mod client;
mod commands;
mod configuration;
pub(crate) mod connection;
mod context;
mod diagnostics;
mod disk;
mod dispatch;
mod environment;
pub mod four_letter;
#[cfg(test)]
mod four_letter_tests;
mod hand_over;
mod history;
mod http;
mod jackson;
pub(crate) mod largest_nodes;
pub(crate) mod leave;
pub(crate) mod log_level;
pub mod maintenance;
mod member;
mod metrics;
mod page;
mod page_text;
mod prometheus;
mod proof;
mod recent;
mod scheduling;
mod serve;
mod session_key;
mod subtree;
mod survey;
mod usage;
mod values;
mod version;

pub(crate) use configuration::ShownConfiguration;
pub use connection::Certificates;
pub use context::AdminContext;
pub use http::AdminServer;
pub(crate) use prometheus::serve_metrics;
pub use version::{VERSION, full_version};
