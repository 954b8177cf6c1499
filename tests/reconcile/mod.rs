//! The operator against an API server in memory.

mod api_errors;
mod authentication;
mod backup;
mod bootstrap;
mod certificates;
mod client_certificates;
mod crashes;
mod data_loss;
mod disks;
mod fake_api;
mod idle;
mod multiple_operators;
mod network_policy;
mod objects;
mod ownership;
mod restore;
mod rollout;
mod scaling;
mod server_config;
mod shared_users;
mod simulation;
mod test_cluster;
mod updates;
mod users;
mod validation;
mod volumes;
