//! Carries out a plan, reports its action as an Event, and writes status. Nothing else writes.
//!
//! Every write names the object version that the decision is based on, and only the cluster's own
//! objects are written, and those of an approved adoption.

mod archive;
mod claims;
mod events;
mod members;
mod objects;
mod pods;

use crate::certificates::{CertificateFiles, issue_for_user};
use crate::clients::Clients;
use crate::crd::ZooKeeperCluster;
use crate::crd::names::OPERATOR;
use crate::error_text::describe;
use crate::hex::hexadecimal;
use crate::members::zookeeper::{EnsembleAdmin, EnsembleError, known_password};
use crate::objects::{Credentials, DesiredObject, ObjectVersion, Password, superuser_secret};
use crate::observe::{Clock, Observation};
use crate::plan::observed::SuperuserPassword;
use crate::plan::restart_permit::PERMIT_TTL;
use crate::plan::shared_nodes::{NodeWrite, NodesFailure, ObservedNodes};
use crate::plan::{Action, CertificateChange, CredentialChange, Plan};
use crate::reasons::EventReason;
use crate::spec::ValidCluster;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, Patch, PatchParams, Preconditions};
use kube::runtime::events::{Recorder, Reporter};
use kube::{Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::fmt::Debug;
use std::sync::Arc;

/// An action that failed.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// The API server refused a write.
    #[error("cannot {what}: {}", describe(source.as_ref()))]
    Write {
        /// The write, such as `create Secret default/demo-auth`.
        what: String,
        /// The API server's error.
        source: Box<kube::Error>,
    },
    /// A StatefulSet is not deleted, because the API server would refuse its successor.
    #[error("cannot recreate the StatefulSet {0} while keeping its pods: {1}")]
    Recreation(String, String),
    /// The API server does not know a field of the status.
    #[error(
        "cannot write the status, because the CRD lacks a field: apply the CRDs of the operator's release"
    )]
    OutdatedCrd,
    /// The ensemble refused a request.
    #[error("cannot {what}: {source}")]
    Ensemble {
        /// The request.
        what: String,
        /// The ensemble's answer.
        source: EnsembleError,
    },
    /// A certificate could not be issued.
    #[error(
        "cannot issue certificates: {0}; if the Secret of the authorities is damaged, delete it"
    )]
    Certificates(#[from] rcgen::Error),
    /// There is no source of randomness for a password.
    #[error("cannot generate a password: {0}")]
    Random(getrandom::Error),
}

impl ApplyError {
    /// The API server's answer, if it has refused a write.
    fn api_status(&self) -> Option<&kube::core::Status> {
        let Self::Write { source, .. } = self else {
            return None;
        };
        if let kube::Error::Api(status) = source.as_ref() { Some(status) } else { None }
    }

    /// Whether an object has failed the API server's validation.
    pub fn is_invalid_object(&self) -> bool {
        self.api_status().is_some_and(|status| status.code == 422)
    }

    /// Whether the API server has asked for fewer requests.
    fn is_throttled(&self) -> bool {
        self.api_status().is_some_and(|status| status.code == 429)
    }

    /// Whether the API server refused to create an object because the namespace is being deleted.
    /// Source: Kubernetes' admission plugin NamespaceLifecycle, which names the cause.
    pub fn is_namespace_terminating(&self) -> bool {
        self.api_status().is_some_and(|status| {
            let mut causes = status.details.iter().flat_map(|details| &details.causes);
            status.code == 403 && causes.any(|cause| cause.reason == "NamespaceTerminating")
        })
    }
}

/// The result of an action.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum WriteOutcome {
    /// There was nothing to write.
    Nothing,
    /// The action was carried out.
    Written,
    /// An object changed since the decision, so the action was not carried out.
    Outdated,
    /// The API server is overloaded, or the decision has become too old.
    Postponed,
}

/// The results of a plan's writes.
pub(crate) struct Applied {
    pub action: Result<WriteOutcome, ApplyError>,
    pub logins: Result<(), ApplyError>,
    pub nodes: Result<WriteOutcome, NodesFailure>,
    pub archive: Result<(), EnsembleError>,
}

/// Writes to the API server and to the ensemble.
#[derive(Clone)]
pub(crate) struct Writer {
    client: Client,
    /// The client for actions.
    once: Client,
    reporter: Reporter,
    recorder: Recorder,
    ensemble: Arc<dyn EnsembleAdmin>,
    clock: Clock,
}

const EXPIRED: &str = "requests have taken so long that the check of the members is outdated";

/// The superuser's password, which the request `what` needs.
fn required<'a>(superuser: &'a SuperuserPassword, what: &str) -> Result<&'a Password, ApplyError> {
    known_password(superuser)
        .map_err(|source| ApplyError::Ensemble { what: what.to_owned(), source })
}

impl Writer {
    /// A writer that reports its Events as `reporter`.
    pub(crate) fn new(
        Clients { patient: client, once }: Clients,
        reporter: Reporter,
        ensemble: Arc<dyn EnsembleAdmin>,
        clock: Clock,
    ) -> Self {
        Self {
            recorder: Recorder::new(client.clone(), reporter.clone()),
            client,
            once,
            reporter,
            ensemble,
            clock,
        }
    }

    /// Carries out all writes of a plan: its one action, the logins, the znodes of tenants (ZooKeeperUsers)
    /// and the commands for the archive. The action runs beside the last two, so they cannot delay it.
    pub(crate) async fn apply(
        &self,
        resource: &ZooKeeperCluster,
        observation: &Observation,
        plan: &Plan,
    ) -> Applied {
        let Observation { cluster, observed, tls } = observation;
        let objects = async {
            let action = self.try_action(resource, observation, plan).await;
            // Afterwards, because a restart fails if its pod has changed.
            (action, self.refresh_users(&cluster.namespace, &plan.users).await)
        };
        let archive = async {
            let sent =
                self.command_archivers(resource, observed, tls, &plan.archiving.commands).await;
            self.write_drill(cluster, plan.archiving.drill.as_ref()).await;
            sent
        };
        let others = Box::pin(futures::future::join(objects, archive));
        let nodes = self.write_nodes(observation, &plan.shared_nodes.writes);

        let (nodes, ((action, logins), archive)) = if plan.shared_nodes.is_shared {
            futures::join!(nodes, others)
        } else {
            // Sharing has ended, so remove the tenants' znodes before their logins. Once the last login is
            // gone, a restarted operator would not look for those znodes.
            (nodes.await, others.await)
        };
        Applied { action, logins, nodes, archive }
    }

    /// Writes znodes through the member that they were read from.
    async fn write_nodes(
        &self,
        Observation { cluster, observed, tls }: &Observation,
        writes: &[NodeWrite],
    ) -> Result<WriteOutcome, NodesFailure> {
        let leader_ip = match &observed.shared_nodes {
            ObservedNodes::Read { leader_ip, .. } if !writes.is_empty() => leader_ip,
            _ => return Ok(WriteOutcome::Nothing),
        };
        let password = known_password(&observed.secrets.superuser)?;
        self.ensemble.write_nodes(leader_ip, tls, password, writes).await.inspect_err(|error| {
            tracing::warn!(namespace = cluster.namespace, name = cluster.name, %error, "cannot write the nodes of ZooKeeperUsers");
        })?;
        Ok(WriteOutcome::Written)
    }

    /// Carries out the plan's action with the client that never retries, because a late retry would act on an
    /// old decision. If the API server throttles it or the decision has expired, the next pass decides again.
    async fn try_action(
        &self,
        resource: &ZooKeeperCluster,
        observation: &Observation,
        plan: &Plan,
    ) -> Result<WriteOutcome, ApplyError> {
        let writer = Self { client: self.once.clone(), ..self.clone() };
        let why = match writer.execute(resource, observation, plan).await {
            Ok(WriteOutcome::Postponed) => EXPIRED.to_owned(),
            Err(error) if error.is_throttled() => error.to_string(),
            outcome => return outcome,
        };

        let ValidCluster { namespace, name, .. } = &observation.cluster.valid;
        tracing::warn!(namespace, name, why, "postponing the next step");
        self.record_normal_event(resource, EventReason::StepPostponed, "Reconcile", why).await;
        Ok(WriteOutcome::Postponed)
    }

    /// Carries out the plan's action. A hand-over, a reconfig or a restart is safe only with the observed
    /// quorum, so it is postponed if the observation is older than `PERMIT_TTL`.
    async fn execute(
        &self,
        resource: &ZooKeeperCluster,
        Observation { observed, tls, .. }: &Observation,
        plan: &Plan,
    ) -> Result<WriteOutcome, ApplyError> {
        let (cluster, superuser) = (&plan.facts.effective, &observed.secrets.superuser);
        let time_left = (observed.now + PERMIT_TTL).duration_since((self.clock)());
        match &plan.action {
            Action::HandOver(_) | Action::Reconfig(_) | Action::Restart(_)
                if !time_left.is_positive() =>
            {
                Ok(WriteOutcome::Postponed)
            }
            Action::Nothing | Action::Paused | Action::Wait(_) => Ok(WriteOutcome::Nothing),
            Action::GenerateSuperuserPassword => {
                // A creation never overwrites: of two operators, the first wins.
                self.write_objects(cluster, &[superuser_secret(cluster, &generate_password()?)])
                    .await
            }
            Action::ChangeCertificates(change) => self.change_certificates(cluster, change).await,
            Action::IssueCredentials(change) => self.issue_credentials(cluster, change).await,
            Action::Apply(objects) => self.write_objects(cluster, objects).await,
            Action::PatchSource(patches) => self.patch_source(&cluster.namespace, patches).await,
            Action::PadHistory(ip) => {
                let what = "commit empty transactions";
                let sent = self.ensemble.pad_history(ip, tls, required(superuser, what)?).await;
                sent.map_err(|source| ApplyError::Ensemble { what: what.to_owned(), source })?;
                Ok(WriteOutcome::Written)
            }
            Action::ChangeClaims(changes) => self.change_claims(resource, changes).await,
            Action::RecreateStatefulSet(set) => self.orphan_pods(resource, cluster, set).await,
            Action::CreatePod(next) => self.create_pod(&cluster.namespace, next).await,
            Action::PatchPod(patch) => self.patch_pod(resource, &cluster.namespace, patch).await,
            Action::HandOver(request) => self.hand_over(resource, cluster, tls, request).await,
            Action::Reconfig(reconfig) => {
                self.reconfigure(resource, cluster, tls, superuser, reconfig).await
            }
            Action::Restart(restart) => {
                self.restart(resource, cluster, restart, time_left.unsigned_abs()).await
            }
        }
    }

    /// Writes objects in order, until one has changed since the decision.
    async fn write_objects(
        &self,
        cluster: &ValidCluster,
        objects: &[DesiredObject],
    ) -> Result<WriteOutcome, ApplyError> {
        for object in objects {
            if self.write_object(&cluster.namespace, object).await? == WriteOutcome::Outdated {
                return Ok(WriteOutcome::Outdated);
            }
        }
        Ok(WriteOutcome::Written)
    }

    /// Renews certificates and writes both Secrets.
    async fn change_certificates(
        &self,
        cluster: &ValidCluster,
        change: &CertificateChange,
    ) -> Result<WriteOutcome, ApplyError> {
        let secrets = change.renew(cluster, (self.clock)())?;
        tracing::info!(
            namespace = cluster.namespace,
            name = cluster.name,
            renewals = ?change.renewals,
            "renewing certificates"
        );
        self.write_objects(cluster, &secrets).await
    }

    /// Issues users' passwords and certificates, and writes them into Secrets.
    async fn issue_credentials(
        &self,
        cluster: &ValidCluster,
        change: &CredentialChange,
    ) -> Result<WriteOutcome, ApplyError> {
        let now = (self.clock)();
        let mut secrets = Vec::new();
        for due in &change.users {
            let password = due.password.clone();
            let credentials =
                issue_credentials(cluster, &due.user.name, password, &change.files, now)?;
            secrets.push(change.secret(cluster, due, &credentials));
        }
        self.write_objects(cluster, &secrets).await
    }

    /// Writes status. Returns the updated resource; None if the resource was deleted or replaced.
    pub(crate) async fn write_status<K>(
        &self,
        resource: &K,
        status: &impl Serialize,
    ) -> Result<Option<K>, ApplyError>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + Debug
            + DeserializeOwned,
    {
        let namespace = resource.namespace().unwrap_or_default();
        let name = resource.name_any();
        let resources: Api<K> = Api::namespaced(self.client.clone(), &namespace);
        let body = json!({
            "apiVersion": K::api_version(&()),
            "kind": K::kind(&()),
            // Without the UID, the status could be written to a new resource of the same name.
            "metadata": {"name": name, "namespace": namespace, "uid": resource.uid()},
            "status": status,
        });
        let params = PatchParams::apply(OPERATOR).force();
        let written = resources.patch_status(&name, &params, &Patch::Apply(&body)).await;
        match written {
            Ok(written) => Ok(Some(written)),
            Err(kube::Error::Api(status)) if status.message.contains("not declared in schema") => {
                Err(ApplyError::OutdatedCrd)
            }
            Err(error) => write_outcome(Err(error))
                .map(|_| None)
                .map_err(write_error(format!("write the status of {namespace}/{name}"))),
        }
    }
}

/// Issues a certificate for a user, and a password unless there is one.
///
/// # Errors
/// The authority's key is damaged, or there is no source of randomness.
pub(crate) fn issue_credentials(
    cluster: &ValidCluster,
    name: &str,
    password: Option<Password>,
    files: &CertificateFiles,
    now: Timestamp,
) -> Result<Credentials, ApplyError> {
    let issuer = files.users_issuer();
    let lifetime = cluster.certificate_lifetime;
    let password = password.map_or_else(generate_password, Ok)?;
    let issue = |issuer| issue_for_user(issuer, name, &password.0, now, lifetime);
    Ok(Credentials { identity: issuer.map(issue).transpose()?, password })
}

fn generate_password() -> Result<Password, ApplyError> {
    let mut random = [0_u8; 24];
    getrandom::fill(&mut random).map_err(ApplyError::Random)?;
    Ok(Password(hexadecimal(&random)))
}

/// Preconditions that let a deletion fail if the object has changed or was replaced since it was read.
fn exactly(version: &ObjectVersion) -> Preconditions {
    let (uid, resource_version) = (version.uid.clone(), version.resource_version.clone());
    Preconditions { uid: Some(uid), resource_version: Some(resource_version) }
}

fn patch_params() -> PatchParams {
    PatchParams { field_manager: Some(OPERATOR.to_owned()), ..PatchParams::default() }
}

fn write_error(what: String) -> impl FnOnce(kube::Error) -> ApplyError {
    move |source| ApplyError::Write { what, source: Box::new(source) }
}

/// Converts the API server's answer to a write. A missing object (404) or a conflict (409) is no
/// error: it means that the decision is outdated.
fn write_outcome(result: Result<(), kube::Error>) -> Result<WriteOutcome, kube::Error> {
    match result {
        Ok(()) => Ok(WriteOutcome::Written),
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => {
            Ok(WriteOutcome::Outdated)
        }
        Err(error) => Err(error),
    }
}
