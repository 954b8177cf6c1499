//! Runs unchanged Rust programs on simulated hosts. A seed decides the order of their threads,
//! their random numbers, and what their clocks, disks and connections do. So a run can be repeated
//! exactly, and waiting takes no time. This package knows nothing of ZooKeeper.
//!
//! It defines the functions of the C library through which the standard library and tokio reach the
//! kernel. A program that links it calls these instead. Outside [`run`], they call the real ones.
//!
//! | module | content |
//! | --- | --- |
//! | `seam` | these functions. `guard` ends the run at any system call that bypasses them |
//! | `scheduler` | time, and the one thread that may run. It runs until it waits |
//! | `descriptors` | file descriptors and epoll |
//! | `network` | TCP |
//! | `disk` | files in sectors, and what a power cut leaves of them |
//! | `control` | [`Host`] and [`Process`], with which a test starts programs and injects faults |
//!
//! All simulated processes share one address space, and so their static variables. Computing takes
//! no time, and no thread is interrupted: races between two waits are not simulated.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

mod control;
mod descriptors;
mod disk;
mod network;
mod scheduler;
mod seam;

pub use control::{Host, Process, Run, now, run};
pub use disk::{Access, Crash, DiskFaults};
pub use network::Link;
pub use scheduler::{Hardware, START_SECONDS};
