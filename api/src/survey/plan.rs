//! Derives the plan of an adoption from the source's objects.

use super::edits::edits;
use super::objects::{PRAVEGA_GROUP, SourceKind, SourceObjects, SourceRef};
use super::settings::{MAX_BUFFER, Server, Settings, Vendor, is_on};
use super::{Adopter, Inheritance, Record, WayBack, kerberos, security};
use crate::common::{SecretKeyRef, list_items};
use crate::compatibility::{
    ClientCertificates, Compatibility, FileOwner, InheritedClientTls, VolumeLayout,
};
use crate::names::{
    DATA_VOLUME, KEEP_ANNOTATIONS, LABEL_ACCEPTS_CLIENTS, LOG_VOLUME, OFFICIAL_LOG_VOLUME,
    PORT_CLIENT, PORT_ELECTION, PORT_METRICS, PORT_QUORUM, PORT_SECURE_CLIENT, SERVER_CONTAINER,
    are_ports_usable, is_log_volume, is_tracking_key, ports,
};
use crate::quantity::requested_size;
use crate::rules::{NUMERIC_KEYS, is_user_name};
use crate::settings::check_setting;
use crate::spec::{AliasService, ClientService, PodOptions, Storage, StorageType, User, Volume};
use k8s_openapi::api::apps::v1::{StatefulSet, StatefulSetSpec};
use k8s_openapi::api::core::v1::{Secret, Service};
use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyPort};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt;
use serde::Deserialize;
use serde_json::json;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use zk_admin_api::member::ProtectionLevel;

const HELM_RELEASE: &str = "meta.helm.sh/release-name";

/// Prefixes of keys for what the members cannot do beside Apache's.
const UNSUPPORTED: [(&str, &str); 11] = [
    ("client.portUnification", "clients with and without TLS on one port"),
    ("ssl.crl", "a check of revoked certificates"),
    ("ssl.ocsp", "a check of revoked certificates"),
    ("ssl.quorum.crl", "a check of revoked certificates"),
    ("ssl.quorum.ocsp", "a check of revoked certificates"),
    ("ssl.clientHostnameVerification", "a check of the clients' host names"),
    ("ssl.authProvider", "a custom class for clients' certificates"),
    ("DigestAuthenticationProvider.digestAlg", "another hash for passwords"),
    ("group.", "groups of voters"),
    ("weight.", "weights of voters"),
    ("peerType", "a role for all members"),
];

/// Labels and annotations that describe Apache's pods only.
const OUTDATED_METADATA: [&str; 5] = [
    "app.kubernetes.io/managed-by",
    "app.kubernetes.io/version",
    "checksum/",
    "helm.sh/",
    "kubectl.kubernetes.io/",
];

/// A directory of the server that is on a claim template.
struct ClaimedDirectory<'a> {
    /// The name of the claim template.
    template: &'a str,
    /// The directory's path on the volume. Empty for the volume's root.
    sub_path: String,
    volume: Volume,
}

/// The plan in the making.
struct Survey<'a> {
    cluster: Adopter<'a>,
    set: &'a StatefulSetSpec,
    server: Server<'a>,
    vendor: Vendor,
    inheritance: Inheritance,
    way_back: WayBack,
    layout: VolumeLayout,
    pod_labels: BTreeMap<String, String>,
    /// The port of the source's metrics for Prometheus, if it has them.
    metrics_port: Option<i32>,
    client_tls: Option<InheritedClientTls>,
    /// Lines of the plan.
    found: Vec<String>,
    obstacles: Vec<String>,
}

/// The record to store once a person approves it, and the obstacles in the source.
pub fn survey(cluster: Adopter<'_>, objects: &SourceObjects) -> (Record, Vec<String>) {
    let name = cluster.name;
    let live = objects.get(&SourceRef(SourceKind::StatefulSet, name.to_owned()));
    let parsed = live.and_then(|live| Some((live, StatefulSet::deserialize(&live.json).ok()?)));
    let Some((live, set)) = parsed else {
        return Record::refused(format!(
            "there is no StatefulSet {name} in the namespace {}: delete this resource. A \
             resource with spec.adopt needs the namespace and the name of the StatefulSet to \
             adopt. To create an ensemble that was adopted earlier, apply the manifest that \
             `kubectl zk adopt --manifest` has printed at the end",
            cluster.namespace
        ));
    };
    let spec = set.spec.clone().unwrap_or_default();
    let server = spec.template.spec.as_ref().and_then(|pod| {
        let container =
            pod.containers.iter().find(|container| container.name == SERVER_CONTAINER)?;
        Some(Server { pod, container, objects })
    });
    let Some((server, vendor)) = server.and_then(|server| Some((server, server.vendor()?))) else {
        return Record::refused(format!(
            "the StatefulSet {name} has no container {SERVER_CONTAINER} as Bitnami's chart, pravega's \
             operator or Pinot's chart lays it out, so the operator cannot find its data and \
             settings: move the data by a backup"
        ));
    };

    let mut survey = Survey::new(cluster, &spec, server, vendor);
    let mut settings = server.settings(vendor, &cluster.pods());
    survey.check_stateful_set(&set);
    survey.check_members(&mut settings);
    survey.inherit_volumes(&mut settings);
    survey.inherit_client_tls(&mut settings);
    survey.inherit_kerberos(&mut settings);
    survey.inherit_member_security(&mut settings);
    survey.inherit_metrics(&mut settings);
    survey.check_ports();
    survey.inherit_pod();
    survey.inherit_services();
    survey.inherit_users(&settings.users);
    survey.check_logins(&mut settings);
    survey.inherit_settings(settings);

    let (monitoring, metrics_port) = (survey.monitoring(), survey.metrics_port);
    let Survey {
        mut inheritance,
        mut way_back,
        layout,
        pod_labels,
        client_tls,
        found,
        obstacles,
        ..
    } = survey;
    let user = layout.owner.map_or(0, |owner| owner.user);
    inheritance.defaults.compatibility = Some(Compatibility {
        volumes: Some(layout),
        pod_labels: Some(pod_labels),
        metrics_port: metrics_port.filter(|port| *port != PORT_METRICS),
        access_lists: None,
        client_tls,
    });
    // A Secret of the source must keep its content, even if the cluster needs its name.
    let shared =
        objects.keys().filter(|object| ![SourceKind::Pod, SourceKind::Secret].contains(&object.0));
    inheritance.objects = shared.map(SourceRef::to_string).collect();

    // The id changes with the StatefulSet's spec and with what the cluster keeps.
    let facts = json!([set.uid(), live.json["spec"], inheritance, way_back]).to_string();
    let hash: String =
        Sha256::digest(facts)[..4].iter().map(|byte| format!("{byte:02x}")).collect();
    way_back.plan_id = format!("p-{hash}");

    let (active, passive) = managers(&set, objects);
    let plan = [
        section(&format!("StatefulSet {name}, laid out as by {vendor}"), &found),
        section("What else manages it", &[&active[..], &passive].concat()),
        section("Monitoring", &monitoring),
        changes(&inheritance, &way_back, user, objects),
    ];
    let record = Record {
        inheritance: Inheritance { way_back: Some(way_back), ..inheritance },
        plan: plan.concat(),
        stateful_set: live.json.clone(),
        managers: active,
        edits: edits(name, objects, server.container),
    };
    (record, obstacles)
}

/// A part of the plan's text. Empty without lines.
pub fn section(title: &str, lines: &[String]) -> String {
    let items: String = lines.iter().map(|line| format!("  - {line}\n")).collect();
    if lines.is_empty() { items } else { format!("{title}:\n{items}") }
}

impl<'a> Survey<'a> {
    fn new(
        cluster: Adopter<'a>,
        set: &'a StatefulSetSpec,
        server: Server<'a>,
        vendor: Vendor,
    ) -> Self {
        Self {
            cluster,
            set,
            server,
            vendor,
            inheritance: Inheritance::default(),
            way_back: WayBack::default(),
            layout: VolumeLayout::default(),
            pod_labels: BTreeMap::new(),
            metrics_port: None,
            client_tls: None,
            found: Vec::new(),
            obstacles: Vec::new(),
        }
    }

    /// Records the obstacle unless the requirement holds.
    fn require(&mut self, holds: bool, obstacle: impl Into<String>) {
        if !holds {
            self.obstacles.push(obstacle.into());
        }
    }

    /// Adds a line with these items to the plan, if there are any.
    fn list(&mut self, title: &str, items: impl IntoIterator<Item = String>) {
        let items: Vec<String> = items.into_iter().collect();
        if !items.is_empty() {
            self.found.push(format!("{title}: {}", items.join("; ")));
        }
    }

    /// Records an obstacle for each property of the StatefulSet that the operator cannot take over.
    fn check_stateful_set(&mut self, set: &StatefulSet) {
        let service = format!("{}-headless", self.cluster.name);
        self.require(
            self.set.service_name.as_ref() == Some(&service),
            format!(
                "the StatefulSet's serviceName is not {service}, so the members' host names \
                 would change"
            ),
        );
        self.require(
            self.set.ordinals.iter().all(|ordinals| ordinals.start.unwrap_or(0) == 0)
                && self.set.selector.match_expressions.is_none()
                && self.server.pod.host_network != Some(true),
            "the StatefulSet has ordinals.start, matchExpressions or hostNetwork, which the \
             operator cannot take over",
        );
        self.require(set.metadata.deletion_timestamp.is_none(), "the StatefulSet is being deleted");
        for owner in set.owner_references() {
            let (kind, name) = (&owner.kind, &owner.name);
            self.require(
                owner.api_version.starts_with(PRAVEGA_GROUP),
                format!(
                    "the StatefulSet belongs to {kind} {name}: stop that controller, and remove \
                     the owner reference"
                ),
            );
        }
    }

    /// Inherits the number of replicas. Records obstacles unless the operator's client port and server
    /// list would be the source's. Removes the keys that it has read from `settings`.
    fn check_members(&mut self, settings: &mut Settings) {
        let (cluster, replicas) = (self.cluster, self.set.replicas.unwrap_or(1));
        self.inheritance.defaults.replicas = replicas;
        self.require(replicas > 0, "the StatefulSet has no replicas: start the ensemble");
        let port = settings.values.remove("clientPort").unwrap_or_else(|| PORT_CLIENT.to_string());
        self.require(
            port == PORT_CLIENT.to_string(),
            format!(
                "the ensemble's clients use the port {port}, but the operator's members listen \
                 on {PORT_CLIENT}"
            ),
        );
        let listed: BTreeMap<String, String> =
            settings.values.extract_if(.., |key, _| key.starts_with("server.")).collect();
        let is_standalone = replicas == 1 && listed.is_empty();
        // `conflicts` reports another number of members.
        if is_standalone || replicas != cluster.spec.replicas {
            return;
        }

        let mut members = (cluster.spec.first_server_id.unwrap_or(1)..).zip(cluster.pods());
        let differing = members.find_map(|(id, pod)| {
            let Adopter { name, namespace, cluster_domain, .. } = cluster;
            let host =
                format!("{pod}.{name}-headless.{namespace}.svc.{}", cluster_domain.unwrap_or(""));
            let (key, ports) = (format!("server.{id}"), format!(":{PORT_QUORUM}:{PORT_ELECTION}"));
            let is_same = listed.get(&key).and_then(|line| line.split_once(&ports)).is_some_and(
                |(listed_host, rest)| {
                    // The pods' search domains complete a shorter name.
                    let is_host = format!("{host}.").starts_with(&format!("{listed_host}."))
                        || (cluster_domain.is_none() && listed_host.starts_with(&host));
                    is_host && !rest.contains("observer")
                },
            );
            (!is_same).then(|| format!("{key}={host}{ports}"))
        });
        if let Some(line) = differing {
            self.obstacles.push(format!(
                "the ensemble's server list lacks the voter {line}. For other ids, create the \
                 resource with spec.firstServerId. For another domain, set the operator's \
                 clusterDomain"
            ));
        }
        self.require(
            listed.len() <= cluster.pods().len(),
            "the ensemble's server list has members outside of the StatefulSet: remove them \
             first",
        );
    }

    /// Derives the cluster's storage from the volumes with `dataDir` and `dataLogDir`, and removes
    /// these keys from `settings`. Records obstacles for volumes that the members cannot keep.
    fn inherit_volumes(&mut self, settings: &mut Settings) {
        let (server, set) = (self.server, self.set);
        let data_dir = settings.values.remove("dataDir").unwrap_or_default();
        let log_dir = settings.values.remove("dataLogDir");
        let log_dir = log_dir.filter(|log_dir| !log_dir.is_empty() && *log_dir != data_dir);
        let is_in_pod = server.mount_of(&data_dir).is_none_or(|(mount, _)| {
            let mut volumes = server.pod.volumes.iter().flatten();
            volumes.any(|volume| volume.name == mount.name && volume.empty_dir.is_some())
        });

        let mut storage = Storage::default();
        if let Some(data) = self.claimed_directory(&data_dir)
            && data.template == DATA_VOLUME
        {
            storage.data = Some(data.volume);
            self.layout.data_sub_path = Some(data.sub_path).filter(|path| !path.is_empty());
            if let Some(log_dir) = &log_dir {
                storage.log = self.inherit_log_volume(log_dir);
            }
        } else if let Some(claim) = self.existing_claim(&data_dir) {
            self.obstacles.push(self.needs_claim_template(DATA_VOLUME, claim));
        } else if is_in_pod {
            storage.type_ = Some(StorageType::Ephemeral);
            self.found.push("no volumes: each new pod copies the leader's data".to_owned());
            self.require(
                set.replicas >= Some(3),
                "the ensemble has no volumes and fewer than three members, so replacing a pod \
                 would lose the data or the quorum: scale it to three members first",
            );
        } else {
            self.obstacles
                .push(format!("dataDir {data_dir} is not on a volume claim template named data"));
        }
        self.inheritance.defaults.storage = Some(storage);

        let templates = set.volume_claim_templates.iter().flatten();
        self.require(
            templates.clone().count() <= 1 + usize::from(log_dir.is_some()),
            "the StatefulSet has volume claim templates besides those for data and log",
        );
        let described = templates.map(|template| {
            let size = requested_size(template).unwrap_or_default();
            format!("{} of {size}", template.name_any())
        });
        self.list("volumes", described);
    }

    /// The volume for a separate `dataLogDir`. Records an obstacle if the members cannot keep it.
    fn inherit_log_volume(&mut self, log_dir: &str) -> Option<Volume> {
        if let Some(log) = self.claimed_directory(log_dir)
            && is_log_volume(log.template)
            && log.sub_path.is_empty()
        {
            self.layout.log_claim_prefix =
                (log.template == OFFICIAL_LOG_VOLUME).then(|| log.template.to_owned());
            return Some(log.volume);
        }

        let obstacle = match self.existing_claim(log_dir) {
            Some(claim) => self.needs_claim_template(LOG_VOLUME, claim),
            None => "dataLogDir is not the top directory of a volume claim template named \
                     data-log or datalog, so a new pod would lack the newest writes"
                .to_owned(),
        };
        self.obstacles.push(obstacle);
        None
    }

    /// The claim template with a directory. None if there is none, or the mount has a `subPathExpr`.
    fn claimed_directory(&self, directory: &str) -> Option<ClaimedDirectory<'a>> {
        let (mount, sub_path) = self.server.mount_of(directory)?;
        if mount.sub_path_expr.is_some() {
            return None;
        }

        let mut templates = self.set.volume_claim_templates.iter().flatten();
        let template = templates.find(|template| template.name_any() == mount.name)?;
        let volume = Volume {
            size: Some(Quantity(requested_size(template)?.to_owned())),
            storage_class_name: template.spec.as_ref()?.storage_class_name.clone(),
        };
        Some(ClaimedDirectory { template: mount.name.as_str(), sub_path, volume })
    }

    /// The PVC with a directory, if the pod names it. Bitnami's `persistence.existingClaim` has that effect.
    fn existing_claim(&self, directory: &str) -> Option<&str> {
        let (mount, _) = self.server.mount_of(directory)?;
        let volume =
            self.server.pod.volumes.iter().flatten().find(|volume| volume.name == mount.name)?;
        Some(&volume.persistent_volume_claim.as_ref()?.claim_name)
    }

    /// The obstacle for a pod that mounts `claim` by name, in place of a claim template named `volume`.
    fn needs_claim_template(&self, volume: &str, claim: &str) -> String {
        format!(
            "the StatefulSet mounts the PVC {claim} by name (existingClaim), but each of the \
             operator's members has a PVC of its own: give the volume to a PVC {volume}-{}-0, as \
             the section \"An existing claim\" of the book's page about adoptions shows",
            self.cluster.name
        )
    }

    /// Inherits the source's TLS for clients. Clients keep their port, the certificate that they trust,
    /// and their own certificates.
    fn inherit_client_tls(&mut self, settings: &mut Settings) {
        let found = security::client_tls(self.server, settings);
        self.client_tls = self.unless_obstacle(found);
        let Some(tls) = &self.client_tls else {
            return;
        };

        let port = self.secure_client_port();
        self.found.extend(tls.key_store.iter().map(|store| {
            let secret = &store.secret_ref.name;
            format!(
                "TLS for clients stays on port {port}, with the certificate in the Secret \
                 {secret}. You still have to renew that certificate"
            )
        }));
        self.found.extend(tls.trust_store.iter().map(|store| {
            let verb = if tls.client_certificates == Some(ClientCertificates::Required) {
                "must"
            } else {
                "may"
            };
            let secret = &store.secret_ref.name;
            format!(
                "clients with TLS {verb} log in by a certificate that the Secret {secret} trusts"
            )
        }));
    }

    /// Inherits the source's TLS and logins between members, unless it has only one member. The members
    /// need the source's certificate and passwords to connect to Apache's.
    fn inherit_member_security(&mut self, settings: &mut Settings) {
        let tls = security::member_tls(self.server, settings);
        let logins = security::member_logins(self.server, settings);
        if self.inheritance.is_alone() {
            return;
        }

        self.way_back.member_tls = self.unless_obstacle(tls);
        self.found.extend(self.way_back.member_tls.iter().map(|tls| {
            let secret = &tls.key_store.secret_ref.name;
            format!(
                "TLS between members stays. Until Finish, the members use the certificate in the \
                 Secret {secret}, whose CA also controls access to the AdminServer"
            )
        }));
        self.inheritance.member_logins = self.unless_obstacle(logins);
        self.found.extend(self.inheritance.member_logins.iter().map(|logins| {
            let (user, secret) = (&logins.own_user, &logins.own_password.name);
            format!("members log in to each other until Finish, as {user} with the password in the Secret {secret}")
        }));
    }

    /// Inherits the keytab, and the rules that give clients their names in ACLs.
    fn inherit_kerberos(&mut self, settings: &mut Settings) {
        let found = kerberos::find(self.server, settings, &self.cluster.pods());
        // The members lack the files and the KDC that these name.
        settings.values.retain(|key, _| !key.starts_with("java.security.krb5."));
        let Some(kerberos) = self.unless_obstacle(found) else {
            return;
        };
        self.found.push(format!(
            "clients log in by Kerberos under their present names, with the default realm {}. The members \
             accept tickets for every principal of the keytab in the Secret {}",
            kerberos.realm, kerberos.keytab_ref.name
        ));
        self.inheritance.defaults.auth.get_or_insert_default().kerberos = Some(kerberos);
    }

    /// Returns what was found, or records the error as an obstacle.
    fn unless_obstacle<T>(&mut self, found: Result<Option<T>, String>) -> Option<T> {
        found.unwrap_or_else(|obstacle| {
            self.obstacles.push(obstacle);
            None
        })
    }

    fn secure_client_port(&self) -> i32 {
        self.client_tls.as_ref().and_then(|tls| tls.port).unwrap_or(PORT_SECURE_CLIENT)
    }

    fn check_ports(&mut self) {
        let (secure, metrics) =
            (self.secure_client_port(), self.metrics_port.unwrap_or(PORT_METRICS));
        self.require(
            are_ports_usable(secure, metrics),
            format!(
                "the members can't have TLS on the port {secure} and metrics on the port {metrics}: choose \
                 ports above 1023 that they use for nothing else"
            ),
        );
    }

    /// Inherits the pods' user, labels, annotations, resources and placement. Lists in the plan what is
    /// dropped.
    fn inherit_pod(&mut self) {
        let (pod, container) = (self.server.pod.clone(), self.server.container.clone());
        let own = container.security_context.unwrap_or_default();
        let shared = pod.security_context.unwrap_or_default();
        // Only Bitnami's image has a `USER`. The others start as root, and have a user 1000.
        let is_bitnami = self.vendor == Vendor::Bitnami;
        let user = own.run_as_user.or(shared.run_as_user).or(is_bitnami.then_some(1001));
        let user = user.filter(|user| *user != 0);
        self.way_back.runs_as_root = user.is_none() && !self.cluster.assigns_user_ids;
        let user = user.unwrap_or(if is_bitnami { 1001 } else { 1000 });
        let group = own.run_as_group.or(shared.run_as_group);
        let group = group.unwrap_or(if is_bitnami { 0 } else { user });
        self.layout.owner =
            Some(FileOwner { user, group, fs_group: shared.fs_group.unwrap_or(user) });

        let metadata = self.set.template.metadata.clone().unwrap_or_default();
        let current = |all: Option<BTreeMap<String, String>>| {
            let mut all = all.unwrap_or_default();
            all.retain(|key, _| !OUTDATED_METADATA.iter().any(|prefix| key.starts_with(prefix)));
            all
        };
        self.way_back.selector = self.set.selector.match_labels.clone().unwrap_or_default();
        self.pod_labels = current(metadata.labels);
        self.pod_labels.extend(self.way_back.selector.clone());
        let mut annotations = current(metadata.annotations);
        let scraped = annotations.get("prometheus.io/port");
        let served = self.metrics_port.unwrap_or(PORT_METRICS);
        if scraped.is_some_and(|port| *port != served.to_string()) {
            let dropped = annotations.extract_if(.., |key, _| key.starts_with("prometheus.io/"));
            self.list("annotations that are dropped", dropped.map(|(key, _)| key));
        }

        let defaults = &mut self.inheritance.defaults;
        defaults.image_pull_secrets = pod.image_pull_secrets;
        defaults.pod = Some(PodOptions {
            resources: container.resources,
            affinity: pod.affinity,
            topology_spread_constraints: pod.topology_spread_constraints,
            tolerations: pod.tolerations,
            node_selector: pod.node_selector,
            annotations: Some(annotations),
            // An account with the cluster's name becomes its own.
            service_account_name: pod.service_account_name.filter(|name| name != self.cluster.name),
            priority_class_name: pod.priority_class_name,
            ..PodOptions::default()
        });
        let others = pod.containers.into_iter().chain(pod.init_containers.into_iter().flatten());
        self.list(
            "containers that are dropped, unless spec.pod.overrides has them",
            others.map(|container| container.name).filter(|name| name != SERVER_CONTAINER),
        );
    }

    /// Inherits what the source's Services need. The pods keep the labels of all selectors. The
    /// Services for clients also become fields of the spec.
    fn inherit_services(&mut self) {
        let services =
            self.server.objects.iter().filter(|(object, _)| object.0 == SourceKind::Service);
        for service in services.filter_map(|(_, live)| Service::deserialize(&live.json).ok()) {
            let spec = service.spec.clone().unwrap_or_default();
            self.pod_labels.extend(spec.selector.unwrap_or_default());
            self.pod_labels.remove(LABEL_ACCEPTS_CLIENTS);

            let (name, port) = (service.name_any(), self.service_port_for(&service, PORT_CLIENT));
            // The operator's Services have TLS on the same port as the pods.
            let secure = self.secure_client_port();
            let keeps_tls_port =
                self.service_port_for(&service, secure).is_none_or(|port| port == secure);
            let inherited = &mut self.inheritance.defaults.services;
            if name == format!("{}-client", self.cluster.name) {
                inherited.get_or_insert_default().client = Some(options_of(service));
                self.require(
                    keeps_tls_port,
                    format!(
                        "the Service {name} has TLS on another port than the pods, which use \
                         {secure}: make the two ports equal"
                    ),
                );
            } else if name == self.cluster.name
                && port.is_some()
                && keeps_tls_port
                && spec.cluster_ip.as_deref() != Some("None")
            {
                inherited.get_or_insert_default().alias =
                    Some(AliasService { options: options_of(service), port });
            }
        }
    }

    /// The port of a Service that leads to this port of the pods.
    fn service_port_for(&self, service: &Service, of_pods: i32) -> Option<i32> {
        let mut named = self.server.container.ports.iter().flatten();
        let name =
            named.find(|port| port.container_port == of_pods).and_then(|port| port.name.as_ref());
        let mut ports = service.spec.as_ref()?.ports.iter().flatten();
        let found = ports.find(|port| match &port.target_port {
            None => port.port == of_pods,
            Some(IntOrString::Int(target)) => *target == of_pods,
            Some(IntOrString::String(target)) => Some(target) == name,
        });
        Some(found?.port)
    }

    /// Inherits the port for metrics, if the source has a metrics provider. The members keep the
    /// source's port, so that its monitors and NetworkPolicies stay valid.
    fn inherit_metrics(&mut self, settings: &mut Settings) {
        let provider = settings.values.remove("metricsProvider.className");
        let port = settings.values.remove("metricsProvider.httpPort");
        if !provider.is_some_and(|provider| is_on(&provider)) {
            return;
        }
        let port = port.unwrap_or_else(|| PORT_METRICS.to_string());
        self.metrics_port = port.parse().ok();
        self.require(
            self.metrics_port.is_some(),
            format!("the port for metrics, {port}, is not a number"),
        );
    }

    /// What becomes of the ports that monitors use.
    fn monitoring(&self) -> Vec<String> {
        let port = self.metrics_port.unwrap_or(PORT_METRICS);
        let mut lines = vec![match self.metrics_port {
            Some(_) => {
                format!("the metrics stay on port {port}, with their names. Those of the JVM end")
            }
            None => format!("the members have metrics on port {port}"),
        }];

        let policies =
            self.server.objects.iter().filter(|(object, _)| object.0 == SourceKind::NetworkPolicy);
        let policies: Vec<_> =
            policies.filter_map(|(_, live)| NetworkPolicy::deserialize(&live.json).ok()).collect();
        if policies.iter().any(|policy| admits(policy, port)) {
            lines.push(format!("the NetworkPolicies stay, and have a rule for port {port}"));
        } else if !policies.is_empty() {
            lines.push(format!("the NetworkPolicies stay, and close port {port}. To open it, set spec.networkPolicy.metrics"));
        }

        let declared =
            self.server.pod.containers.iter().flat_map(|container| &container.ports).flatten();
        let open = ports(self.secure_client_port(), port);
        let closed = declared.filter(|old| open.iter().all(|(_, new)| *new != old.container_port));
        lines.extend(closed.map(|old| {
            let name = old.name.as_deref().unwrap_or("unnamed");
            format!("nothing listens on port {} ({name}) any more", old.container_port)
        }));
        lines.push("the AdminServer is on port 8080. There is no JMX".to_owned());
        lines
    }

    /// Inherits the users `names`, with their passwords from the list in the source's Secret. Without
    /// such a list, each user that the spec gives no password is an obstacle.
    fn inherit_users(&mut self, names: &[String]) {
        if names.is_empty() {
            return;
        }
        let is_unfit = |(position, name): &(usize, &String)| {
            !is_user_name(name) || names[..*position].contains(name)
        };
        if let Some((_, name)) = names.iter().enumerate().find(is_unfit) {
            return self.obstacles.push(format!(
                "the ensemble has the user {name} twice, or spec.auth.users does not allow that \
                 name: rename the user"
            ));
        }

        let has_all = |entry: &SecretKeyRef| {
            read_entry(self.server.objects, entry)
                .is_some_and(|list| list_items(&list).count() == names.len())
        };
        let Some(entry) = self.server.entry_of_variable("ZOO_SERVER_PASSWORDS").filter(has_all)
        else {
            let written = self.cluster.spec.auth.iter().flat_map(|auth| &auth.users).flatten();
            for name in names {
                self.require(
                    written.clone().any(|user| user.name == *name && user.password_secret_ref.is_some()),
                    format!(
                        "no Secret of the pod has one password for each user: add the user {name} to \
                         spec.auth.users, with a passwordSecretRef"
                    ),
                );
            }
            return self.list("users", names.to_vec());
        };

        self.list(
            &format!("users, with their passwords from the Secret {}", entry.name),
            names.to_vec(),
        );
        let user = |(index, name): (i32, &String)| User {
            name: name.clone(),
            password_secret_ref: Some(entry.clone()),
            password_index: Some(index),
        };
        let auth = self.inheritance.defaults.auth.get_or_insert_default();
        auth.users = Some((0..).zip(names).map(user).collect());
    }

    /// Inherits whether clients have to log in. Records obstacles if the spec lacks the source's
    /// superuser or its requirement to log in, or if the source requires other logins than SASL.
    fn check_logins(&mut self, settings: &mut Settings) {
        let auth = self.cluster.spec.auth.clone().unwrap_or_default();
        let superuser = auth.superuser.and_then(|superuser| superuser.password_secret_ref);
        let schemes = settings.values.remove("enforce.auth.schemes").unwrap_or_default();
        let mut has = |key: &str| settings.values.remove(key).is_some_and(|value| is_on(&value));
        self.require(
            !has("DigestAuthenticationProvider.superDigest") || superuser.is_some(),
            "the ensemble has a superuser: name a Secret with that user's password in \
             spec.auth.superuser",
        );
        let (requires_sasl, enforces_schemes) =
            (has("sessionRequireClientSASLAuth"), has("enforce.auth.enabled"));
        // Source: `AuthenticationHelper.java`, in which the first key takes precedence.
        self.require(
            requires_sasl || !enforces_schemes || schemes == "sasl",
            format!(
                "the ensemble admits only clients with a login of {schemes} \
                 (enforce.auth.schemes), but the operator's members can require only SASL: turn \
                 enforce.auth.enabled off first"
            ),
        );

        let requires_login = requires_sasl || enforces_schemes;
        match &mut self.inheritance.defaults.auth {
            Some(inherited) => inherited.require_authentication = requires_login.then_some(true),
            None => self.require(
                !requires_login || auth.require_authentication == Some(true),
                "the ensemble's clients have to log in: set spec.auth.requireAuthentication, and \
                 list their users",
            ),
        }
        if requires_login {
            self.found.push("clients have to log in".to_owned());
        }
    }

    /// Handles the settings that no earlier step has removed, so it must run last. Each becomes an
    /// obstacle, becomes part of the way back or of `spec.config`, or is dropped.
    fn inherit_settings(&mut self, Settings { mut values, mut unreadable, .. }: Settings) {
        unreadable.dedup();
        for place in unreadable {
            self.obstacles.push(format!(
                "the operator cannot take over the settings in {place}: move them to zoo.cfg, or to \
                 a plain value of JVMFLAGS"
            ));
        }
        for (prefix, feature) in UNSUPPORTED {
            let mut found = values.extract_if(.., |key, _| key.starts_with(prefix));
            if let Some((key, _)) = found.find(|(_, value)| is_on(value)) {
                self.obstacles.push(format!(
                    "the ensemble has {feature} ({key}), which the operator cannot take over: \
                     turn that off first, or move the data by a backup"
                ));
            }
        }

        // Source: `ZooKeeperServer.java`, which compares with exactly this word.
        self.way_back.skips_acl = values.remove("skipACL").is_some_and(|value| value == "yes");
        self.way_back.reconfig_enabled =
            values.remove("reconfigEnabled").is_some_and(|value| is_on(&value));
        // Source of the default: `BinaryInputArchive.java`.
        self.way_back.max_buffer =
            values.get(MAX_BUFFER).map_or("1048575", String::as_str).to_owned();

        let (kept, dropped): (Vec<_>, Vec<_>) =
            values.into_iter().partition(|(key, value)| accepts_setting(key, value));
        let lines = kept.iter().map(|(key, value)| format!("{key}={value}"));
        self.list("settings that stay, unless spec.config has them", lines);
        // Their values may be passwords.
        self.list("settings that the operator replaces", dropped.into_iter().map(|(key, _)| key));
        let config = kept.into_iter().map(|(key, value)| (key, value.into()));
        self.inheritance.defaults.config = Some(config.collect());
    }
}

/// The text in an entry of one of the source's Secrets.
pub fn read_entry(objects: &SourceObjects, entry: &SecretKeyRef) -> Option<String> {
    let live = objects.get(&SourceRef(SourceKind::Secret, entry.name.clone()))?;
    let value = Secret::deserialize(&live.json).ok()?.data?.remove(entry.key.as_ref()?)?;
    zk_protocol::text::decode_strictly(&value.0).map(Into::into)
}

/// Whether a policy lets anybody connect to the port of the metrics.
fn admits(policy: &NetworkPolicy, port: i32) -> bool {
    let includes = |listed: &NetworkPolicyPort| match &listed.port {
        None => true,
        Some(IntOrString::Int(first)) => {
            (*first..=listed.end_port.unwrap_or(*first)).contains(&port)
        }
        Some(IntOrString::String(name)) => name == "metrics",
    };
    let mut rules = policy.spec.iter().flat_map(|spec| &spec.ingress).flatten();
    rules.any(|rule| rule.ports.as_ref().is_none_or(|listed| listed.iter().any(includes)))
}

/// Whether `spec.config` may have this setting.
pub fn accepts_setting(key: &str, value: &str) -> bool {
    // The API server checks this for a person's spec.
    let is_number = value.parse::<i64>().is_ok()
        || value.strip_prefix("0x").is_some_and(|digits| u64::from_str_radix(digits, 16).is_ok());
    (is_number || !NUMERIC_KEYS.contains(&key))
        && !key.to_ascii_lowercase().ends_with("password")
        && check_setting(key, &value.into()).is_ok()
}

/// The options that the cluster keeps of a Service. They include its annotations and source ranges,
/// so that an internal load balancer is not created again as a public one.
fn options_of(service: Service) -> ClientService {
    let spec = service.spec.unwrap_or_default();
    let mut annotations = service.metadata.annotations.unwrap_or_default();
    annotations.retain(|key, _| {
        !is_tracking_key(key) && KEEP_ANNOTATIONS.iter().all(|(keep, _)| keep != key)
    });
    ClientService {
        type_: serde_json::from_value(json!(spec.type_)).unwrap_or_default(),
        ip_family_policy: serde_json::from_value(json!(spec.ip_family_policy)).unwrap_or_default(),
        load_balancer_source_ranges: spec.load_balancer_source_ranges,
        annotations: (!annotations.is_empty()).then_some(annotations),
    }
}

/// How to stop the source's managers: those that write by themselves, and those that a person runs.
fn managers(set: &StatefulSet, objects: &SourceObjects) -> (Vec<String>, Vec<String>) {
    let mut active = Vec::new();
    if objects.keys().any(|object| object.0 == SourceKind::ZookeeperCluster) {
        active.push(
            "pravega's operator: scale its Deployment to 0 replicas. Do not uninstall its chart, \
             which deletes its resources and their volumes"
                .to_owned(),
        );
    }
    for (group, kind) in [("helm", "helmrelease"), ("kustomize", "kustomization")] {
        let label = |key| set.labels().get(&format!("{group}.toolkit.fluxcd.io/{key}"));
        active.extend(label("name").zip(label("namespace")).map(|(name, namespace)| {
            format!("Flux: run `flux suspend {kind} {name} --namespace {namespace}`")
        }));
    }
    let tracked = set.annotations().get("argocd.argoproj.io/tracking-id");
    let tracked = tracked.or(set.labels().get("argocd.argoproj.io/instance"));
    active.extend(tracked.and_then(|id| id.split(':').next()).map(|application| {
        format!("Argo CD: run `argocd app set {application} --sync-policy none`, and do not prune")
    }));
    let helm = set.annotations().get(HELM_RELEASE).map(|release| {
        format!(
            "Helm's release {release}: do not upgrade it during the adoption, and never uninstall it \
             while it contains ZooKeeper: that deletes the Services and the pods"
        )
    });
    // Before version 3, Argo CD marks its objects only with a label that charts set, too.
    let is_from_chart =
        set.labels().get("app.kubernetes.io/managed-by").is_some_and(|manager| manager == "Helm");
    if is_from_chart && helm.is_none() && active.is_empty() {
        active.push("the tool that applies the chart, such as Argo CD: suspend it".to_owned());
    }
    (active, helm.into_iter().collect())
}

/// The plan's sections on the steps of the adoption, and on Revert and Finish. `user` is the id of the
/// user that the server will run as.
fn changes(
    inheritance: &Inheritance,
    way_back: &WayBack,
    user: i64,
    objects: &SourceObjects,
) -> String {
    let names = |kind| {
        let all = objects.keys().filter(|object| object.0 == kind).map(|object| object.1.as_str());
        all.collect::<Vec<_>>().join(", ")
    };
    let services = names(SourceKind::Service);
    let is_alone = inheritance.is_alone();
    let steps = [
        (
            !names(SourceKind::ZookeeperCluster).is_empty(),
            "pravega's resource loses its finalizer and its objects, so that deleting it keeps the volumes",
        ),
        (true, "the operator labels pods and claims, and replaces the StatefulSet around its pods"),
        (
            !is_alone,
            "each pod is replaced under its own name, the leader last. Its clients reconnect",
        ),
        (
            is_alone,
            "the only pod is replaced under its own name. That is one outage, until the new pod \
             is ready. For new connections, the outage begins 10 s earlier",
        ),
        (inheritance.defaults.replicas == 2, "with two members, each replacement is an outage"),
        (true, &format!("these Services keep their addresses: {services}")),
        (
            true,
            "meanwhile, the Services with a cluster IP select by one more label, so that a pod \
             gets no new clients before it stops",
        ),
        (true, &format!("the server runs as user {user}, with the same resources and placement")),
        (way_back.runs_as_root, "an init container runs as root, and gives the files to that user"),
    ];
    let finish_restarts = way_back.runs_as_root || way_back.skips_acl;
    let ends = [
        (true, "Revert: the source's StatefulSet and pods return, with all writes until then"),
        (
            true,
            "Finish: this resource then owns the headless Service, the Service for clients, and the source's \
             other objects whose names it needs. There is no way back",
        ),
        (!is_alone, &finish_of_several(inheritance, way_back)),
        (is_alone && !finish_restarts, "Finish does not restart the member"),
        (
            is_alone && finish_restarts,
            "Finish restarts the member once more, which is a second outage",
        ),
        (way_back.skips_acl, "skipACL=yes stays until Finish. Then spec.adopt.accessLists applies"),
    ];
    let lines = |all: &[(bool, &str)]| -> Vec<String> {
        all.iter().filter(|(applies, _)| *applies).map(|(_, line)| (*line).to_owned()).collect()
    };
    section("After your approval", &lines(&steps))
        + &section("Then the adoption holds until you choose a goal", &lines(&ends))
}

/// What Finish does to an ensemble of several members.
fn finish_of_several(inheritance: &Inheritance, way_back: &WayBack) -> String {
    let tls = way_back.member_tls.as_ref().map(|tls| tls.level);
    let changes = match tls {
        None => "Finish turns on reconfiguration and TLS between members",
        Some(_) => {
            "Finish turns on reconfiguration, and gives the members the operator's certificates for each other"
        }
    };
    let lacks_tls = tls != Some(ProtectionLevel::Required);
    match (inheritance.member_logins.is_some(), lacks_tls) {
        (false, false) => format!("{changes}, with up to one rolling restart"),
        (false, true) => format!("{changes}, with up to three rolling restarts"),
        (true, false) => format!(
            "{changes}. Certificates then replace their logins. That takes three rolling restarts"
        ),
        (true, true) => format!(
            "{changes}. Certificates then replace their logins. That takes up to six rolling restarts"
        ),
    }
}
