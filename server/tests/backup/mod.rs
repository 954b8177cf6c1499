//! Archives and restores with real servers. `S3_SERVER` is the path of `s3s-fs`, and
//! `ZOOKEEPER_CLASSPATH` has Apache's server.

pub(crate) mod archiver;
mod damage;
mod data_dirs;
mod meaning;
mod model;
mod rebuild;
mod restore;
