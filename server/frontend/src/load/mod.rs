//! Who causes the load, and limits for users and subtrees. Pure: `service` measures the requests
//! and passes the time.

mod history;
mod rate;
mod report;
mod sampler;
mod sketch;

pub use history::{History, shorten};
pub use rate::Bucket;
pub use report::{Client, Counts, Entry, Measure, Report, Window};
pub use sampler::{Sampler, SamplingPeriod};
