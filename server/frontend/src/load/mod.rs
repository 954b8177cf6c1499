//! Who causes the load, and limits for users and subtrees. Pure: `service` measures the requests
//! and passes the time.

mod history;
mod rate;
mod sampler;
mod sketch;

pub use history::{History, shorten};
pub use rate::Bucket;
pub use sampler::{Sampler, SamplingPeriod};
