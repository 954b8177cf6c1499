//! Clients that use the features which the workload of `histories` does not. Each checks the replies
//! that it gets against what its feature promises.
//!
//! A client is a [`Behaviour`]. [`driver`] gives it connections, as a client library would, and lets it
//! take a step in each of the workload's bursts. That is when most faults begin.

mod access_lists;
mod connection;
mod driver;
mod findings;
mod quotas;
mod sessions;
mod unused_nodes;
mod watches;

pub(super) use findings::{check_final_tree, violations};

use super::ensemble::Ensemble;
use super::plan::Plan;
use connection::{Connection, Step, Stop};
use driver::{Behaviour, Driver, PASSWORD};
use harness::random::{self, Rng, RngExt as _};
use harness::{Client, Outcome};
use histories::reconfigurer::Members as _;
use simulated_linux::Process;
use std::time::Duration;

/// Some clients that belong together, with their nodes and their settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Application {
    AccessLists,
    Quota,
    /// This shares the ensemble, which changes the path of every other client's requests.
    Tenants,
    Containers,
    TtlNodes,
    Watches,
    /// With this, the sessions of all clients begin as local ones.
    LocalSessions,
    ReadOnlyMode,
}

impl Application {
    /// A seed has only some applications, which keeps its run short.
    pub(super) fn choose(random: &mut Rng, voters: usize) -> Vec<Self> {
        use Application::*;
        let mut chosen = vec![AccessLists, Quota, Tenants, Containers, TtlNodes, Watches];
        // A standalone server has neither.
        if voters > 1 {
            chosen.extend([LocalSessions, ReadOnlyMode]);
        }
        chosen.retain(|_| random.chance(30));
        chosen
    }

    fn create_nodes(self, superuser: &mut Connection) -> Step {
        match self {
            Application::AccessLists => access_lists::create_nodes(superuser),
            Application::Quota => quotas::create_quota(superuser),
            Application::Tenants => quotas::create_tenants(superuser),
            Application::Containers => superuser.create_new(unused_nodes::CONTAINERS, ""),
            Application::TtlNodes => superuser.create_new(unused_nodes::TTL_NODES, ""),
            Application::Watches => superuser.create_new(watches::WATCHED, ""),
            Application::LocalSessions => superuser.create_new(sessions::LOCAL, ""),
            Application::ReadOnlyMode => superuser.create_new(sessions::READ_ONLY, ""),
        }
    }

    fn clients(self, plan: &Plan, ensemble: &Ensemble) -> Vec<Box<dyn Behaviour>> {
        match self {
            Application::AccessLists => access_lists::clients(),
            Application::Quota => quotas::clients_of_quota(),
            Application::Tenants => quotas::tenants(),
            Application::Containers => vec![Box::new(unused_nodes::ContainerUser::default())],
            Application::TtlNodes => vec![Box::new(unused_nodes::TtlUser::new(plan.tick))],
            Application::Watches => watches::clients(),
            Application::LocalSessions => {
                vec![Box::new(sessions::LocalClient::new(ensemble.client_addresses(), plan.tick))]
            }
            Application::ReadOnlyMode => vec![Box::new(sessions::ReadOnlyClient::default())],
        }
    }
}

/// The lines of zoo.cfg that these applications need.
pub(super) fn settings(applications: &[Application], tick: Duration) -> Vec<String> {
    let user = |name: &str| format!("sasl.user.{name}={PASSWORD}");
    let check_interval = format!("znode.container.checkIntervalMs={}", tick.as_millis());

    let mut lines = Vec::new();
    for application in applications {
        match application {
            Application::AccessLists => lines.extend(access_lists::USERS.map(user)),
            Application::Quota => lines.extend([user(quotas::USER), "enforceQuota=true".into()]),
            Application::Tenants => lines.extend(quotas::TENANTS.map(user)),
            Application::Containers => lines.push(check_interval.clone()),
            Application::TtlNodes => {
                lines.extend([check_interval.clone(), "extendedTypesEnabled=true".into()]);
            }
            Application::Watches => {}
            Application::LocalSessions => lines.extend(
                ["localSessionsEnabled=true", "localSessionsUpgradingEnabled=true"]
                    .map(String::from),
            ),
            Application::ReadOnlyMode => lines.push("readonlymode.enabled=true".into()),
        }
    }

    lines.sort();
    lines.dedup();
    lines
}

/// Call it before the first fault.
pub(super) fn create_nodes(applications: &[Application], superuser: Client) -> Outcome {
    let mut superuser = Connection::new(superuser, 0);
    for application in applications {
        application.create_nodes(&mut superuser).map_err(|stop| match stop {
            Stop::Disconnected => {
                format!("disconnected while creating the nodes of {application:?}")
            }
            Stop::Violation(violation) => violation,
        })?;
    }
    Ok(())
}

/// Starts a process for each client. They run until they are killed.
pub(super) fn start(plan: &Plan, ensemble: &Ensemble) -> Vec<Process> {
    let mut random = random::for_part(plan.seed, 12);
    let mut processes = Vec::new();
    for application in &plan.applications {
        for behaviour in application.clients(plan, ensemble) {
            let driver = Driver::new(plan, ensemble.client_addresses(), behaviour, random.fork());
            processes.push(ensemble.clients.spawn(move || driver.run()));
        }
    }
    processes
}
