//! The state of an ensemble, as Kubernetes and the members report it.

use crate::kube::{Kube, condition, is_true};
use crate::network::get_admin_page;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use serde_json::Value;
use std::time::Duration;

/// The ZooKeeperCluster of the small example.
pub(crate) const NAME: &str = "demo";
/// How long an ensemble may take to become Ready, even on a busy machine.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_secs(180);

/// A member's pod and its volume.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct MemberPod {
    pub(crate) pod: String,
    pub(crate) uid: String,
    pub(crate) address: String,
    pub(crate) node: String,
    /// The server id that the member reports.
    pub(crate) id: u64,
    /// The UID of the data volume's claim, and the volume's name.
    pub(crate) volume: (String, String),
    /// How often the kubelet restarted the server's container.
    pub(crate) container_restarts: u64,
}

/// A Ready ensemble.
#[derive(Clone, Debug)]
pub(crate) struct Ensemble {
    /// The voters, then the observers, each in order of their ordinals.
    pub(crate) members: Vec<MemberPod>,
    /// The leader's pod, from the status.
    pub(crate) leader: String,
    /// The client Service, as host:port.
    pub(crate) service: String,
}

impl Ensemble {
    /// Reads the state of an ensemble. It is an error if the ensemble is not Ready, or if a member
    /// reports that it does not serve.
    pub(crate) fn read(kube: &Kube, cluster: &str) -> Outcome<Self> {
        Snapshot::read(kube, cluster)?.ensemble()
    }

    /// Waits until an ensemble is Ready and every member reports that it serves.
    pub(crate) fn wait_until_ready(kube: &Kube, cluster: &str) -> Outcome<Self> {
        wait_until("every member serves", READY_TIMEOUT, || Self::read(kube, cluster))
    }

    pub(crate) fn member(&self, pod: &str) -> Outcome<&MemberPod> {
        self.members
            .iter()
            .find(|member| member.pod == pod)
            .ok_or_else(|| format!("no member has the pod {pod}"))
    }

    /// The names of the members' pods.
    pub(crate) fn pods(&self) -> Vec<&str> {
        self.members.iter().map(|member| member.pod.as_str()).collect()
    }

    /// The UIDs of the members' pods.
    pub(crate) fn uids(&self) -> Vec<&str> {
        self.members.iter().map(|member| member.uid.as_str()).collect()
    }

    /// Fails if a member was added or removed, or if a pod or container was restarted.
    pub(crate) fn ensure_same_members(&self, before: &Self) -> Outcome {
        ensure(self.members == before.members, || {
            format!("the members changed from {:?} to {:?}", before.members, self.members)
        })
    }

    /// Fails if the pod of a member that is still there was replaced.
    pub(crate) fn ensure_same_pods(&self, before: &Self) -> Outcome {
        for member in &self.members {
            let old = before.members.iter().find(|old| old.pod == member.pod);
            ensure(old.is_none_or(|old| old.uid == member.uid), || {
                format!("{} was restarted", member.pod)
            })?;
        }
        Ok(())
    }

    /// Fails unless every earlier member still has its server id and its volume.
    pub(crate) fn ensure_same_volumes(&self, before: &Self) -> Outcome {
        for old in &before.members {
            let new = self.member(&old.pod)?;
            ensure((new.id, &new.volume) == (old.id, &old.volume), || {
                format!("the id or volume changed from {old:?} to {new:?}")
            })?;
        }
        Ok(())
    }
}

/// The objects that describe the state of an ensemble, read in one request.
struct Snapshot<'a> {
    cluster: &'a str,
    objects: Vec<Value>,
}

impl<'a> Snapshot<'a> {
    fn read(kube: &Kube, cluster: &'a str) -> Outcome<Self> {
        Ok(Self { cluster, objects: kube.list(&["zk,service,pods,pvc"])? })
    }

    fn object(&self, kind: &str, name: &str) -> Outcome<&Value> {
        self.objects
            .iter()
            .find(|object| object["kind"] == kind && object["metadata"]["name"] == name)
            .ok_or_else(|| format!("there is no {kind} {name}"))
    }

    fn ensemble(&self) -> Outcome<Ensemble> {
        let resource = self.object("ZooKeeperCluster", self.cluster)?;
        ensure_ready(resource)?;
        let voters = resource["spec"]["replicas"].as_u64().ok_or("the resource has no replicas")?;
        let observers = resource["spec"]["observers"]["replicas"].as_u64().unwrap_or(0);
        let voters = (0..voters).map(|ordinal| format!("{}-{ordinal}", self.cluster));
        let observers =
            (0..observers).map(|ordinal| format!("{}-observer-{ordinal}", self.cluster));
        let service = self.object("Service", &format!("{}-client", self.cluster))?;
        let cluster_ip =
            service["spec"]["clusterIP"].as_str().ok_or("the client Service has no address")?;
        Ok(Ensemble {
            members: voters
                .chain(observers)
                .map(|pod| self.member(&pod))
                .collect::<Outcome<_>>()?,
            leader: resource["status"]["leader"]
                .as_str()
                .ok_or("the status names no leader")?
                .to_owned(),
            service: format!("{cluster_ip}:2181"),
        })
    }

    fn member(&self, name: &str) -> Outcome<MemberPod> {
        let pod = self.object("Pod", name)?;
        if !pod["metadata"]["deletionTimestamp"].is_null() {
            return Err(format!("{name} is being deleted"));
        }
        let claim = self.object("PersistentVolumeClaim", &format!("data-{name}"))?;
        let text = |value: &Value, what: &str| {
            value.as_str().map(str::to_owned).ok_or_else(|| format!("{name} has no {what} yet"))
        };
        let address = text(&pod["status"]["podIP"], "address")?;
        let uid = text(&pod["metadata"]["uid"], "UID")?;
        let report = member_report(&uid)?;
        if !is_true(pod, "Ready") || report["serving"] != true {
            return Err(format!("{name} does not serve yet: {}", report["state"]));
        }
        Ok(MemberPod {
            uid,
            node: text(&pod["spec"]["nodeName"], "node")?,
            id: report["serverId"]
                .as_u64()
                .ok_or_else(|| format!("{name} reports no serverId: {report}"))?,
            volume: (
                text(&claim["metadata"]["uid"], "claim")?,
                text(&claim["spec"]["volumeName"], "volume")?,
            ),
            container_restarts: pod["status"]["containerStatuses"][0]["restartCount"]
                .as_u64()
                .unwrap_or(0),
            pod: name.to_owned(),
            address,
        })
    }
}

/// Fails unless a ZooKeeperCluster is Ready, by a status that describes its current spec.
pub(crate) fn ensure_ready(resource: &Value) -> Outcome {
    let observed = &resource["status"]["observedGeneration"];
    ensure(*observed == resource["metadata"]["generation"], || {
        format!("the status describes generation {observed}")
    })?;
    match condition(resource, "Ready") {
        Some(ready) if ready.status == "True" => Ok(()),
        Some(ready) => Err(format!("{}: {}", ready.reason, ready.message)),
        None => Err("there is no condition yet".to_owned()),
    }
}

/// Waits until none of these pods of the ensemble [`NAME`] exists, and every member serves. An older
/// status does not count, because it may not show yet that the pods were deleted.
pub(crate) fn wait_until_replaced(kube: &Kube, old_uids: &[&str]) -> Outcome<Ensemble> {
    wait_until("the pods are replaced and every member serves", READY_TIMEOUT, || {
        let snapshot = Snapshot::read(kube, NAME)?;
        let old = snapshot
            .objects
            .iter()
            .filter_map(|object| object["metadata"]["uid"].as_str())
            .find(|uid| old_uids.contains(uid));
        if let Some(uid) = old {
            return Err(format!("the pod {uid} still exists"));
        }
        snapshot.ensemble()
    })
}

/// `GET /member`: a member's own report.
pub(crate) fn member_report(pod_uid: &str) -> Outcome<Value> {
    get_admin_page(pod_uid, "/member")
}

/// The restarts that the operator has reported by Events: pods and notes, in order of time.
pub(crate) fn restart_events(kube: &Kube) -> Outcome<Vec<(String, String)>> {
    let events = kube.list(&["events.events.k8s.io"])?;
    let restarts = events.iter().filter(|event| event["reason"] == "RestartingMember");
    let mut restarts = restarts
        .map(|event| {
            let text = |value: &Value, what: &str| {
                value
                    .as_str()
                    .map(str::to_owned)
                    .ok_or_else(|| format!("an Event has no {what}: {event}"))
            };
            Ok((
                text(&event["eventTime"], "time")?,
                text(&event["related"]["name"], "pod")?,
                text(&event["note"], "note")?,
            ))
        })
        .collect::<Outcome<Vec<_>>>()?;
    // The API server writes these times in UTC with microseconds, so they sort as text.
    restarts.sort();
    Ok(restarts.into_iter().map(|(_, pod, note)| (pod, note)).collect())
}

/// The operator's warnings about ZooKeeperClusters, from Events.
pub(crate) fn warning_events(kube: &Kube) -> Outcome<Vec<String>> {
    let mut events = kube.list(&["events.events.k8s.io"])?;
    events.retain(|event| {
        event["type"] == "Warning" && event["regarding"]["kind"] == "ZooKeeperCluster"
    });
    // A repeated Event is not a new object: only its count changes.
    let describe = |event: &Value| {
        let count = &event["series"]["count"];
        format!("{} {} {count}", event["reason"], event["note"])
    };
    Ok(events.iter().map(describe).collect())
}

/// Fails if the operator has reported a warning that is not in `before`.
pub(crate) fn ensure_no_new_warning(kube: &Kube, before: &[String]) -> Outcome {
    let mut new = warning_events(kube)?;
    new.retain(|warning| !before.contains(warning));
    ensure(new.is_empty(), || format!("the operator warned although no action was needed: {new:?}"))
}
