//! Sends commands to the members' archivers.

use super::Writer;
use crate::crd::ZooKeeperCluster;
use crate::members::tls::OperatorTls;
use crate::members::zookeeper::EnsembleError;
use crate::plan::Observed;
use crate::plan::archive::ArchiveCommand;
use crate::reasons::EventReason;
use crate::spec::ClusterMember;
use kube::ResourceExt;

impl Writer {
    /// Sends the commands in order, until one fails.
    pub(crate) async fn command_archivers(
        &self,
        resource: &ZooKeeperCluster,
        observed: &Observed,
        tls: &OperatorTls,
        commands: &[(ClusterMember, ArchiveCommand)],
    ) -> Result<(), EnsembleError> {
        for (ClusterMember { pod, .. }, command) in commands {
            let ip = observed.pods.get(pod).and_then(|pod| pod.ip.as_deref());
            let sent = self.ensemble.command_archiver(ip.unwrap_or_default(), tls, command);
            sent.await.inspect_err(|error| {
                tracing::warn!(namespace = resource.namespace(), name = resource.name_any(), pod, ?command, %error, "a command for the archive failed; retrying");
            })?;
            if *command == ArchiveCommand::Start {
                let note = format!("{pod} writes the archive from now on");
                self.record_normal_event(resource, EventReason::ArchiverChosen, "Archive", note)
                    .await;
            }
        }
        Ok(())
    }
}
