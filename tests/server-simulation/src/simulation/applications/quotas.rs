//! Apache's quotas, and the tenants of a shared ensemble. Each member counts the nodes of a subtree by
//! itself, so the count must survive restarts, snapshots, truncations and expired sessions.

use super::connection::{Connection, Step, unexpected, violation};
use super::driver::{Behaviour, Login};
use crate::simulation::coverage::{self, Feature};
use harness::Stat;
use harness::random::{Rng, RngExt as _};
use harness::wire::{Encoder, code, create_mode, op};

/// The limit of each subtree, including its root.
const NODES_MAX: i32 = 4;
/// The number of different names that clients give the root's children.
const NAMES: u32 = 6;

/// It uses Apache's quota. On a shared ensemble, only a login may read the quota's nodes.
pub(super) const USER: &str = "quentin";
const LIMITED: &str = "/limited";
const QUOTA: &str = "/zookeeper/quota/limited";

const TENANT: &str = "team-a.orders";
const TENANT_ROOT: &str = "/namespaces/team-a/orders";
const OTHER_TENANT: &str = "team-b.billing";
pub(super) const TENANTS: [&str; 2] = [TENANT, OTHER_TENANT];
const TENANT_SETTINGS: &str = "/zookeeper/config/tenants";

/// Source: `SetQuotaCommand.java`, `StatsTrack.java`.
pub(super) fn create_quota(superuser: &mut Connection) -> Step {
    let limits = format!("count=-1,bytes=-1=;countHardLimit={NODES_MAX}");
    superuser.create_new(LIMITED, "")?;
    superuser.create_new(QUOTA, "")?;
    superuser.create_new(&format!("{QUOTA}/zookeeper_limits"), &limits)?;
    superuser.create_new(&format!("{QUOTA}/zookeeper_stats"), "count=0,bytes=0")
}

/// The steps of `docs/operate/sharing.md`.
pub(super) fn create_tenants(superuser: &mut Connection) -> Step {
    superuser.create_new(TENANT_SETTINGS, "")?;
    superuser.create_new("/namespaces", "")?;
    for tenant in TENANTS {
        let root = format!("/namespaces/{}", tenant.replace('.', "/"));
        let (namespace, _) = root.rsplit_once('/').unwrap_or_default();
        superuser.create_new(namespace, "")?;
        superuser.create_new(&root, "")?;

        let settings = format!(r#"{{"nodes": {NODES_MAX}}}"#);
        superuser.create_new(&format!("{TENANT_SETTINGS}/{tenant}"), &settings)?;
    }
    Ok(())
}

pub(super) fn clients_of_quota() -> Vec<Box<dyn Behaviour>> {
    vec![Box::new(Subtree::WithQuota)]
}

/// Two clients compete for the tenant's last node.
pub(super) fn tenants() -> Vec<Box<dyn Behaviour>> {
    vec![Box::new(Subtree::OfTenant), Box::new(Subtree::OfTenant), Box::new(Intruder)]
}

/// A client that creates and deletes the children of this subtree's root.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subtree {
    WithQuota,
    OfTenant,
}

fn nodes_of(root: Stat) -> i32 {
    1 + root.num_children
}

impl Subtree {
    fn root(self) -> &'static str {
        match self {
            Subtree::WithQuota => LIMITED,
            Subtree::OfTenant => TENANT_ROOT,
        }
    }

    /// Compares the member's count with the tree. Returns the root's stat.
    fn check_count(self, connection: &mut Connection) -> Step<Stat> {
        let before = connection.stat(self.root())?;
        let (path, expected) = match self {
            Subtree::WithQuota => {
                (format!("{QUOTA}/zookeeper_stats"), format!("count={},", nodes_of(before)))
            }
            Subtree::OfTenant => (
                format!("{TENANT_SETTINGS}/{TENANT}/usage"),
                format!(r#""nodes":{},"#, nodes_of(before)),
            ),
        };
        let usage = connection.text(&path)?;
        let after = connection.stat(self.root())?;

        if before.cversion == after.cversion && !usage.contains(&expected) {
            return violation(format!("{path} has {usage}, but the root has {after:?}"));
        }
        // Apache's quota does not count writes in progress, so those can exceed it.
        if self == Subtree::OfTenant && nodes_of(after) > NODES_MAX {
            return violation(format!("{TENANT} has exceeded its quota: {after:?}"));
        }
        Ok(after)
    }

    fn create(self, connection: &mut Connection, path: &str, mode: i32, before: Stat) -> Step {
        let error = connection.create(path, mode)?;
        let changes = connection.stat(self.root())?.cversion - before.cversion;
        let was_full = nodes_of(before) >= NODES_MAX;

        match error {
            code::OK if changes == 1 && was_full => {
                violation(format!("{path} was created although the quota was used up: {before:?}"))
            }
            code::QUOTA_EXCEEDED if changes == 0 && !was_full => violation(format!(
                "{path} was refused although the quota was not used up: {before:?}"
            )),
            code::QUOTA_EXCEEDED => {
                coverage::count(match self {
                    Subtree::WithQuota => Feature::CreateRefusedByQuota,
                    Subtree::OfTenant => Feature::CreateRefusedByTenantQuota,
                });
                Ok(())
            }
            code::OK | code::NODE_EXISTS | code::NOT_READ_ONLY => Ok(()),
            error => unexpected("a create", path, error),
        }
    }
}

impl Behaviour for Subtree {
    fn login(&self) -> Login {
        match self {
            Subtree::WithQuota => Login::Sasl(USER),
            Subtree::OfTenant => Login::Sasl(TENANT),
        }
    }

    fn step(&mut self, connection: &mut Connection, random: &mut Rng) -> Step {
        let root = self.check_count(connection)?;
        let path = format!("{}/{}", self.root(), random.u32(..NAMES));

        if random.bool() {
            let mode = random.pick(&[create_mode::PERSISTENT, create_mode::EPHEMERAL]);
            return self.create(connection, &path, mode, root);
        }
        match connection.delete(&path)? {
            code::OK | code::NO_NODE => Ok(()),
            error => unexpected("a delete", &path, error),
        }
    }
}

/// A tenant that tries to use the other one's nodes, whose ACLs are open.
struct Intruder;

impl Behaviour for Intruder {
    fn login(&self) -> Login {
        Login::Sasl(OTHER_TENANT)
    }

    fn step(&mut self, connection: &mut Connection, random: &mut Rng) -> Step {
        let path = format!("{TENANT_ROOT}/{}", random.u32(..NAMES));
        let (request, error) = match random.u8(..4) {
            0 => ("a create", connection.create(&path, create_mode::PERSISTENT)?),
            1 => ("a delete", connection.delete(&path)?),
            2 => ("a setData", connection.touch(&path)?.error),
            _ => {
                let reply = connection
                    .ask(op::GET_DATA, Encoder::default().string(&path).boolean(false))?;
                ("a getData", reply.error)
            }
        };

        if error != code::NO_AUTH {
            return unexpected(&format!("{request} by {OTHER_TENANT}"), &path, error);
        }
        coverage::count(Feature::OtherTenantRefused);
        Ok(())
    }
}
