//! Archives and restores with real servers. `S3_SERVER` is the path of `s3s-fs`, and
//! `ZOOKEEPER_CLASSPATH` has Apache's server.

#![allow(clippy::unwrap_used)]

mod archiver;
mod data_dirs;
#[allow(dead_code)]
#[path = "../ensemble/http.rs"]
mod http;
mod model;
#[path = "../simulation/random.rs"]
mod random;
mod restore;
