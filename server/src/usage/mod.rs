//! Who causes the load, and limits for users and subtrees. Pure: `service` measures the requests
//! and passes the time.

mod history;
mod limit;
mod rate;
mod report;
mod sampler;
mod sketch;

pub(crate) use history::{History, shorten};
pub use limit::Limit;
pub(crate) use rate::Bucket;
pub use report::{Client, Counts, Entry, Measure, Report, Window};
pub(crate) use sampler::{Sampler, SamplingPeriod};
