//! The processes of pods. The cluster's nodes are namespaces of this machine, so it can signal them.

use crate::kube::run_command;
use harness::Outcome;
use std::fs;
use std::process::Command;

/// The process id of the server in a pod.
pub(crate) fn server_pid(pod_uid: &str) -> Outcome<u32> {
    pid("zabra", pod_uid)
}

/// The process id of the operator in its pod.
pub(crate) fn operator_pid(pod_uid: &str) -> Outcome<u32> {
    pid("zabra-operator", pod_uid)
}

/// Finds the only process of a program in a pod, by the pod's UID in the name of its cgroup.
pub(crate) fn pid(program: &str, pod_uid: &str) -> Outcome<u32> {
    let entries = fs::read_dir("/proc").map_err(|error| format!("read /proc: {error}"))?;
    // The systemd driver replaces the dashes of the UID by underscores.
    let uids = [pod_uid.to_owned(), pod_uid.replace('-', "_")];
    let mut found = Vec::new();
    for entry in entries.flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else {
            continue;
        };
        // The files of a process that has ended meanwhile are missing.
        let read = |file: &str| fs::read_to_string(entry.path().join(file)).unwrap_or_default();
        if read("comm").trim() == program && uids.iter().any(|uid| read("cgroup").contains(uid)) {
            found.push(pid);
        }
    }
    match found.as_slice() {
        [pid] => Ok(*pid),
        _ => Err(format!(
            "instead of one process, these run {program} in the pod {pod_uid}: {found:?}"
        )),
    }
}

/// Sends a signal to these processes, all in one call.
pub(crate) fn signal(signal: &str, pids: &[u32]) -> Outcome {
    let pids = pids.iter().map(u32::to_string);
    run_command(Command::new("kill").arg(signal).args(pids)).map(drop)
}
