//! Finds the clients, users, subtrees and operations that cause the most load, from samples and in
//! fixed memory.

mod meter;
mod sampler;
mod sketch;
mod windows;

pub use meter::LoadMeter;
pub(crate) use meter::{LARGE_BYTES, LoadSample, one_request};
pub(crate) use sampler::Sampler;
pub(crate) use windows::shorten;
