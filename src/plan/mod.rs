//! Turns one observation into a plan: `facts` derives what follows from it, and `decide` chooses one
//! `Action`. The plan adds the writes beside that.
//!
//! It is pure and keeps no state, so an operator that is killed at any step continues after its restart.

mod action;
pub(crate) mod addresses;
pub(crate) mod admission;
pub(crate) mod adoption;
pub mod archive;
pub(crate) mod bootstrap;
pub mod certificates;
pub(crate) mod client_certificate;
mod decide;
pub(crate) mod defaults;
mod desired;
pub(crate) mod drift;
mod facts;
pub(crate) mod in_place;
mod inherited_certificates;
pub(crate) mod life;
pub mod membership;
mod memory;
mod network;
pub mod observed;
pub(crate) mod own_objects;
pub(crate) mod ownership;
mod protection;
pub(crate) mod questions;
pub(crate) mod quorum;
pub(crate) mod quotas;
pub(crate) mod recovery;
pub(crate) mod restart_permit;
pub(crate) mod retention;
pub(crate) mod rollout;
pub mod scale;
pub(crate) mod sealed_credentials;
pub(crate) mod secrets;
pub mod shared_nodes;
pub(crate) mod shared_users;
pub(crate) mod stale;
pub(crate) mod storage;
mod teams;
pub mod tenants;
pub(crate) mod update;
pub(crate) mod users;
pub(crate) mod version;
mod writes;

pub(crate) use action::{Action, Waiting};
pub(crate) use certificates::CertificateChange;
pub(crate) use facts::{Facts, pods_with_old_settings, runs_newest_template};
pub(crate) use membership::Roster;
pub(crate) use observed::Observed;
pub(crate) use retention::{ClaimAction, ClaimChange};
pub(crate) use rollout::{FailedPredicate, HandOver, Restart};
pub(crate) use scale::Reconfig;
pub(crate) use stale::RestartReason;
pub(crate) use update::{Stage, Update};
pub(crate) use users::CredentialChange;
pub use writes::Write;

use crate::crd::adoption::AdoptionStatus;
use crate::objects::Kind;
use crate::spec::{RequestedCluster, ServerId};
use adoption::Adoption;
use decide::Next;
use desired::build_context;
use questions::{Answers, Question};
use shared_nodes::SharedNodes;

/// The result of [`plan`].
pub(crate) enum Decision {
    /// Plan again, with the answers to these questions.
    Ask(Vec<Question>),
    /// Carry out this plan.
    Act(Box<Plan>),
}

/// All writes of a pass, and what explains them.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// What the decision is based on.
    pub facts: Facts,
    /// The next step.
    pub action: Action,
    /// The member that the action restarts, or prepares for its restart.
    pub restarting: Option<ServerId>,
    /// Why no (other) member may be restarted or changed now.
    pub blocked_by: Vec<FailedPredicate>,
    /// The member that archives, and the commands that are sent beside the action.
    pub archiving: archive::Archiving,
    /// The changes of logins that are written beside the action.
    pub users: users::UsersRefresh,
    /// The znodes of ZooKeeperUsers that are written beside the action.
    pub shared_nodes: SharedNodes,
    /// The state of `spec.adopt`, for the status alone.
    pub adoption: Option<AdoptionStatus>,
}

/// Decides the next step.
pub(crate) fn plan(
    requested: &RequestedCluster,
    observed: &Observed,
    answers: &Answers,
) -> Decision {
    let draft = draft(requested, observed, answers);
    let questions = questions::open_questions(observed, &draft);
    if questions.is_empty() { Decision::Act(Box::new(draft)) } else { Decision::Ask(questions) }
}

/// The plan if no open question changes it.
fn draft(requested: &RequestedCluster, observed: &Observed, answers: &Answers) -> Plan {
    let shared_nodes = SharedNodes::plan(requested, observed);
    let facts = facts::assess(requested, observed, answers, &shared_nodes);
    let adoption = Adoption::new(requested, observed, &facts);
    let Next { action, restarting, blocked_by } =
        decide::decide(requested, observed, &facts, adoption);

    let archiving = archive::Archiving {
        drill: archive::drill(&facts.effective, observed),
        ..archive::plan(requested, observed, &facts.ensemble)
    };
    let context = build_context(requested, observed, &facts, &facts.roster);
    let users = users::refresh(&facts.effective, observed, &facts.roster, &context);
    let adoption = adoption.map(Adoption::status);
    Plan { facts, action, restarting, blocked_by, archiving, users, shared_nodes, adoption }
}

/// Whether a foreign ConfigMap, such as an application's, has the name of the discovery ConfigMap.
/// The operator then writes none.
pub(crate) fn has_foreign_discovery(observed: &Observed) -> bool {
    observed.foreign.contains_key(&Kind::DiscoveryConfigMap)
}

/// Whether the pod exists, is not being deleted, and its server passes the readiness probe.
pub(crate) fn is_ready(observed: &Observed, pod: &str) -> bool {
    observed.pods.get(pod).is_some_and(|pod| {
        !pod.terminating && pod.container == observed::ContainerView::Running { ready: true }
    })
}
