//! Keeps the generated credentials in the archive, and brings them back after a rebuild.
//!
//! Only a member reads the archive, and it needs credentials to start. So a rebuilt ensemble begins with
//! new ones. Its first member reports the sealed old ones, which then replace them. Only afterwards does
//! the ConfigMap get sealed credentials for the archive, and that ends the member's report.

use super::Action;
use super::observed::{Observed, UserPassword};
use super::users::{CredentialChange, UserWithoutCredentials};
use crate::certificates::CertificateUse::Clients;
use crate::objects::{
    ConnectionEntries, DesiredObject, Kind, ObjectVersion, Password, certificate_secrets,
    superuser_secret,
};
use crate::sealing::{Generated, SealingKey};
use crate::spec::{PasswordSource, ValidCluster, ValidUser};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

fn key(observed: &Observed) -> Option<&SealingKey> {
    observed.secrets.sealing_key.as_ref()?.as_ref().ok()
}

/// What a rebuild has found in the archive, until the operator has sealed credentials itself.
fn reported(observed: &Observed) -> Option<&str> {
    if observed.objects.config.sealed_credentials.is_some() {
        return None;
    }
    let mut archives =
        observed.reports.values().flatten().filter_map(|report| report.archive.as_ref());
    archives.find_map(|archive| archive.restored_credentials.as_deref())
}

fn opened(cluster: &ValidCluster, observed: &Observed) -> Option<Generated> {
    key(observed)?.open(&cluster.cluster_id, reported(observed)?)
}

/// Whether the operator has generated this Secret. A person's copy of an old one is older than the cluster.
fn is_new(cluster: &ValidCluster, secret: &ObjectMeta) -> bool {
    secret.creation_timestamp.as_ref().map(|time| time.0) >= cluster.created
}

/// Whether the cluster has generated this Secret of its own anew.
pub(crate) fn has_new(cluster: &ValidCluster, observed: &Observed, kind: Kind) -> bool {
    observed
        .objects
        .generated_secrets
        .get(&kind)
        .is_some_and(|secret| is_new(cluster, &secret.metadata))
}

fn generated_users(cluster: &ValidCluster) -> impl Iterator<Item = &ValidUser> {
    cluster.users.iter().filter(|user| user.source == PasswordSource::Generated)
}

fn current(cluster: &ValidCluster, observed: &Observed) -> Generated {
    let password = |user: &ValidUser| {
        Some(observed.secrets.users.get(&user.name).and_then(UserPassword::known)?.0.clone())
    };
    let superuser = observed.secrets.superuser.known().map(|password| password.0.clone());
    Generated {
        superuser: if cluster.superuser_secret.is_none() { superuser } else { None },
        users: generated_users(cluster)
            .filter_map(|user| Some((user.name.clone(), password(user)?)))
            .collect(),
        authorities: observed.objects.certificates.authorities_of(Clients),
    }
}

/// The next step that replaces new credentials by the sealed ones.
pub(super) fn restore(
    cluster: &ValidCluster,
    observed: &Observed,
    connection: impl FnOnce() -> ConnectionEntries,
) -> Option<Action> {
    let (old, new) = (opened(cluster, observed)?, current(cluster, observed));
    let replacing = |secret: DesiredObject| DesiredObject {
        existing: observed.objects.version(secret.kind),
        ..secret
    };

    // Only the issuer counts: an old one may get a successor at once.
    let issuer = observed.objects.certificates.issuer(Clients);
    let is_old_issuer = old.authorities.values().any(|file| Some(file.as_str()) == issuer);
    if !old.authorities.is_empty()
        && !is_old_issuer
        && has_new(cluster, observed, Kind::AuthoritySecret)
    {
        let mut files = observed.objects.certificates.clone();
        files.replace_authorities(Clients, &old.authorities);
        return Some(Action::Apply(certificate_secrets(cluster, files).map(replacing).into()));
    }
    if let Some((old, new)) = old.superuser.clone().zip(new.superuser)
        && old != new
        && has_new(cluster, observed, Kind::SuperuserSecret)
    {
        return Some(Action::Apply(vec![replacing(superuser_secret(cluster, &Password(old)))]));
    }

    let outdated = |user: &ValidUser| {
        let (password, secret) =
            (old.users.get(&user.name)?, observed.secrets.generated.get(&user.secret));
        let is_due = new.users.get(&user.name) != Some(password)
            && secret.is_some_and(|secret| is_new(cluster, &secret.metadata));
        is_due.then(|| UserWithoutCredentials {
            user: user.clone(),
            password: Some(Password(password.clone())),
            existing: secret.map(|secret| ObjectVersion::of(&secret.metadata)),
        })
    };
    let users = Vec::from_iter(generated_users(cluster).filter_map(outdated));
    let files = observed.objects.certificates.clone();
    (!users.is_empty()).then(|| {
        Action::IssueCredentials(CredentialChange { users, files, connection: connection() })
    })
}

/// The sealed credentials for the ConfigMap.
pub(super) fn sealed(cluster: &ValidCluster, observed: &Observed) -> Option<String> {
    cluster.sealing_key()?;
    let stored = observed.objects.config.sealed_credentials.clone();
    let is_settled = || match reported(observed) {
        Some(_) => {
            opened(cluster, observed).is_some() && restore(cluster, observed, Vec::new).is_none()
        }
        // Only the first member restores.
        None => cluster.members.first().is_some_and(|first| observed.report(first.id).is_some()),
    };
    if stored.is_none() && !is_settled() {
        return None;
    }
    key(observed)
        .and_then(|key| key.seal(&cluster.cluster_id, &current(cluster, observed)))
        .or(stored)
}

/// Why credentials are neither sealed nor brought back.
pub(crate) fn problem(cluster: &ValidCluster, observed: &Observed) -> Option<String> {
    let name = &cluster.sealing_key()?.name;
    let consequence = match reported(observed) {
        Some(_) => {
            "the rebuilt ensemble has new passwords and a new CA. Provide the old key to bring the \
                    old ones back, or remove backup.sealingKeySecretRef to keep the new ones"
        }
        None => "the archive gets no credentials for a rebuild",
    };
    let cause = match observed.secrets.sealing_key.as_ref()? {
        Err(cause) => cause,
        Ok(_) if reported(observed).is_some() && opened(cluster, observed).is_none() => {
            "it has not sealed the archive's credentials"
        }
        Ok(_) => return None,
    };
    Some(format!("the key in the Secret {name} can't be used ({cause}), so {consequence}"))
}
