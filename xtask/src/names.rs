//! Names and versions of the images, the chart, the operator and the local cluster.

use zk_admin_api::api_group::DOMAIN;

/// The server's image, without a tag.
pub(crate) fn server_image() -> String {
    format!("{DOMAIN}/zabra")
}

/// The operator's image, without a tag. The chart derives the server's from it by removing `-operator`.
pub(crate) fn operator_image() -> String {
    format!("{DOMAIN}/{OPERATOR}")
}

/// The workspace's version, which is also the tag of the images.
pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The directory of the operator's Helm chart in the repository.
pub(crate) const CHART: &str = "charts/zabra-operator";

/// The name of the Helm release and of its Deployment.
pub(crate) const OPERATOR: &str = "zabra-operator";

/// The namespace in which the operator is installed.
pub(crate) const OPERATOR_NAMESPACE: &str = "zabra-system";

/// The time in seconds that builds use instead of the current time, so that they are reproducible.
pub(crate) const SOURCE_DATE_EPOCH: &str = "1577836800";

/// The default name of the local cluster. `cargo xtask test` uses another one.
pub(crate) const DEFAULT_INSTANCE: &str = "main";
