//! The settings of an ensemble that namespaces share.

use super::{InvalidSpec, invalid};
use crate::crd::quantity::parse_bytes;
use crate::crd::rules::NO_TENANT_NAMES;
use crate::crd::spec::Auth;
use crate::crd::user::UserQuota;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use std::num::NonZeroU64;
use zk_protocol::tenant::{NamespaceQuota, Tenant, TenantSettings};

/// Checks that the ensemble can be shared, and returns the owner's limits for each user and its namespace.
pub(super) fn parse(auth: &Auth) -> Result<TenantSettings, InvalidSpec> {
    let is_shared = auth.user_namespaces.iter().any(|namespaces| !namespaces.is_empty());
    if is_shared && auth.users.iter().flatten().any(|user| Tenant::of_user(&user.name).is_some()) {
        return Err(invalid(NO_TENANT_NAMES));
    }

    let (mut limits, mut mistakes) = parse_quota("auth.maxUserQuota", auth.max_user_quota.as_ref());
    let quota = auth.namespace_quota.clone().unwrap_or_default();
    let mut size = |name: &str, size: Option<Quantity>| {
        parse_size(&format!("auth.namespaceQuota.{name}"), &size?.0, &mut mistakes)
    };
    limits.namespace = NamespaceQuota {
        bytes: size("bytes", quota.bytes),
        requests_per_second: rate(quota.requests_per_second),
        bytes_per_second: rate(size("bytesPerSecond", quota.bytes_per_second)),
        log_bytes_per_day: rate(size("logBytesPerDay", quota.log_bytes_per_day)),
    };
    if mistakes.is_empty() { Ok(limits) } else { Err(invalid(mistakes.join("; "))) }
}

/// The valid limits of the quota in `field`, and how to correct the others.
pub(crate) fn parse_quota(field: &str, quota: Option<&UserQuota>) -> (TenantSettings, Vec<String>) {
    let (quota, mut mistakes) = (quota.cloned().unwrap_or_default(), Vec::new());
    let [bytes, bytes_per_second] =
        [("bytes", quota.bytes), ("bytesPerSecond", quota.bytes_per_second)]
            .map(|(name, size)| parse_size(&format!("{field}.{name}"), &size?.0, &mut mistakes));
    let limits = TenantSettings {
        nodes: quota.nodes,
        bytes,
        requests_per_second: rate(quota.requests_per_second),
        bytes_per_second: rate(bytes_per_second),
        ..TenantSettings::default()
    };
    (limits, mistakes)
}

/// A limit on a rate. None if `number` is unset, zero or negative.
fn rate(number: Option<i64>) -> Option<NonZeroU64> {
    NonZeroU64::new(number?.try_into().ok()?)
}

fn parse_size(field: &str, text: &str, mistakes: &mut Vec<String>) -> Option<i64> {
    let bytes = parse_bytes(text);
    if bytes.is_none() {
        mistakes.push(format!("write {field} as a size such as 100Mi"));
    }
    bytes
}
