//! Measurements of this process. [`METRICS`] defines each metric once, and holds the values of those
//! that are recorded when something happens. The others are read into a [`Report`] on demand.
//!
//! Code that runs for every request measures only the requests that [`sample`] selects. The locks
//! of this module are taken last, except that of a [`ReportCache`], for which nobody waits.

mod distribution;
mod instruments;
pub mod log_writer;
mod reference;
mod report;
mod sampling;
mod table;

pub use instruments::{Number, OTHER_LABEL, PROPOSAL_SIZES, RESPONSE_SIZES, namespace};
pub use reference::reference;
pub use report::{Format, Report, ReportCache};
pub use sampling::{Sample, Site, age_ms, ms, sample, set_clock};
pub use table::METRICS;
