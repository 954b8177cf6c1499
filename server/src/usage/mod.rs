//! Who causes the load.

mod report;

pub use report::{Client, Counts, Entry, Measure, Report, Window};
