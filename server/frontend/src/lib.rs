//! The frontend.

pub mod audit;
pub mod listen;
pub mod load;
pub mod ports;
mod service;

pub use service::*;
