//! Converts pods to [`PodView`]s.

use crate::crd::names::{
    ANNOTATION_CONFIG_HASH, ANNOTATION_DESTINATION, ANNOTATION_RESIZING, ANNOTATION_RESTART_POD,
    ANNOTATION_TEMPLATE_HASH, ANNOTATION_USERS_VERSION, LABEL_REVISION, SERVER_CONTAINER,
};
use crate::objects::INIT_CONTAINER;
use crate::plan::admission::{Usage, pod_usage};
use crate::plan::observed::{ContainerView, Failure, PodView, ResizeMark, ResizeView, RestoreView};
use k8s_openapi::api::core::v1::{
    Container, ContainerStateTerminated, ContainerStatus, Pod, PodCondition, PodStatus,
};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;

/// Converts a pod. `leaderless_since` is the time since which there has been no quorum, or the
/// current time if there is one.
pub(super) fn view(mut pod: Pod, leaderless_since: Timestamp) -> PodView {
    hide_foreign_output(&mut pod);
    let pod = &pod;
    let annotation = |key: &str| pod.annotations().get(key).cloned();
    let created = pod.creation_timestamp().map_or(Timestamp::UNIX_EPOCH, |time| time.0);
    let ready = condition(pod, "Ready");
    let container =
        pod.status.as_ref().map_or(ContainerView::Starting, |status| server_state(pod, status));
    let unready_sidecars: Vec<&ContainerStatus> =
        pod.status.iter().flat_map(unready_sidecars).collect();
    let server_runs = matches!(container, ContainerView::Running { .. });

    let partly_unready_since = match ready {
        Some(condition) if condition.status == "True" => None,
        Some(condition) => {
            condition.last_transition_time.as_ref().map_or(Some(created), |time| Some(time.0))
        }
        // Without the condition, the pod has never been ready.
        None => Some(created),
    };
    let unready_since = match partly_unready_since {
        _ if container == (ContainerView::Running { ready: true }) => None,
        // A sidecar is unready, too, so the condition's time may not be the server's. But no server
        // has been ready since the quorum was lost.
        Some(_) if server_runs && !unready_sidecars.is_empty() => Some(leaderless_since),
        since => since,
    };
    // The node controller changes only this condition's status, while the kubelet always gives a
    // reason. Source: MarkPodsNotReady in Kubernetes.
    let is_node_unready = unready_since.is_none()
        && unready_sidecars.is_empty()
        && ready.is_some_and(|condition| condition.reason.is_none());

    let has_finished = pod.status.iter().any(has_finished);
    let usage = match &pod.spec {
        Some(spec) if !has_finished => pod_usage(spec),
        _ => Usage::new(),
    };
    let failing_sidecar =
        if server_runs { unready_sidecars.into_iter().find_map(describe_failure) } else { None };

    PodView {
        uid: pod.uid().unwrap_or_default(),
        controller: pod
            .owner_references()
            .iter()
            .find(|owner| owner.controller == Some(true))
            .map(|owner| owner.uid.clone()),
        resource_version: pod.resource_version().unwrap_or_default(),
        ip: pod.status.as_ref().and_then(|status| status.pod_ip.clone()),
        node_ip: pod.status.as_ref().and_then(|status| status.host_ip.clone()),
        revision: pod.labels().get(LABEL_REVISION).cloned(),
        config_hash: annotation(ANNOTATION_CONFIG_HASH),
        template_hash: annotation(ANNOTATION_TEMPLATE_HASH),
        users_version: annotation(ANNOTATION_USERS_VERSION).and_then(|text| text.parse().ok()),
        restart_requested: annotation(ANNOTATION_RESTART_POD).is_some(),
        created,
        scheduled: condition(pod, "PodScheduled")
            .filter(|scheduled| scheduled.status == "True")
            .and_then(|scheduled| Some(scheduled.last_transition_time.as_ref()?.0)),
        terminating: pod.metadata.deletion_timestamp.is_some(),
        has_server_run: pod.status.iter().any(has_server_run),
        running_since: pod.status.as_ref().and_then(running_since),
        has_finished,
        deletion_deadline: pod.metadata.deletion_timestamp.as_ref().map(|time| time.0),
        node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
        container,
        failed_start: pod
            .status
            .as_ref()
            .zip(unready_since)
            .and_then(|(status, since)| failed_start(status, since)),
        last_failure: pod.status.as_ref().and_then(last_failure),
        usage,
        volumes: pod
            .spec
            .iter()
            .flat_map(|spec| spec.volumes.iter().flatten())
            .map(|volume| volume.name.clone())
            .collect(),
        priority_class: pod.spec.as_ref().and_then(|spec| spec.priority_class_name.clone()),
        resize: resize_state(pod),
        restore: restore_state(pod),
        destination: annotation(ANNOTATION_DESTINATION),
        ready: partly_unready_since.is_none(),
        failing_sidecar,
        unready_since,
        partly_unready_since,
        node_unready_since: if is_node_unready { partly_unready_since } else { None },
    }
}

/// Source: "Resize CPU and Memory Resources assigned to Containers" in Kubernetes' documentation.
fn resize_state(pod: &Pod) -> ResizeView {
    let mut containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let server = containers.find(|container| container.name == SERVER_CONTAINER);
    let status = pod.status.as_ref().and_then(server_status);
    let unfinished = condition(pod, "PodResizePending").or(condition(pod, "PodResizeInProgress"));

    // The template's hash, the time, and one more word if an earlier resize was unfinished then.
    let mark = pod.annotations().get(ANNOTATION_RESIZING).and_then(|text| {
        let mut words = text.split(' ');
        Some(ResizeMark {
            template_hash: words.next()?.to_owned(),
            since: words.next()?.parse().ok()?,
            is_repeated: words.next().is_some(),
        })
    });

    let mut policies = server.into_iter().flat_map(|server| server.resize_policy.iter().flatten());
    ResizeView {
        restarts_container: policies.any(|policy| policy.restart_policy != "NotRequired"),
        requested: server.and_then(|server| server.resources.clone()).unwrap_or_default(),
        applied: status.and_then(|status| status.resources.clone()).unwrap_or_default(),
        problem: unfinished.and_then(|condition| condition.message.clone()),
        mark,
    }
}

fn has_server_run(status: &PodStatus) -> bool {
    server_status(status).is_some_and(|server| {
        let mut states = server.state.iter().chain(&server.last_state);
        server.restart_count > 0
            || states.any(|state| state.running.is_some() || state.terminated.is_some())
    })
}

fn server_status(status: &PodStatus) -> Option<&ContainerStatus> {
    status.container_statuses.iter().flatten().find(|container| container.name == SERVER_CONTAINER)
}

fn running_since(status: &PodStatus) -> Option<Timestamp> {
    Some(server_status(status)?.state.as_ref()?.running.as_ref()?.started_at.as_ref()?.0)
}

/// Replaces all termination messages but the server's own. They may contain Secrets, and the readers
/// of a cluster's status and Events may have no right to read its pods.
fn hide_foreign_output(pod: &mut Pod) {
    let (Some(spec), Some(status)) = (&pod.spec, &mut pod.status) else {
        return;
    };
    let statuses = status.init_container_statuses.iter_mut().chain(&mut status.container_statuses);
    for container in statuses.flatten() {
        let mut all = spec.init_containers.iter().flatten().chain(&spec.containers);
        if all.any(|declared| declared.name == container.name && has_only_server_output(declared)) {
            continue;
        }
        let states = container.state.iter_mut().chain(&mut container.last_state);
        for run in states.filter_map(|state| state.terminated.as_mut()) {
            run.message = Some(format!("exit code {}; see `kubectl describe pod`", run.exit_code));
        }
    }
}

/// Whether the container's termination message can only be the server's own output.
fn has_only_server_output(container: &Container) -> bool {
    let words = || container.command.iter().chain(&container.args).flatten();
    [SERVER_CONTAINER, INIT_CONTAINER].contains(&container.name.as_str())
        && words().next().is_some_and(|program| program == "/zabra")
        // The kubelet expands variables, and the server repeats an invalid argument.
        && !words().any(|word| word.contains("$("))
        && container.termination_message_path.as_ref().is_none_or(|path| path == "/dev/termination-log")
}

fn condition<'a>(pod: &'a Pod, type_: &str) -> Option<&'a PodCondition> {
    pod.status.as_ref()?.conditions.as_ref()?.iter().find(|condition| condition.type_ == type_)
}

/// Reasons for waiting that are part of a normal start.
const STARTING_REASONS: [&str; 2] = ["ContainerCreating", "PodInitializing"];

/// The reason and message of a container that waits and will not start by itself. The last output
/// of its program says more than "back-off 40s restarting".
fn waiting_error(container: &ContainerStatus) -> Option<(&str, &str)> {
    let waiting = container.state.as_ref()?.waiting.as_ref()?;
    let reason = waiting.reason.as_deref().unwrap_or("ContainerCreating");
    let words = last_run(container).and_then(exit_message).or(waiting.message.as_deref());
    (!STARTING_REASONS.contains(&reason)).then(|| (reason, words.unwrap_or_default()))
}

fn last_run(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    container.last_state.as_ref()?.terminated.as_ref()
}

fn exit_message(run: &ContainerStateTerminated) -> Option<&str> {
    match run.reason.as_deref() {
        Some("OOMKilled") => Some("it ran out of memory (OOMKilled). Increase its memory limit"),
        _ => run.message.as_deref(),
    }
}

fn has_finished(status: &PodStatus) -> bool {
    matches!(status.phase.as_deref(), Some("Failed" | "Succeeded"))
}

/// The exit code with which Apache's server obeys SIGTERM.
const JVM_TERMINATED: i32 = 143;

/// The server's last run, if it ended with an error or a signal.
fn last_failure(status: &PodStatus) -> Option<Failure> {
    let server = server_status(status)?;
    let ended = server.state.as_ref().and_then(|state| state.terminated.as_ref());
    let run = ended.or_else(|| last_run(server));
    let run = run.filter(|run| ![0, JVM_TERMINATED].contains(&run.exit_code))?;
    let reason = run.reason.as_deref().unwrap_or("Error");
    let cause = match exit_message(run) {
        Some(message) if reason == "OOMKilled" => message.to_owned(),
        // After a signal, the message is only the end of the log.
        _ => format!(
            "{reason}, exit code {}. Read its log with `kubectl logs --previous`",
            run.exit_code
        ),
    };
    Some(Failure { at: run.finished_at.as_ref()?.0, cause })
}

/// Why the last run of the server or of `init` failed, if that run never became ready. The kubelet
/// reports CrashLoopBackOff only while it delays the next run.
fn failed_start(status: &PodStatus, unready_since: Timestamp) -> Option<String> {
    let inits = status.init_container_statuses.iter().flatten();
    let run = inits
        .chain(status.container_statuses.iter().flatten())
        .filter(|container| {
            !container.ready
                && [SERVER_CONTAINER, INIT_CONTAINER].contains(&container.name.as_str())
        })
        // The first restart has no back-off.
        .filter(|container| container.restart_count > 1)
        .find_map(last_run)?;
    (run.exit_code != 0 && run.started_at.as_ref()?.0 >= unready_since).then(|| {
        exit_message(run).map_or_else(|| format!("exit code {}", run.exit_code), str::to_owned)
    })
}

/// The state of the server as the kubelet reports it. Other containers matter only if they keep the
/// server from starting.
fn server_state(pod: &Pod, status: &PodStatus) -> ContainerView {
    let stuck = |reason: &str, message: &str| ContainerView::Stuck {
        reason: reason.to_owned(),
        message: message.to_owned(),
    };
    if has_finished(status) {
        let reason = status.reason.as_deref().unwrap_or("PodFinished");
        return stuck(reason, status.message.as_deref().unwrap_or_default());
    }
    if let Some(unscheduled) =
        condition(pod, "PodScheduled").filter(|scheduled| scheduled.status == "False")
    {
        return stuck(
            unscheduled.reason.as_deref().unwrap_or("Unschedulable"),
            unscheduled.message.as_deref().unwrap_or_default(),
        );
    }
    let server = server_status(status);
    let runs = |server: &&ContainerStatus| {
        let state = server.state.as_ref();
        state.is_some_and(|state| state.running.is_some())
    };
    if let Some(server) = server.filter(runs) {
        return ContainerView::Running { ready: server.ready };
    }

    let before = status.init_container_statuses.iter().flatten();
    for container in before.chain(server) {
        let Some((reason, words)) = waiting_error(container) else {
            continue;
        };
        return if [SERVER_CONTAINER, INIT_CONTAINER].contains(&container.name.as_str()) {
            stuck(reason, words)
        } else {
            // An init container from the spec's overrides.
            stuck(reason, &format!("container {}: {words}", container.name))
        };
    }
    ContainerView::Starting
}

/// How far the init container has restored the archive. None if the pod restores nothing.
fn restore_state(pod: &Pod) -> Option<RestoreView> {
    let containers = pod.spec.as_ref()?.init_containers.as_ref()?;
    let mut arguments = containers.iter().flat_map(|container| container.command.iter().flatten());
    if !arguments.any(|argument| argument.starts_with("--restore-report=")) {
        return None;
    }

    let init = pod
        .status
        .iter()
        .flat_map(|status| status.init_container_statuses.iter().flatten())
        .find(|container| container.name == INIT_CONTAINER);
    let mut states = init.iter().flat_map(|init| init.state.iter().chain(&init.last_state));
    let Some(end) = states.clone().find_map(|state| state.terminated.as_ref()) else {
        let runs = states.any(|state| state.running.is_some());
        return Some(if runs { RestoreView::Running } else { RestoreView::Waiting });
    };

    let message = end.message.as_deref().unwrap_or_default().trim_end();
    Some(match (end.exit_code, message.lines().last()) {
        (0, _) => RestoreView::Finished(
            end.finished_at.as_ref().map(|time| time.0),
            serde_json::from_str(message).ok(),
        ),
        _ if end.reason.as_deref() == Some("OOMKilled") => RestoreView::OutOfMemory,
        // The codes of the server's own errors. After a signal, the last line explains nothing.
        (1..=6, Some(error)) => RestoreView::Failed(error.to_owned()),
        (code, _) => RestoreView::Failed(format!(
            "the container {INIT_CONTAINER} ended with exit code {code}; read its log"
        )),
    })
}

/// The containers other than the server that are not ready. A completed init container is ready.
fn unready_sidecars(status: &PodStatus) -> impl Iterator<Item = &ContainerStatus> {
    let inits = status.init_container_statuses.iter().flatten();
    let all = inits.chain(status.container_statuses.iter().flatten());
    all.filter(|container| container.name != SERVER_CONTAINER && !container.ready)
}

/// Describes how a container fails. None if it is only starting.
fn describe_failure(container: &ContainerStatus) -> Option<String> {
    let name = &container.name;
    match waiting_error(container) {
        Some((reason, words)) => Some(format!("{name} fails with {reason}: {words}")),
        None if container.restart_count > 0 => Some(format!("{name} keeps restarting")),
        None => None,
    }
}
