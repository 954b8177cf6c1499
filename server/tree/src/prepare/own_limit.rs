//! Limits on writes that Apache's server does not have.

use zk_protocol::client::ErrorCode;

/// Why a write is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // `reason` explains the variants.
pub enum OwnLimit {
    Children,
    TenantPath,
    TenantSettings,
    NoTenantSettings,
    LogShare,
    ComputablePasswords,
    AuthExpansion,
    ReconfigLength,
    ReconfigSecurePort,
    ApacheLength,
    ApacheOperation,
}

impl OwnLimit {
    /// For the log: the client gets only a code.
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            OwnLimit::Children => {
                "the parent znode already has the maximum number of children (the setting limit.NAME.children)"
            }
            OwnLimit::AuthExpansion => {
                "the ACL is too long once its entries with the scheme `auth` are replaced by the client's identities"
            }
            OwnLimit::TenantPath => "a path in a tenant's subtree may have at most 4096 bytes",
            OwnLimit::TenantSettings => {
                "a child of /zookeeper/config/tenants needs the name NAMESPACE.NAME, and a JSON object with any of nodes, bytes, requestsPerSecond, bytesPerSecond, namespace and grants"
            }
            OwnLimit::NoTenantSettings => {
                "the tenant's znode in /zookeeper/config/tenants is missing or can't be read, so it can add no data"
            }
            OwnLimit::LogShare => {
                "the client's namespace has used up its logBytesPerDay, so only small writes and deletes succeed"
            }
            OwnLimit::ComputablePasswords => zk_protocol::tenant::SHARING_WAITS,
            OwnLimit::ReconfigLength => "the reconfig request is longer than 128 KiB",
            OwnLimit::ReconfigSecurePort => {
                "a reconfig can't add or change a secure port in server.N, or keep one while a member may run Apache's server: set secureClientPort in zoo.cfg instead"
            }
            OwnLimit::ApacheLength => {
                "the request is too long for a member that runs Apache's server, or is down and may run it. That server ignores jute.maxbuffer in zoo.cfg: start all members with -Djute.maxbuffer=BYTES"
            }
            OwnLimit::ApacheOperation => {
                "a member runs Apache ZooKeeper 3.4, which has no create2, containers, TTL nodes and reconfig: replace that member first"
            }
        }
    }

    /// The client's error. Clients of 3.4 know all of these, except that of a tenant's quota.
    #[must_use]
    pub fn code(self) -> ErrorCode {
        match self {
            OwnLimit::Children => ErrorCode::OVER_LIMIT,
            OwnLimit::AuthExpansion => ErrorCode::INVALID_ACL,
            OwnLimit::LogShare | OwnLimit::NoTenantSettings => ErrorCode::QUOTA_EXCEEDED,
            OwnLimit::ComputablePasswords
            | OwnLimit::TenantPath
            | OwnLimit::TenantSettings
            | OwnLimit::ReconfigLength
            | OwnLimit::ReconfigSecurePort
            | OwnLimit::ApacheLength => ErrorCode::BAD_ARGUMENTS,
            OwnLimit::ApacheOperation => ErrorCode::UNIMPLEMENTED,
        }
    }
}
