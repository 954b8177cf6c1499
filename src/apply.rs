//! Carries out a plan, reports its action as an Event, and writes status. Nothing else writes.
//!
//! Every write names the object version that the decision is based on, and only the cluster's own
//! objects are written, and those of an approved adoption.

mod archive;
mod claims;
mod objects;
mod pods;

use crate::certificates::{CertificateFiles, issue_for_user};
use crate::clients::Clients;
use crate::crd::ZooKeeperCluster;
use crate::crd::names::{ANNOTATION_HAND_OVER, ANNOTATION_RESTARTING, OPERATOR};
use crate::error_text::describe;
use crate::hex::hexadecimal;
use crate::members::tls::OperatorTls;
use crate::members::zookeeper::{EnsembleAdmin, EnsembleError, MembershipChange, known_password};
use crate::objects::{Credentials, DesiredObject, Kind, ObjectVersion, Password, superuser_secret};
use crate::observe::{Clock, Observation, api};
use crate::plan::observed::SuperuserPassword;
use crate::plan::restart_permit::{PERMIT_TTL, RestartPermit};
use crate::plan::rollout::HAND_OVER_GRACE;
use crate::plan::shared_nodes::{NodeWrite, NodesFailure, ObservedNodes};
use crate::plan::{Action, CertificateChange, CredentialChange, HandOver, Plan, Reconfig, Restart};
use crate::reasons::EventReason;
use crate::spec::{EffectiveCluster, ValidCluster};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{ObjectReference, Pod};
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, DeleteParams, Patch, PatchParams, Preconditions};
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use kube::{Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use zk_protocol::server_list::Role;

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

    /// A writer that records its next Event as a new object. kube's recorder merges an Event into a recent
    /// one with the same reason, which would lose the new note.
    pub(crate) fn without_recent_events(&self) -> Self {
        Self { recorder: Recorder::new(self.client.clone(), self.reporter.clone()), ..self.clone() }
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

    /// Sets `annotation` on the voters' StatefulSet to the UID of a pod that is about to restart or to hand
    /// over, and the time `at`. Later passes of any operator read it, and wait for that step. Returns the new
    /// resourceVersion; None if it is no longer `resource_version`, so only one of two decisions succeeds.
    async fn announce(
        &self,
        cluster: &ValidCluster,
        annotation: &str,
        pod_uid: &str,
        at: Timestamp,
        resource_version: &str,
    ) -> Result<Option<String>, ApplyError> {
        let announcement = json!({"metadata": {
            "resourceVersion": resource_version,
            "annotations": {annotation: format!("{pod_uid} {at}")}
        }});
        let sets = api(&self.client, &cluster.namespace, Kind::StatefulSet(Role::Participant));
        let written =
            sets.patch(&cluster.name, &patch_params(), &Patch::Merge(&announcement)).await;
        let version = written.as_ref().ok().and_then(ResourceExt::resource_version);
        let done = write_outcome(written.map(drop)).map_err(write_error(format!(
            "annotate StatefulSet {}/{}",
            cluster.namespace, cluster.name
        )))?;
        Ok(if done == WriteOutcome::Written { version } else { None })
    }

    /// Asks the leader to hand over leadership before its restart, and records the request on the
    /// StatefulSet. A refusal is no error: at SIGTERM the leader hands over, too.
    async fn hand_over(
        &self,
        resource: &ZooKeeperCluster,
        cluster: &ValidCluster,
        tls: &OperatorTls,
        request: &HandOver,
    ) -> Result<WriteOutcome, ApplyError> {
        let now = (self.clock)();
        let announced = self
            .announce(
                cluster,
                ANNOTATION_HAND_OVER,
                &request.uid,
                now,
                &request.stateful_set_version,
            )
            .await?;
        let Some(version) = announced else {
            return Ok(WriteOutcome::Outdated);
        };
        let pod = &request.member.pod;
        match self.ensemble.hand_over(&request.address, tls).await {
            Ok(()) => {
                let note = format!("{pod} handed over leadership at the operator's request");
                self.record_normal_event(
                    resource,
                    EventReason::HandingOverLeadership,
                    "HandOver",
                    note,
                )
                .await;
            }
            Err(refused) => {
                tracing::warn!(
                    namespace = cluster.namespace,
                    name = cluster.name,
                    pod,
                    %refused,
                    "the leader did not hand over leadership; it tries again when its pod stops"
                );
                // Backdate the recorded request, so that the next pass does not wait for the hand-over.
                self.announce(
                    cluster,
                    ANNOTATION_HAND_OVER,
                    &request.uid,
                    now - HAND_OVER_GRACE,
                    &version,
                )
                .await?;
            }
        }
        Ok(WriteOutcome::Written)
    }

    /// Sends a `reconfig`, which the ensemble refuses if its membership changed since the decision.
    async fn reconfigure(
        &self,
        resource: &ZooKeeperCluster,
        cluster: &EffectiveCluster,
        tls: &OperatorTls,
        superuser: &SuperuserPassword,
        reconfig: &Reconfig,
    ) -> Result<WriteOutcome, ApplyError> {
        let what = || format!("change the membership so that {reconfig}");
        let password = required(superuser, &what())?;
        let change = MembershipChange {
            server_lines: reconfig.server_lines(cluster),
            from_version: reconfig.from.version,
        };
        let sent = self.ensemble.reconfigure(&reconfig.leader_ip, tls, password, &change).await;
        match sent {
            Ok(()) => {
                tracing::info!(namespace = cluster.namespace, name = cluster.name, %reconfig, "changed the membership");
                let note = reconfig.to_string();
                self.record_normal_event(
                    resource,
                    EventReason::MembershipChanged,
                    "Reconfigure",
                    note,
                )
                .await;
                Ok(WriteOutcome::Written)
            }
            Err(EnsembleError::Outdated) => Ok(WriteOutcome::Outdated),
            Err(EnsembleError::Unconfirmed(why)) => {
                // The next reconciliation sees whether the membership changed, and retries if not.
                tracing::warn!(namespace = cluster.namespace, name = cluster.name, %reconfig, why, "the ensemble did not confirm the membership change; checking again");
                Ok(WriteOutcome::Outdated)
            }
            Err(source) => Err(ApplyError::Ensemble { what: what(), source }),
        }
    }

    pub(crate) async fn record_normal_event(
        &self,
        resource: &ZooKeeperCluster,
        reason: EventReason,
        action: &'static str,
        note: String,
    ) {
        self.record_event(resource, EventType::Normal, reason.name(), action, note, None).await;
    }

    /// Deletes a pod. No other function deletes pods. The permit proves that the deletion is safe.
    ///
    /// First the restart is announced on the StatefulSet, at the resourceVersion that the decision
    /// is based on. Any other restart changes that version. So an outdated decision fails here,
    /// even that of an operator that lost its lease.
    async fn delete_pod(
        &self,
        resource: &ZooKeeperCluster,
        cluster: &ValidCluster,
        permit: &RestartPermit,
    ) -> Result<WriteOutcome, ApplyError> {
        let target = permit.target();
        let announced = self
            .announce(
                cluster,
                ANNOTATION_RESTARTING,
                &target.uid,
                (self.clock)(),
                &target.stateful_set_version,
            )
            .await?;
        // If the restart replaces volumes, delete their claims before the pod. Kubernetes keeps the claims as
        // long as the pod exists, and then creates the next pod with new ones.
        if announced.is_none()
            || self.change_claims(resource, &target.claims).await? != WriteOutcome::Written
        {
            return Ok(WriteOutcome::Outdated);
        }
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), &cluster.namespace);
        let exactly = Preconditions {
            uid: Some(target.uid.clone()),
            resource_version: Some(target.resource_version.clone()),
        };
        let deleted =
            pods.delete(&target.pod, &DeleteParams::default().preconditions(exactly)).await;
        let what = format!("delete pod {}/{}", cluster.namespace, target.pod);
        write_outcome(deleted.map(drop)).map_err(write_error(what))
    }

    /// Deletes a member's pod, so that it restarts from the newest template. A request that is still under
    /// way after `time_left` is given up.
    async fn restart(
        &self,
        resource: &ZooKeeperCluster,
        cluster: &ValidCluster,
        restart: &Restart,
        time_left: Duration,
    ) -> Result<WriteOutcome, ApplyError> {
        let deletion = timeout(time_left, self.delete_pod(resource, cluster, &restart.permit));
        let done = deletion.await.unwrap_or(Ok(WriteOutcome::Postponed))?;
        if done == WriteOutcome::Written {
            let Restart { permit, id, role, reason } = restart;
            let (target, because) = (permit.target(), permit.because());
            let pod = &target.pod;
            let note = format!("{pod} (server {id}, {role}) restarts because {reason}: {because}");
            tracing::info!(namespace = cluster.namespace, name = cluster.name, pod, role, %reason, "restarting member");
            let related = ObjectReference {
                api_version: Some("v1".to_owned()),
                kind: Some("Pod".to_owned()),
                name: Some(pod.clone()),
                namespace: Some(cluster.namespace.clone()),
                uid: Some(target.uid.clone()),
                ..ObjectReference::default()
            };
            self.record_event(
                resource,
                EventType::Normal,
                EventReason::RestartingMember.name(),
                "RestartMember",
                note,
                Some(related),
            )
            .await;
        }
        Ok(done)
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

    /// Records a warning about a cluster.
    pub(crate) async fn record_warning(
        &self,
        resource: &ZooKeeperCluster,
        reason: &str,
        note: String,
    ) {
        self.record_event(resource, EventType::Warning, reason, "Reconcile", note, None).await;
    }

    /// Records an Event. A failure is only logged.
    pub(crate) async fn record_event(
        &self,
        resource: &ZooKeeperCluster,
        type_: EventType,
        reason: &str,
        action: &str,
        note: String,
        secondary: Option<ObjectReference>,
    ) {
        let event = Event {
            type_,
            reason: reason.to_owned(),
            note: Some(shorten_note(note)),
            action: action.to_owned(),
            secondary,
        };
        self.publish(&event, &resource.object_ref(&())).await;
    }

    /// Records a warning Event on an object that is not a ZooKeeperCluster.
    pub(crate) async fn warn_about(
        &self,
        object: &ObjectReference,
        reason: &str,
        action: &str,
        note: String,
    ) {
        let event = Event {
            type_: EventType::Warning,
            reason: reason.to_owned(),
            note: Some(shorten_note(note)),
            action: action.to_owned(),
            secondary: None,
        };
        self.publish(&event, object).await;
    }

    async fn publish(&self, event: &Event, object: &ObjectReference) {
        if let Err(error) = self.recorder.publish(event, object).await {
            tracing::warn!(
                error = describe(&error),
                reason = event.reason,
                "cannot record an Event"
            );
        }
    }
}

/// The API server rejects longer notes.
const NOTE_BYTES_MAX: usize = 1024;

/// Cuts out the middle of a note that is too long: its end says what to do.
fn shorten_note(note: String) -> String {
    const GAP: &str = " … ";
    if note.len() <= NOTE_BYTES_MAX {
        return note;
    }
    let half = (NOTE_BYTES_MAX - GAP.len()) / 2;
    let head = &note[..note.floor_char_boundary(half)];
    let tail = &note[note.ceil_char_boundary(note.len() - half)..];
    [head, GAP, tail].concat()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_note_keeps_its_beginning_and_its_end() {
        let note = |count| format!("lost: {}; run: kubectl", "ü".repeat(count));
        assert_eq!(shorten_note(note(10)), note(10));
        let short = shorten_note(note(2000));
        assert!(short.len() <= NOTE_BYTES_MAX);
        assert!(short.starts_with("lost: ü") && short.ends_with("ü; run: kubectl"));
    }
}
