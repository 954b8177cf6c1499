//! Reconciles ZooKeeperUsers: logins to an ensemble that namespaces share.

use super::Operator;
use crate::apply::{ApplyError, WriteOutcome, issue_credentials};
use crate::crd::{ZooKeeperCluster, ZooKeeperUser};
use crate::observe::{observe_access, read_requested_cluster};
use crate::plan::quotas::QuotaUse;
use crate::plan::shared_nodes::reported_problem;
use crate::plan::shared_users::{
    Grant, UserProblem, check_members, grant, is_known_to_members, secret_to_write,
};
use crate::reasons::UserReason;
use crate::spec::RequestedCluster;
use crate::status::{quota_warning, user_status};
use kube::Resource;
use kube::runtime::reflector::ObjectRef;
use std::fmt::Display;
use std::time::Duration;

/// The time between two checks of a user. A watch reports changes of the user and of its cluster.
const CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// The time until a retry.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// The time until a Secret that is in the way is checked again. The operator cannot watch Secrets.
const SECRET_INTERVAL: Duration = Duration::from_secs(30);

fn failed(error: impl Display) -> UserProblem {
    UserProblem::new(UserReason::RequestFailed, format!("{error}; retrying"))
}

fn waiting(why: &str) -> UserProblem {
    UserProblem::new(UserReason::WaitingForCluster, why)
}

impl Operator {
    /// Reconciles one user. Returns the delay until its next reconciliation.
    ///
    /// # Errors
    /// The status can't be written.
    pub async fn reconcile_user(&self, resource: &ZooKeeperUser) -> Result<Duration, ApplyError> {
        if resource.metadata.deletion_timestamp.is_some() {
            // Kubernetes deletes the Secret. The cluster's next reconciliation removes the login.
            return Ok(CHECK_INTERVAL);
        }
        let cluster = read_requested_cluster(&self.client, resource).await;
        if let Ok(Some(cluster)) = &cluster
            && self.other_operators.responsible_namespace(cluster).await.is_some()
        {
            return Ok(CHECK_INTERVAL);
        }

        let parse =
            |cluster: &ZooKeeperCluster| RequestedCluster::parse(cluster, &self.settings).ok();
        let valid = cluster.as_ref().ok().and_then(|cluster| parse(cluster.as_ref()?));
        let mut quota_use = None;
        let result = match (&cluster, grant(resource, valid.as_deref())) {
            (Err(error), _) => Err(failed(error)),
            (Ok(Some(cluster)), Ok(grant)) => {
                Box::pin(self.provide_login(resource, cluster, grant, &mut quota_use)).await
            }
            (Ok(_), refused) => refused,
        };

        let status = user_status(resource, (self.clock)(), &result, quota_use.as_ref());
        if resource.status.as_ref() != Some(&status) {
            self.writer.write_status(resource, &status).await?;
        }
        if let (None, Some(new)) =
            (resource.status.as_ref().and_then(quota_warning), quota_warning(&status))
        {
            let (object, note) = (resource.object_ref(&()), new.message.clone());
            self.writer.warn_about(&object, &new.reason, "CheckQuota", note).await;
        }
        Ok(match result.map_err(|problem| problem.reason) {
            Err(UserReason::WaitingForCluster | UserReason::RequestFailed) => RETRY_INTERVAL,
            Err(UserReason::SecretExists | UserReason::InvalidField) => SECRET_INTERVAL,
            Ok(_) | Err(_) => CHECK_INTERVAL,
        })
    }

    /// Writes the user's Secret with its password and certificate. The cluster's own pass then adds the
    /// user's znodes and gives the members the login. Until both are in effect, this fails with
    /// `WaitingForCluster`. Sets `quota_use` also if a field of the user is invalid.
    async fn provide_login<'a>(
        &self,
        resource: &ZooKeeperUser,
        cluster: &ZooKeeperCluster,
        mut grant: Grant<'a>,
        quota_use: &mut Option<QuotaUse>,
    ) -> Result<Grant<'a>, UserProblem> {
        if grant.cluster.paused {
            return Err(waiting("spec.paused is set in the ZooKeeperCluster"));
        }

        let no_leader = || waiting("the ensemble has no leader");
        let leader = cluster.status.as_ref().and_then(|status| status.leader.as_ref());
        let leader = leader.ok_or_else(no_leader)?;
        let now = (self.clock)();
        let observed = observe_access(&self.client, grant.cluster, leader, &grant.user, now).await;
        let (observed, leader) = observed.map_err(failed)?;
        let leader = leader.ok_or_else(no_leader)?;
        check_members(resource, &grant, &observed)?;

        let credentials = match observed.credentials(grant.cluster) {
            Some(credentials) => credentials,
            None => {
                let password = observed.password.known().cloned();
                let files = &observed.objects.certificates;
                issue_credentials(grant.cluster, &grant.user.name, password, files, now)
                    .map_err(failed)?
            }
        };
        if let Some(secret) = secret_to_write(resource, &grant, &observed, &credentials)? {
            let written = self.writer.write_object(&grant.user.namespace, &secret).await;
            if written.map_err(failed)? == WriteOutcome::Outdated {
                return Err(waiting("the user's Secret has changed"));
            }
        }

        if !is_known_to_members(&grant, &observed, &credentials.password) {
            self.mark_changed(ObjectRef::from_obj(cluster));
            // Do not quote the cluster's warning: it may be about the users of other namespaces.
            return Err(waiting(match reported_problem(cluster.status.as_ref()) {
                Some(_) => {
                    "the members do not know the login: ask the ensemble's owner about the warning SharedNodesUnverified"
                }
                None => "the members do not know the login yet",
            }));
        }
        if !self.is_login_in_effect(resource, &grant, &observed, &leader.tls).await {
            return Err(waiting("not all members have read the login yet"));
        }

        let stored = self.reader.read_settings(&leader, grant.nodes.tenant()).await;
        let stored = stored.map_err(failed)?;
        let confirmed = grant.confirm(stored.settings);
        if confirmed.as_ref().err().is_none_or(|problem| problem.reason == UserReason::InvalidField)
        {
            *quota_use = QuotaUse::of(&grant.nodes, &stored.usage);
        }
        confirmed.map(|()| grant)
    }
}
