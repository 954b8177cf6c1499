//! Authentication and authorisation: a real server, configured by its `zoo.cfg` alone, and raw
//! clients.
//!
//! With `SECURITY_JAVA_CLASSPATH` the same tests run against Apache ZooKeeper's server, to check that
//! they expect what Java does. They leave out what only ours supports.

pub(crate) mod access;
mod admin;
mod audit;
mod certificates;
mod correct_clients;
mod cves;
mod files;
mod guessing;
mod keeper;
mod kerberos;
mod neighbours;
mod noninterference;
mod revocation;
pub(crate) mod sasl;
mod schemes;
mod server;
mod shares;
mod tenants;
mod tls;
mod variables;
