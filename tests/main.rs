//! The operator from outside, and the documents. All tests are in one program, because linking takes seconds.

mod crd;
mod documents;
mod example_logins;
mod java_client;
mod member_report;
mod modules;
mod pains;
mod reconcile;
mod reconfig;
mod session;
mod shared_nodes;
