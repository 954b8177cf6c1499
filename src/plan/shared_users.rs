//! Decides who may share an ensemble by a ZooKeeperUser, and what the user gets.

use super::drift::user_secret_differs;
use super::observed::UserPassword;
use super::own_objects::OwnObjects;
use super::shared_nodes::SharedNodes;
use super::tenants::UserNodes;
use super::users::needs_certificate;
use crate::crd::ZooKeeperUser;
use crate::objects::{
    Credentials, DesiredObject, ObjectVersion, Password, is_known_login, known_users,
    shared_user_secret, user_identity,
};
use crate::reasons::UserReason;
use crate::spec::{PasswordSource, ValidCluster, ValidUser, is_object_name};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use kube::{Resource, ResourceExt};
use std::collections::{BTreeMap, BTreeSet};
use zk_protocol::tenant::{Tenant, TenantSettings};

/// Bounds the members' file of users, and the Secret that contains it. All
/// namespaces get an equal share. Users who have a login keep it when the share becomes smaller.
const SHARED_USERS_MAX: usize = 300;

/// Why a ZooKeeperUser has no login yet.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct UserProblem {
    /// The reason of the condition `Ready`.
    pub reason: UserReason,
    /// What is wrong, and what to do.
    pub message: String,
}

impl UserProblem {
    /// A problem with this reason.
    pub(crate) fn new(reason: UserReason, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { reason, message }
    }
}

/// The namespace and the name of the ensemble that a resource asks for.
pub(crate) fn requested_cluster(resource: &ZooKeeperUser) -> (String, String) {
    let cluster = &resource.spec.cluster_ref;
    let own = || resource.namespace().unwrap_or_default();
    let namespace = cluster.namespace.clone().unwrap_or_else(own);
    (namespace, cluster.name.clone())
}

/// The user of a resource.
fn user(resource: &ZooKeeperUser) -> ValidUser {
    let namespace = resource.namespace().unwrap_or_default();
    login(&namespace, &resource.name_any(), resource.uid())
}

/// The user of the ZooKeeperUser `namespace/name`, whose UID is `owner` if the operator may read
/// it. A namespace contains no dot, so no two resources have the same user.
fn login(namespace: &str, name: &str, owner: Option<String>) -> ValidUser {
    ValidUser {
        name: Tenant { namespace, name }.to_string(),
        namespace: namespace.to_owned(),
        secret: format!("{name}-zookeeper"),
        key: "password".to_owned(),
        index: None,
        source: PasswordSource::Shared(owner),
    }
}

/// The ZooKeeperUsers that may concern a cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedUsers {
    /// Those of each namespace that the cluster's spec allows. None: the operator may not read them.
    pub resources: BTreeMap<String, Option<Vec<ZooKeeperUser>>>,
    /// The UID of each of these namespaces, if the operator can read it.
    pub namespace_uids: BTreeMap<String, String>,
    /// The tenants whose resources this release cannot parse.
    pub unparsed: BTreeSet<String>,
    /// The names of all users in the members' Secret, also those without a password now.
    pub known: BTreeSet<String>,
}

impl SharedUsers {
    /// The namespaces that the operator may not read.
    pub(crate) fn unreadable_namespaces(&self) -> Vec<String> {
        let unreadable = self.resources.iter().filter(|(_, resources)| resources.is_none());
        unreadable.map(|(namespace, _)| namespace.clone()).collect()
    }

    /// The tenants that get or keep a login, sorted by name. Those in `self.known` have one in the members'
    /// Secret already, and keep it even if their resource is unreadable. New ones are added, oldest first,
    /// while their namespace's share of `SHARED_USERS_MAX` allows.
    pub(crate) fn logins(&self, cluster: &ValidCluster) -> Vec<ValidUser> {
        let own = (cluster.namespace.clone(), cluster.name.clone());
        let mut resources: Vec<&ZooKeeperUser> = self
            .resources
            .values()
            .flatten()
            .flatten()
            .filter(|resource| requested_cluster(resource) == own)
            .filter(|resource| resource.metadata.deletion_timestamp.is_none())
            .collect();
        resources.sort_by_key(|resource| (resource.creation_timestamp(), resource.name_any()));
        // An unreadable resource has no known UID. With `None` for it, the user keeps its last password.
        let unreadable = self.known.iter().filter_map(|known| {
            let Tenant { namespace, name } = Tenant::of_user(known)?;
            let is_unreadable =
                self.resources.get(namespace)?.is_none() || self.unparsed.contains(known);
            (is_unreadable && is_object_name(name)).then(|| login(namespace, name, None))
        });
        let (mut logins, new): (Vec<_>, Vec<_>) = resources
            .into_iter()
            .map(user)
            .chain(unreadable)
            .partition(|user| self.known.contains(&user.name));
        for user in new {
            let names = logins.iter().map(|login| login.name.as_str());
            if may_add_login(cluster, &user.namespace, names) {
                logins.push(user);
            }
        }
        logins.sort_by(|a, b| a.name.cmp(&b.name));
        logins
    }

    /// The znode, limits and grants of each tenant among the cluster's users. A tenant whose resource is
    /// unreadable gets the limits that the cluster's spec sets, and no grants.
    pub(crate) fn nodes(&self, cluster: &ValidCluster) -> Vec<UserNodes> {
        let nodes = cluster.users.iter().filter_map(|user| {
            let tenant = Tenant::of_user(&user.name)?;
            let mut resources = self.resources.get(tenant.namespace)?.iter().flatten();
            let resource =
                resources.find(|resource| resource.metadata.name.as_deref() == Some(tenant.name));
            let spec = resource.map(|resource| resource.spec.clone()).unwrap_or_default();
            Some(UserNodes::new(cluster, tenant, &spec).0)
        });
        nodes.collect()
    }

    /// Whether the members' Secret may contain this login. A user from the cluster's spec always qualifies. A
    /// tenant needs an existing login or verified znodes, and its namespace must not have been created again.
    pub(super) fn may_log_in(&self, user: &ValidUser, nodes: &SharedNodes) -> bool {
        let is_ready = self.known.contains(&user.name) || nodes.verified.contains(&user.name);
        !matches!(user.source, PasswordSource::Shared(_))
            || (is_ready && !nodes.recreated.contains(&user.namespace))
    }
}

/// Whether one more tenant of `namespace` stays within `SHARED_USERS_MAX`, and within the namespace's equal
/// share of that. `names` are the users that have a login already.
fn may_add_login<'a>(
    cluster: &ValidCluster,
    namespace: &str,
    names: impl Iterator<Item = &'a str>,
) -> bool {
    let share = SHARED_USERS_MAX / cluster.user_namespaces.len().max(1);
    let (mut all, mut own) = (0, 0);
    for Tenant { namespace: other, .. } in names.filter_map(Tenant::of_user) {
        all += usize::from(cluster.user_namespaces.contains(other));
        own += usize::from(other == namespace);
    }
    all < SHARED_USERS_MAX && own < share
}

/// Whether the members know the login of a ZooKeeperUser that the cluster no longer has.
pub(crate) fn has_former_tenant(cluster: &ValidCluster, objects: &OwnObjects) -> bool {
    objects.auth_secret.iter().flat_map(known_users).any(|name| {
        Tenant::of_user(&name).is_some() && cluster.users.iter().all(|user| user.name != name)
    })
}

/// What a ZooKeeperUser gets.
#[derive(Clone, Debug)]
pub(crate) struct Grant<'a> {
    /// The cluster.
    pub cluster: &'a ValidCluster,
    /// The login.
    pub user: ValidUser,
    /// The nodes.
    pub nodes: UserNodes,
    /// How to correct the fields that are ignored.
    mistakes: Vec<String>,
}

impl Grant<'_> {
    /// Checks that the spec is in effect, given the user's settings in the ensemble.
    ///
    /// # Errors
    /// Why not.
    pub(crate) fn confirm(&mut self, stored: Option<TenantSettings>) -> Result<(), UserProblem> {
        // The namespace's quota is not compared. Its default depends on memory and volumes that an adopted
        // cluster may have inherited, and only the cluster's own reconciliation knows those.
        self.nodes.settings.namespace =
            stored.as_ref().map(|stored| stored.namespace).unwrap_or_default();
        if stored.is_none_or(|stored| stored != self.nodes.settings) {
            let message = "the ensemble does not have the user's node, limits and grants yet";
            return Err(UserProblem::new(UserReason::WaitingForCluster, message));
        }
        if !self.mistakes.is_empty() {
            return Err(UserProblem::new(UserReason::InvalidField, self.mistakes.join("; ")));
        }
        Ok(())
    }
}

/// Checks whether the resource may use the cluster.
///
/// # Errors
/// Why not.
pub(crate) fn grant<'a>(
    resource: &ZooKeeperUser,
    cluster: Option<&'a ValidCluster>,
) -> Result<Grant<'a>, UserProblem> {
    let user = user(resource);
    let (namespace, name) = requested_cluster(resource);
    let allowed = cluster.filter(|cluster| cluster.user_namespaces.contains(&user.namespace));
    let Some(cluster) = allowed else {
        // The same message in both cases: it tells nobody which clusters exist.
        return Err(UserProblem::new(
            UserReason::NotAllowed,
            format!(
                "there is no ZooKeeperCluster {namespace}/{name} that this namespace may use. Its owner \
                 has to add {} to spec.auth.userNamespaces",
                user.namespace
            ),
        ));
    };
    let tenant = Tenant { namespace: &user.namespace, name: &resource.name_any() };
    let (nodes, mistakes) = UserNodes::new(cluster, tenant, &resource.spec);
    Ok(Grant { cluster, user, nodes, mistakes })
}

/// The objects that a user's login depends on.
#[derive(Clone, Debug)]
pub(crate) struct ObservedAccess {
    /// When they were read.
    pub now: Timestamp,
    /// The cluster's own objects.
    pub objects: OwnObjects,
    /// The Secret with the name of the user's.
    pub secret: Option<Secret>,
    /// The password in it.
    pub password: UserPassword,
    /// The hash of the zoo.cfg that each member runs with.
    pub config_hashes: Vec<Option<String>>,
    /// The IP address of each pod, by its name.
    pub addresses: BTreeMap<String, String>,
}

impl ObservedAccess {
    /// The credentials in the user's Secret. None if they are missing or have to be renewed.
    pub(crate) fn credentials(&self, cluster: &ValidCluster) -> Option<Credentials> {
        let secret = self.secret.as_ref();
        let password = self.password.known()?;
        (!needs_certificate(cluster, secret, password, &self.objects.certificates, self.now)).then(
            || Credentials { password: password.clone(), identity: secret.and_then(user_identity) },
        )
    }
}

/// Checks whether the members can serve the user.
///
/// # Errors
/// Why not.
pub(crate) fn check_members(
    resource: &ZooKeeperUser,
    grant: &Grant<'_>,
    observed: &ObservedAccess,
) -> Result<(), UserProblem> {
    let auth_secret = observed.objects.auth_secret.as_ref();
    let known = auth_secret.map(known_users).unwrap_or_default();
    let names = known.iter().map(String::as_str);
    if !known.contains(&grant.user.name)
        && !may_add_login(grant.cluster, &grant.user.namespace, names)
    {
        let message = format!(
            "an ensemble has at most {SHARED_USERS_MAX} users of other namespaces, and the \
             namespace {} has used its share of them: delete a ZooKeeperUser",
            grant.user.namespace
        );
        return Err(UserProblem::new(UserReason::TooManyUsers, message));
    }
    // Once the user has been ready, all members have the settings for tenants. So a later rolling restart
    // does not make the user wait again.
    let was_ready = resource.status.iter().any(|status| status.path.is_some());
    if (was_ready && known.contains(&grant.user.name)) || accept_shared_users(observed) {
        return Ok(());
    }
    Err(UserProblem::new(
        UserReason::WaitingForCluster,
        "the members do not accept the users of other namespaces yet: each has to restart. The status of \
         the ZooKeeperCluster shows what it waits for",
    ))
}

/// Whether the stored zoo.cfg has the settings for tenants, and every member runs with it. These settings
/// make a tenant's login work, and end its access when the login is removed.
fn accept_shared_users(observed: &ObservedAccess) -> bool {
    let Some(rendered) = &observed.objects.config.rendered else {
        return false;
    };
    let mut hashes = observed.config_hashes.iter();
    rendered.accepts_shared_users() && hashes.all(|hash| hash.as_deref() == rendered.config_hash())
}

/// The user's Secret, if it has to be written.
///
/// # Errors
/// The cluster is not complete yet, or somebody else has a Secret of this name.
pub(crate) fn secret_to_write(
    resource: &ZooKeeperUser,
    grant: &Grant<'_>,
    observed: &ObservedAccess,
    credentials: &Credentials,
) -> Result<Option<DesiredObject>, UserProblem> {
    let binding = observed.objects.binding_secret.as_ref().ok_or_else(|| {
        UserProblem::new(UserReason::WaitingForCluster, "the ensemble is being created")
    })?;
    let mut desired =
        shared_user_secret(resource, &grant.user, &grant.nodes.path(), binding, credentials);
    let Some(existing) = &observed.secret else {
        return Ok(Some(desired));
    };
    let mut owners = existing.owner_references().iter();
    let owner = owners
        .find(|owner| owner.kind == ZooKeeperUser::kind(&()) && owner.name == resource.name_any());
    if owner.is_some_and(|owner| Some(&owner.uid) != resource.meta().uid.as_ref()) {
        return Err(UserProblem::new(
            UserReason::WaitingForCluster,
            "Kubernetes has not deleted the Secret of a former ZooKeeperUser of this name yet",
        ));
    }
    if owner.is_none() {
        let message = format!(
            "the Secret {} exists, and the operator did not create it: delete or rename it",
            grant.user.secret
        );
        return Err(UserProblem::new(UserReason::SecretExists, message));
    }
    if let UserPassword::Unusable(why) = observed.password {
        let message = format!(
            "the password in the Secret {} is unusable, because {why}: correct it, or delete the Secret to get a new one",
            grant.user.secret
        );
        return Err(UserProblem::new(UserReason::InvalidField, message));
    }
    desired.existing = Some(ObjectVersion::of(&existing.metadata));
    let body = desired.body.as_ref();
    Ok(body.is_some_and(|body| user_secret_differs(body, existing)).then_some(desired))
}

/// Whether the members' Secret has the login.
pub(crate) fn is_known_to_members(
    grant: &Grant<'_>,
    observed: &ObservedAccess,
    password: &Password,
) -> bool {
    let auth_secret = observed.objects.auth_secret.as_ref();
    auth_secret.is_some_and(|secret| is_known_login(secret, &grant.user.name, password))
}
