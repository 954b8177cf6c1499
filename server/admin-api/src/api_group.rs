//! The Kubernetes API group of the resources. The operator, the tools and the build take it from here.

/// The group has to be a macro, because `concat!` and kube's derive accept only literals.
macro_rules! define_api_group {
    ($group:tt) => {
        /// The API group, which is also the prefix of the operator's labels and annotations.
        pub const GROUP: &str = $group;

        /// The ZooKeeperCluster resource, as kubectl and RBAC name it.
        pub const CLUSTERS: &str = concat!("zookeeperclusters.", $group);

        /// The same for ZooKeeperUser.
        pub const USERS: &str = concat!("zookeeperusers.", $group);

        /// The same for ZooKeeperBackup.
        pub const BACKUPS: &str = concat!("zookeeperbackups.", $group);

        /// `GROUP/name` as a constant: the key of a label or an annotation, or an `apiVersion`.
        #[macro_export]
        macro_rules! in_api_group {
            ($name:literal) => {
                concat!($group, "/", $name)
            };
        }

        /// Derives kube's `CustomResource` for a spec, as a resource of the API group.
        #[macro_export]
        macro_rules! custom_resource {
            ($spec:item) => {
                #[derive(kube::CustomResource)]
                #[kube(group = $group)]
                $spec
            };
        }
    };
}

define_api_group!("zookeeper.ensemble.dev");

/// The domain that the group belongs to. A publisher must control it.
pub const DOMAIN: &str = GROUP.split_at("zookeeper.".len()).1;
