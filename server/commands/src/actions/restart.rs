//! `restart`. It annotates the pods instead of setting `spec.restartedAt`: a GitOps tool that owns
//! that field would set it back, and so restart some members twice and others not at all.

use super::wait::{State, wait};
use super::{KUBECTL_TIMEOUT, Request, require_running};
use crate::arguments::Output;
use crate::process::{Exit, Failure, print_line};
use crate::target::{ClusterResource, Target, elements, name};
use crate::text::{count, printable};
use serde_json::{Value, json};
use zabra_api::names::ANNOTATION_RESTART_POD as ANNOTATION;
use zabra_api::spec::StorageType;

/// Annotates the members' pods for a restart. Unless `--no-wait` is given, waits until the operator
/// has replaced them all. Refuses a restart that would lose ephemeral storage's data.
pub(super) async fn run(request: Request) -> Result<(), Failure> {
    let target = request.kubectl.find(request.cluster.as_deref(), KUBECTL_TIMEOUT).await?;
    let (cluster, output) = (target.cluster(), request.printing.output);
    let (resource, cluster_name) = (&cluster.resource, target.name());
    require_managed(&target, resource)?;
    let watch = target.command("status", &["--watch"]);
    // While the size changes, either the spec or the status has the smaller number.
    let wants_few = resource.spec.replicas < 3;
    let has_few = |voters: Option<i32>| wants_few || voters < Some(3);
    let storage = resource.spec.storage.as_ref().and_then(|storage| storage.type_);
    if storage == Some(StorageType::Ephemeral) && has_few(resource.status.ready_replicas) {
        let (purpose, command) = if wants_few {
            ("add members", cluster.command("scale", &["--replicas", "3"]))
        } else {
            ("wait for them", watch)
        };
        let text = format!(
            "{cluster_name} has ephemeral storage, and needs three ready voters to keep its data in a restart. To {purpose}:\n  {command}"
        );
        return Err(Failure::new(Exit::Failed, text));
    }
    if has_few(resource.status.replicas) && output == Output::Text {
        eprintln!("With fewer than three voters, each restart interrupts the service.");
    }
    let mut old = member_pods(resource, cluster.pods().await?);
    // The operator may begin with the first annotation.
    old.sort_by_key(|pod| resource.status.leader.as_deref() == Some(name(pod)));
    let names = Vec::from_iter(old.iter().filter(|pod| !is_terminating(pod)).map(name));
    if names.is_empty() {
        let text = format!("{cluster_name} has no pods to restart. To see why:\n  {watch}");
        return Err(Failure::new(Exit::Unavailable, text));
    }
    let annotation = format!("{ANNOTATION}=yes");
    let annotate = [&["annotate", "pods"], &names[..], &[&annotation, "--overwrite"]];
    // kubectl continues after an error. A pod that has vanished restarts anyway.
    if let Err(error) = cluster.kubectl.run(&annotate.concat()).await
        && !error.to_string().split("; ").all(|line| line.contains("(NotFound)"))
    {
        let text =
            format!("{error}\nSome pods may be annotated, and will restart. To check:\n  {watch}");
        return Err(Failure::new(error.exit(), text));
    }

    let members = count(names.len(), "member");
    let mut result = json!({"cluster": cluster_name, "pods": names, "completed": !request.no_wait});
    if request.no_wait {
        let text = format!("Requested the restart of {members}. To follow it:\n  {watch}");
        return print_line(output, &result, &text);
    }
    let read = async || {
        // In this order, the status is not older than the pods.
        let pods = cluster.pods().await?;
        let resource = cluster.read_again().await?;
        require_managed(&target, &resource)?;
        state(&resource, &old, &member_pods(&resource, pods))
    };
    let leader = wait(&target, request.timeout, output, read).await?;
    result["leader"] = json!(leader);
    print_line(output, &result, &format!("Restarted {members} of {cluster_name}. {leader} leads."))
}

/// Fails if the operator would restart no member: the cluster is paused or stopped, or its spec is
/// invalid.
fn require_managed(target: &Target, cluster: &ClusterResource) -> Result<(), Failure> {
    if cluster.spec.paused == Some(true) {
        let (name, resume) =
            (cluster.name(), target.cluster().patch_command(&json!({"paused": false})));
        let text = format!("{name} is paused, so no member restarts. To resume it:\n  {resume}");
        return Err(Failure::new(Exit::Failed, text));
    }
    require_running(target, cluster)
}

/// Those of `pods` that the cluster's status lists as members.
fn member_pods(cluster: &ClusterResource, mut pods: Vec<Value>) -> Vec<Value> {
    let members = cluster.members();
    pods.retain(|pod| members.iter().any(|member| member.pod == name(pod)));
    pods
}

fn is_terminating(pod: &Value) -> bool {
    !pod["metadata"]["deletionTimestamp"].is_null()
}

/// The progress of a restart, from the `old` pods at the request and the current `pods`. Only new
/// pods prove a restart, because the condition `Ready` may be older than the request. The finished
/// state has the leader's name.
fn state(
    cluster: &ClusterResource,
    old: &[Value],
    pods: &[Value],
) -> Result<State<String>, Failure> {
    let will_restart =
        |pod: &Value| is_terminating(pod) || !pod["metadata"]["annotations"][ANNOTATION].is_null();
    let mut done = 0;
    for pod in pods.iter().filter(|pod| !will_restart(pod)) {
        if old.iter().any(|old| old["metadata"]["uid"] == pod["metadata"]["uid"]) {
            let text = format!("{} will not restart: {ANNOTATION} was removed", name(pod));
            return Err(Failure::new(Exit::Failed, text));
        }
        let mut conditions = elements(&pod["status"]["conditions"]).iter();
        done += usize::from(
            conditions
                .any(|condition| condition["type"] == "Ready" && condition["status"] == "True"),
        );
    }
    let total = cluster.members().len();
    // For a cluster that is Degraded, this condition has the problem.
    let reason = printable(cluster.condition("Ready").map_or("", |ready| &ready.message));
    let status = |type_| cluster.condition(type_).map(|condition| condition.status.as_str());
    let needs_person = status("Degraded") == Some("True") && status("Progressing") == Some("False");
    Ok(match status("Ready") {
        Some("True") if done == total => {
            State::Finished(printable(cluster.status.leader.as_deref().unwrap_or_default()))
        }
        Some("True") | None => State::Unobserved,
        _ if done == total && needs_person => {
            let text =
                format!("all members have restarted, but the cluster is not Ready: {reason}");
            return Err(Failure::new(Exit::Partial, text));
        }
        _ => State::Waiting { done, total, reason },
    })
}
