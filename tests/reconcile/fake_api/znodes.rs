//! The znodes of a shared ensemble.

use super::State;
use zabra_operator::members::zookeeper::EnsembleError;
use zabra_operator::plan::Write;
use zabra_operator::plan::shared_nodes::{NodeChange, NodeWrite, Znode, Znodes};
use zk_protocol::tenant::{
    ROOT, SETTINGS_ROOT, SharedUsage, Tenant, TenantSettings, USAGE_NODE, Usage,
};

impl State {
    /// The settings of a tenant that also has its own znode.
    pub(crate) fn settings_of(&self, tenant: Tenant<'_>) -> Option<TenantSettings> {
        if !self.znodes.contains_key(&tenant.path()) {
            return None;
        }
        TenantSettings::parse(&self.znodes.get(&tenant.settings_path())?.data).ok()
    }

    /// The number of tenants that have settings.
    pub(crate) fn tenant_count(&self) -> usize {
        self.znodes.keys().filter_map(|path| Tenant::of_settings_path(path)).count()
    }

    fn child_count(&self, path: &str) -> usize {
        let is_child =
            |child: &&String| child.rsplit_once('/').is_some_and(|(parent, _)| parent == path);
        self.znodes.keys().filter(is_child).count()
    }

    /// As the server counts it, for znodes with the open ACL.
    pub(super) fn shared_usage(&self) -> SharedUsage {
        let mut all = SharedUsage::default();
        for tenant in self.znodes.keys().filter_map(|path| Tenant::of_settings_path(path)) {
            all.tenants.insert(tenant.to_string(), Usage::default());
        }
        for (path, node) in &self.znodes {
            let Some((tenant, _)) = Tenant::of_path(path) else { continue };
            let own = Usage { nodes: 1, bytes: (200 + path.len() + node.data.len()) as i64 };
            let namespace = all.namespaces.entry(tenant.namespace.to_owned()).or_default();
            for sum in all.tenants.get_mut(&tenant.to_string()).into_iter().chain([namespace]) {
                *sum = *sum + own;
            }
        }
        all
    }

    pub(super) fn read_nodes(&self) -> Znodes {
        let mut nodes = self.znodes.clone();
        for (path, node) in &mut nodes {
            node.stat.num_children = self.child_count(path).try_into().expect("few children");
        }
        if nodes.contains_key(SETTINGS_ROOT) {
            let data = serde_json::to_vec(&self.shared_usage()).expect("JSON");
            nodes.insert(USAGE_NODE.to_owned(), Znode { data, ..Znode::default() });
        }
        nodes
    }

    pub(super) fn write_node(&mut self, write: &NodeWrite) -> Result<(), EnsembleError> {
        let NodeWrite { path, change } = write;
        self.assert_planned(&Write::Znode(path.clone()));
        if self.refuses_znode_writes {
            return Err(EnsembleError::Refused("the ensemble refuses writes".to_owned()));
        }
        if !self.accepts_request(true) {
            return Err(EnsembleError::Unconfirmed("the operator has crashed".to_owned()));
        }

        self.writes.push(format!("znode {path}"));
        match change.clone() {
            NodeChange::Create { data, acl } => {
                let (parent, _) = path.rsplit_once('/').expect("a path");
                let is_root = [ROOT, SETTINGS_ROOT].contains(&path.as_str());
                assert!(is_root || self.znodes.contains_key(parent), "{path} has no parent");
                let former =
                    self.znodes.insert(path.clone(), Znode { data, acl, ..Znode::default() });
                assert!(former.is_none(), "{path} exists");
            }
            NodeChange::SetData { data, version } => self.set_data(path, data, version),
            NodeChange::SetToken { version } => self.set_data(path, b"token".to_vec(), version),
            NodeChange::SetAcl { acl, version } => {
                let node = self.znodes.get_mut(path).expect("the znode exists");
                assert_eq!(node.stat.aversion, version, "{path}");
                (node.acl, node.stat.aversion) = (acl, version + 1);
            }
            NodeChange::Delete { version } => {
                let node = self.znodes.remove(path).expect("the znode exists");
                assert_eq!(node.stat.version, version, "{path}");
            }
            NodeChange::DeleteIfEmpty if self.child_count(path) > 0 => {}
            NodeChange::DeleteIfEmpty => drop(self.znodes.remove(path)),
        }
        Ok(())
    }

    fn set_data(&mut self, path: &str, data: Vec<u8>, version: i32) {
        let node = self.znodes.get_mut(path).expect("the znode exists");
        assert_eq!(node.stat.version, version, "{path}");
        (node.data, node.stat.version) = (data, version + 1);
    }
}
