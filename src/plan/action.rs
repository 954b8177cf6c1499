//! The steps that a pass can take.

use super::adoption::SourcePatch;
use super::in_place::PodPatch;
use super::secrets::UnavailablePassword;
use super::{
    CertificateChange, ClaimChange, CredentialChange, HandOver, Reconfig, Restart, admission,
};
use crate::objects::DesiredObject;
use k8s_openapi::jiff::Timestamp;

/// The next step.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Action {
    /// The cluster is as the spec asks.
    Nothing,
    /// `spec.paused` is set, and no write is due that protects data.
    Paused,
    /// Generate the superuser's password and store it in a Secret.
    GenerateSuperuserPassword,
    /// Renew certificates or their authorities.
    ChangeCertificates(CertificateChange),
    /// Issue passwords and certificates for users.
    IssueCredentials(CredentialChange),
    /// Create, update or delete these objects.
    Apply(Vec<DesiredObject>),
    /// Change objects of an adoption's source.
    PatchSource(Vec<SourcePatch>),
    /// Commit transactions that change no node, through the member at this address.
    PadHistory(String),
    /// Change the metadata of volume claims, expand them, or delete them.
    ChangeClaims(Vec<ClaimChange>),
    /// Delete a StatefulSet without its pods, so that it can be created again with this body.
    RecreateStatefulSet(DesiredObject),
    /// Create a pod and its claims in place of the StatefulSet controller.
    CreatePod(Box<admission::NextPod>),
    /// Change a running pod.
    PatchPod(PodPatch),
    /// Ask the leader to hand over before it is restarted or changed.
    HandOver(HandOver),
    /// Change the ensemble's membership.
    Reconfig(Reconfig),
    /// Delete a member's pod, so that it is created from the newest template.
    Restart(Restart),
    /// Do nothing until something else has happened.
    Wait(Waiting),
}

impl Action {
    /// Whether the action sends requests, which may fail.
    pub(crate) fn writes(&self) -> bool {
        !matches!(self, Self::Nothing | Self::Paused | Self::Wait(_))
    }
}

/// What the next step waits for.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Waiting {
    /// Foreign objects have names that the cluster needs.
    ForeignObjects,
    /// An adoption needs a person's decision.
    Person,
    /// These managers of an adoption's source have to be stopped.
    Managers(Vec<String>),
    /// The Services have to stop sending clients to this pod, which runs Apache's server.
    Drain(String),
    /// The StatefulSet controller has to process the newest StatefulSet.
    StatefulSetNotObserved,
    /// An ensemble that never had a quorum bootstraps with another size once its old pods are gone.
    Rebootstrap,
    /// These pods have to stop.
    Stop(Vec<String>),
    /// These pods have to apply the newest settings.
    Settings(Vec<String>),
    /// These running pods have to get their new resources or metadata.
    InPlace(Vec<String>),
    /// The kubelet has to resize this pod, which otherwise restarts at the deadline.
    Resize { pod: String, problem: Option<String>, deadline: Timestamp },
    /// These pods have to serve.
    Members(Vec<String>),
    /// The failed predicates have to pass before the next restart.
    Rollout,
    /// These pods have to be in sync, or the failed predicates have to pass.
    Membership(Vec<String>),
    /// These pods have to read the newest certificates.
    Certificates(Vec<String>),
    /// These passwords have to be in the Secrets that the spec names.
    Secrets(Vec<UnavailablePassword>),
    /// The certificate for connections of clients has to be in this Secret.
    ClientCertificate(String),
    /// A usable keytab in the Secret with this name.
    Keytab(String),
}
