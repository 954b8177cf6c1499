//! Archives and restores with real servers. `S3_SERVER` is the path of `s3s-fs`, `MINIO` that of MinIO, and
//! `ZOOKEEPER_CLASSPATH` has Apache's server.

pub(crate) mod archiver;
mod bucket;
mod damage;
mod data_dirs;
mod forks;
mod meaning;
pub(crate) mod model;
mod random_days;
mod rebuild;
mod restore;
mod storage;
