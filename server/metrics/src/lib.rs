//! The measurements of this process, and the writer of its log lines. This crate opens no port, and
//! knows nothing of the parts that it measures.
//!
//! | module | content |
//! | --- | --- |
//! | `definition`, `distribution` | a metric's name and type; sums and quantiles of many values |
//! | `sampling` | [`sample`] selects the events that are measured. Code that runs for every request measures no others |
//! | `report` | a [`Report`] has the values at one time, and formats them for `mntr` and Prometheus |
//! | `instruments` | metrics that record a value when something happens |
//! | `table` | [`METRICS`] defines each metric once. Add a metric here |
//! | `reference` | generates `docs/reference/metrics.md` |
//! | [`log_writer`] | standard error that does not wait for its reader |
//!
//! The locks of this crate are taken last. The exception is the lock of a [`ReportCache`], for which
//! no thread waits.
//!
//! ```
//! use zk_metrics::{Format, METRICS, Report};
//!
//! // Some metrics are recorded when something happens. The others are set for each report.
//! METRICS.bytes_received_count.add(512);
//! let mut report = Report::default();
//! report.set(&METRICS.outstanding_requests, 3);
//! METRICS.report(&mut report);
//!
//! let page = report.render(Format::Prometheus);
//! assert!(page.contains("\nbytes_received_count 512\n"));
//! assert!(page.contains("\noutstanding_requests 3\n"));
//! ```

mod definition;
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
