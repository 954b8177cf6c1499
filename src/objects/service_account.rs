//! The members' ServiceAccount, which has no permissions and no token.

use super::{Kind, metadata};
use crate::spec::ValidCluster;
use k8s_openapi::api::core::v1::ServiceAccount;

pub(super) fn service_account(cluster: &ValidCluster) -> ServiceAccount {
    ServiceAccount {
        metadata: metadata(cluster, Kind::ServiceAccount),
        automount_service_account_token: Some(false),
        ..Default::default()
    }
}
