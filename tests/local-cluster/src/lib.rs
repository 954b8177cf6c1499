//! A Kubernetes cluster of three nodes on one Linux machine, without a container engine.
//!
//! ```text
//! host ── veth ──┐
//!                control: etcd, API server, controller manager, scheduler, CoreDNS
//!                │ bridge 198.18.i.0/24
//!        ┌───────┼───────┐
//!      node1   node2   node3: containerd, kubelet, kube-proxy, pods
//! ```
//! Each of the four machines is a network, mount and PID namespace. Several instances of the cluster can run
//! side by side.
//!
//! `xtask` uses the public modules for its other tasks, too.

mod addresses;
mod cgroups;
mod cluster;
pub mod command;
pub mod conda;
mod config;
mod machines;
mod network;
mod pause_image;
mod pki;
pub mod prerequisites;
mod process;
pub mod progress;
pub mod project;
pub mod sha256;
pub mod tools;

pub use addresses::NODES;
pub use cluster::{Cluster, parse_instance_name};
