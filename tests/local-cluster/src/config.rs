//! The flags and configuration files of the cluster's programs.

use std::path::Path;

use serde_json::json;

use crate::addresses::Addresses;
use crate::pause_image;
use crate::pki::Pki;

/// The user of kube-controller-manager, which is the same as the user of Zabra's images.
///
/// The host-path provisioner creates volumes with mode 0750 and does not support `fsGroup`. So only their owner,
/// which is this user, can write to them.
pub(crate) const CONTROLLER_USER: u32 = 10_001;

/// The directory in which the host-path provisioner creates volumes.
pub(crate) const VOLUMES: &str = "/tmp/hostpath_pv";

/// The time in seconds after which pods are evicted from an unreachable node. Kubernetes' default is 300.
const TOLERATION_SECONDS: u32 = 30;

fn owned(arguments: &[&str]) -> Vec<String> {
    arguments.iter().map(|argument| (*argument).to_owned()).collect()
}

/// The flags of etcd. It keeps its data in memory, because the cluster does not survive a reboot anyway.
pub(crate) fn etcd() -> Vec<String> {
    owned(&[
        "--data-dir=/run/etcd",
        "--unsafe-no-fsync",
        "--listen-client-urls=http://127.0.0.1:2379",
        "--advertise-client-urls=http://127.0.0.1:2379",
        "--listen-peer-urls=http://127.0.0.1:2380",
        "--log-level=warn",
        "--logger=zap",
    ])
}

/// The flags of kube-apiserver.
pub(crate) fn apiserver(addresses: Addresses, pki: &Pki) -> Vec<String> {
    vec![
        "--etcd-servers=http://127.0.0.1:2379".into(),
        format!("--advertise-address={}", addresses.control()),
        // Tests count the Events of a whole run, which can take longer than the default of an hour.
        "--event-ttl=24h".to_owned(),
        "--secure-port=6443".into(),
        format!("--service-cluster-ip-range={}", addresses.services()),
        format!("--tls-cert-file={}", pki.file("apiserver.crt")),
        format!("--tls-private-key-file={}", pki.file("apiserver.key")),
        format!("--client-ca-file={}", pki.file("ca.crt")),
        format!("--token-auth-file={}", pki.file("tokens.csv")),
        format!("--kubelet-client-certificate={}", pki.file("kubelet-client.crt")),
        format!("--kubelet-client-key={}", pki.file("kubelet-client.key")),
        // The DNS can't resolve the names of nodes.
        "--kubelet-preferred-address-types=InternalIP".into(),
        "--service-account-issuer=https://kubernetes.default.svc.cluster.local".into(),
        format!("--service-account-key-file={}", pki.file("service-accounts.crt")),
        format!("--service-account-signing-key-file={}", pki.file("service-accounts.key")),
        "--authorization-mode=Node,RBAC".into(),
        "--enable-admission-plugins=NodeRestriction".into(),
        "--allow-privileged=true".into(),
        "--profiling=false".into(),
        format!("--default-not-ready-toleration-seconds={TOLERATION_SECONDS}"),
        format!("--default-unreachable-toleration-seconds={TOLERATION_SECONDS}"),
    ]
}

/// The flags of kube-controller-manager.
pub(crate) fn controller_manager(pki: &Pki) -> Vec<String> {
    vec![
        format!("--kubeconfig={}", pki.kubeconfig("controller-manager")),
        format!("--service-account-private-key-file={}", pki.file("service-accounts.key")),
        format!("--root-ca-file={}", pki.file("ca.crt")),
        "--enable-hostpath-provisioner=true".into(),
        "--leader-elect=false".into(),
        "--secure-port=0".into(),
        "--profiling=false".into(),
        "--node-monitor-period=2s".into(),
        "--node-monitor-grace-period=20s".into(),
    ]
}

/// The arguments with which setpriv starts `program` as [`CONTROLLER_USER`].
///
/// The capability lets it read its kubeconfig, and delete files that belong to root from volumes.
pub(crate) fn as_controller_user(program: &Path) -> Vec<String> {
    vec![
        format!("--reuid={CONTROLLER_USER}"),
        format!("--regid={CONTROLLER_USER}"),
        "--clear-groups".into(),
        "--inh-caps=+dac_override".into(),
        "--ambient-caps=+dac_override".into(),
        "--".into(),
        program.to_string_lossy().into_owned(),
    ]
}

/// The flags of kube-scheduler.
pub(crate) fn scheduler(pki: &Pki) -> Vec<String> {
    vec![
        format!("--kubeconfig={}", pki.kubeconfig("scheduler")),
        // The scheduler can miss that a pod's claim was bound. By default, it looks again after five minutes.
        "--pod-max-in-unschedulable-pods-duration=10s".into(),
        "--leader-elect=false".into(),
        "--secure-port=0".into(),
        "--profiling=false".into(),
    ]
}

/// The flags of kube-proxy on a node.
pub(crate) fn proxy(addresses: Addresses, pki: &Pki, node: u8) -> Vec<String> {
    vec![
        format!("--kubeconfig={}", pki.kubeconfig("proxy")),
        format!("--hostname-override=node{node}"),
        "--proxy-mode=iptables".into(),
        format!("--cluster-cidr={}", addresses.all_pods()),
        "--healthz-bind-address=127.0.0.1:10256".into(),
        "--metrics-bind-address=127.0.0.1:10249".into(),
        // These settings apply to the whole host and may be read-only.
        "--conntrack-max-per-core=0".into(),
        "--conntrack-tcp-timeout-established=0".into(),
        "--conntrack-tcp-timeout-close-wait=0".into(),
        "--oom-score-adj=0".into(),
    ]
}

/// The configuration of CoreDNS.
pub(crate) fn corefile(addresses: Addresses, pki: &Pki) -> String {
    include_str!("../Corefile")
        .replace("{{ADDRESS}}", &addresses.control().to_string())
        .replace("{{KUBECONFIG}}", &pki.kubeconfig("dns"))
}

/// The Kubernetes objects that every cluster needs.
pub(crate) fn manifests(addresses: Addresses) -> String {
    include_str!("../cluster.yaml")
        .replace("{{DNS_ADDRESS}}", &addresses.control().to_string())
        .replace("{{DNS_SERVICE}}", &addresses.dns_service().to_string())
}

/// The paths of a node's files.
#[derive(Debug, Clone)]
pub(crate) struct NodePaths {
    /// The node's directory.
    pub dir: String,
    /// The path of the node's cgroup in each hierarchy.
    pub cgroup: String,
}

/// The configuration of a node's containerd.
pub(crate) fn containerd(paths: &NodePaths) -> String {
    let NodePaths { dir, .. } = paths;
    format!(
        r#"version = 2
root = "{dir}/containerd"
state = "/run/containerd"
disabled_plugins = [
  "io.containerd.snapshotter.v1.aufs",
  "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.devmapper",
  "io.containerd.snapshotter.v1.zfs",
  "io.containerd.internal.v1.opt",
]

[grpc]
  address = "/run/containerd/containerd.sock"

[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{image}"
  # Without CAP_SYS_RESOURCE, runc can't set a score below its own.
  restrict_oom_score_adj = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "{dir}/cni/net.d"
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
      SystemdCgroup = false
"#,
        image = pause_image::NAME
    )
}

/// The network configuration of a node's pods.
pub(crate) fn cni(addresses: Addresses, node: u8, paths: &NodePaths) -> String {
    let text = json!({
        "cniVersion": "0.4.0",
        "name": "pods",
        "plugins": [
            {
                "type": "bridge",
                "bridge": "pods",
                "isGateway": true,
                // Lets a pod connect to itself through its service.
                "hairpinMode": true,
                "ipam": {
                    "type": "host-local",
                    "dataDir": format!("{}/cni/addresses", paths.dir),
                    "ranges": [[{"subnet": addresses.pods(node)}]],
                    "routes": [{"dst": "0.0.0.0/0"}],
                },
            },
            {"type": "portmap", "capabilities": {"portMappings": true}},
        ],
    });
    format!("{text:#}\n")
}

/// The configuration file of a node's kubelet.
pub(crate) fn kubelet(addresses: Addresses, pki: &Pki, paths: &NodePaths) -> String {
    let dir = &paths.dir;
    let text = json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {
            "anonymous": {"enabled": false},
            "webhook": {"enabled": true},
            "x509": {"clientCAFile": pki.file("ca.crt")},
        },
        "authorization": {"mode": "Webhook"},
        "cgroupDriver": "cgroupfs",
        "cgroupRoot": paths.cgroup,
        "failCgroupV1": false,
        "failSwapOn": false,
        "clusterDNS": [addresses.dns_service().to_string()],
        "clusterDomain": "cluster.local",
        "resolvConf": format!("{dir}/resolv.conf"),
        "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
        "podLogsDir": format!("{dir}/pod-logs"),
        "volumePluginDir": format!("{dir}/volume-plugins"),
        // No evictions for low disk space: the nodes share the host's disk, which other programs can fill.
        "evictionHard": {"memory.available": "100Mi", "nodefs.available": "0%", "nodefs.inodesFree": "0%", "imagefs.available": "0%", "imagefs.inodesFree": "0%"},
        "imageGCHighThresholdPercent": 100,
        "imageGCLowThresholdPercent": 99,
        "oomScoreAdj": 0,
        "readOnlyPort": 0,
        "healthzBindAddress": "127.0.0.1",
        // Updates the files of ConfigMap volumes within seconds instead of a minute.
        "syncFrequency": "5s",
        "nodeStatusUpdateFrequency": "5s",
        "serializeImagePulls": false,
        // Restarts the containers that tests kill after a second instead of minutes.
        "featureGates": {"KubeletCrashLoopBackOffMax": true},
        "crashLoopBackOff": {"maxContainerRestartPeriod": "1s"},
    });
    format!("{text:#}\n")
}

/// The flags of a node's kubelet.
pub(crate) fn kubelet_flags(
    addresses: Addresses,
    pki: &Pki,
    node: u8,
    paths: &NodePaths,
) -> Vec<String> {
    vec![
        format!("--config={}/kubelet.json", paths.dir),
        format!("--kubeconfig={}", pki.kubeconfig(&format!("node{node}"))),
        format!("--hostname-override=node{node}"),
        format!("--node-ip={}", addresses.node(node)),
        format!("--root-dir={}/kubelet", paths.dir),
        format!("--cert-dir={}/kubelet-pki", paths.dir),
        format!(
            "--node-labels=topology.kubernetes.io/region=local,topology.kubernetes.io/zone=zone{node}"
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths() -> NodePaths {
        NodePaths { dir: "/state/main/node2".into(), cgroup: "/zabra/main/node2".into() }
    }

    fn addresses() -> Addresses {
        Addresses::new(1).expect("a valid index")
    }

    #[test]
    fn nodes_share_no_directories_or_cgroups() {
        let kubelet: serde_json::Value =
            serde_json::from_str(&kubelet(addresses(), &Pki::new("/pki".into()), &paths()))
                .expect("JSON");
        assert_eq!(kubelet["cgroupRoot"], "/zabra/main/node2");
        for key in ["podLogsDir", "volumePluginDir", "resolvConf"] {
            let path = kubelet[key].as_str().expect("a path");
            assert!(path.starts_with("/state/main/node2/"), "{key} is {path}");
        }
        assert!(containerd(&paths()).contains("root = \"/state/main/node2/containerd\""));
    }

    #[test]
    fn pods_get_addresses_from_the_range_of_their_node() {
        let cni: serde_json::Value =
            serde_json::from_str(&cni(addresses(), 2, &paths())).expect("JSON");
        let ipam = &cni["plugins"][0]["ipam"];
        assert_eq!(ipam["ranges"][0][0]["subnet"], "10.209.2.0/24");
        assert_eq!(ipam["dataDir"], "/state/main/node2/cni/addresses");
    }

    #[test]
    fn rendered_templates_contain_no_placeholders() {
        let pki = Pki::new("/pki".into());
        for text in [corefile(addresses(), &pki), manifests(addresses())] {
            assert!(!text.contains("{{"), "{text}");
        }
        assert!(manifests(addresses()).contains("clusterIP: 198.19.8.10"));
    }
}
