//! `annotate`: sets one of the annotations that give the operator an order.

use super::KUBECTL_TIMEOUT;
use crate::arguments::Printing;
use crate::process::{Exit, Failure, print_line};
use crate::target::{ClusterResource, KubectlOptions};
use clap::Args;
use jiff::Timestamp;
use serde_json::json;
use zabra_api::names::{
    ANNOTATION_ALLOW_VERSION, ANNOTATION_BOOTSTRAP, ANNOTATION_OPERATOR,
    ANNOTATION_PREPARE_AUTHORITY, ANNOTATION_RECOVER, ANNOTATION_ROTATE_AUTHORITIES,
    ANNOTATION_UPDATE,
};
use zabra_api::reasons::WarningReason;
use zk_admin_api::api_group::CLUSTERS;

#[derive(Args)]
pub struct Annotate {
    /// The ZooKeeperCluster, as NAME or zk/NAME. Default: the only one in the namespace.
    cluster: Option<String>,
    #[command(flatten)]
    order: Order,
    #[command(flatten)]
    printing: Printing,
    #[command(flatten)]
    kubectl: KubectlOptions,
}

#[derive(Args)]
#[group(required = true, multiple = false)]
struct Order {
    /// Let the pods be updated to the operator's release, which status.update names.
    #[arg(long)]
    update: bool,
    /// Let this server version follow any running one. An older server may not read the disks.
    #[arg(long, value_name = "VERSION")]
    allow_version_change: Option<String>,
    /// Publish the clients' next CA beside the present one. No client is locked out.
    #[arg(long)]
    prepare_authority: bool,
    /// Switch to that CA. Clients that have not read their files since can't connect with TLS.
    #[arg(long)]
    use_prepared_authority: bool,
    /// After a leak: replace the certificate authorities and all certificates at once.
    #[arg(long)]
    rotate_authorities: bool,
    /// Make the operator of this namespace responsible for the cluster.
    #[arg(long, value_name = "NAMESPACE")]
    operator: Option<String>,
    /// Give up the data of lost disks, to get a quorum again. The condition Degraded has the value.
    #[arg(long, value_name = "CONSENT")]
    recover_quorum: Option<String>,
    /// Let a new ensemble start although older volumes exist. Their data may be lost.
    #[arg(long)]
    bootstrap: bool,
}

impl Order {
    /// The annotation's key and value. Fails if it would have no effect.
    fn annotation(self, cluster: &ClusterResource) -> Result<(&'static str, String), &'static str> {
        Ok(if let Some(version) = self.allow_version_change {
            (ANNOTATION_ALLOW_VERSION, version)
        } else if let Some(namespace) = self.operator {
            (ANNOTATION_OPERATOR, namespace)
        } else if let Some(consent) = self.recover_quorum {
            let request = format!("{ANNOTATION_RECOVER}={consent}");
            let message = cluster.condition("Degraded").map_or("", |degraded| &degraded.message);
            if !message.split(' ').any(|word| word.trim_end_matches('.') == request) {
                return Err("does not ask for this consent");
            }
            (ANNOTATION_RECOVER, consent)
        } else if self.update {
            let update = cluster.status.update.as_ref().ok_or("has no pending update")?;
            (ANNOTATION_UPDATE, update.release.clone())
        } else if self.bootstrap {
            if cluster.status.cluster_id.is_some() {
                return Err("has had a quorum already");
            }
            (ANNOTATION_BOOTSTRAP, "true".to_owned())
        } else if self.prepare_authority {
            (ANNOTATION_PREPARE_AUTHORITY, format!("{:.0}", Timestamp::now()))
        } else if self.use_prepared_authority {
            let warnings = cluster.status.warnings.iter().flatten();
            let mut prepared = warnings
                .filter(|warning| warning.reason == WarningReason::AuthorityPrepared.name());
            let mut words = prepared.next().map_or("", |warning| &warning.message).rsplit(' ');
            let request = format!("{ANNOTATION_ROTATE_AUTHORITIES}=");
            let time = words.find_map(|word| word.strip_prefix(&request));
            (ANNOTATION_ROTATE_AUTHORITIES, time.ok_or("has no prepared CA")?.to_owned())
        } else {
            assert!(self.rotate_authorities, "clap requires one option");
            (ANNOTATION_ROTATE_AUTHORITIES, format!("{:.0}", Timestamp::now()))
        })
    }
}

impl Annotate {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let target = self.kubectl.find(self.cluster.as_deref(), KUBECTL_TIMEOUT).await?;
        let (cluster, status) = (target.cluster(), target.command("status", &[]));
        let (key, value) = self.order.annotation(&cluster.resource).map_err(|problem| {
            Failure::new(Exit::Failed, format!("{} {problem}. See:\n  {status}", cluster.name()))
        })?;

        let annotation = format!("{key}={value}");
        cluster
            .kubectl
            .run(&["annotate", CLUSTERS, cluster.name(), &annotation, "--overwrite"])
            .await?;
        let result = json!({"cluster": target.name(), "annotation": key, "value": value});
        print_line(
            self.printing.output,
            &result,
            &format!("Set {annotation}. To see the effect:\n  {status}"),
        )
    }
}
