//! The subresource `resize` of pods, and the kubelets' part in it. Source: `ValidatePodResize` in
//! Kubernetes 1.34.

use super::{State, failure, merge};
use http::StatusCode;
use serde_json::{Value, json};

/// The API server's default for a new pod: a limit without a request is the request.
pub(super) fn default_requests(container: &mut Value) {
    let limits = container.pointer("/resources/limits").and_then(Value::as_object).cloned();
    for (name, limit) in limits.unwrap_or_default() {
        let request = &mut container["resources"]["requests"][name];
        if request.is_null() {
            *request = limit;
        }
    }
}

fn is_resizing(pod: &Value) -> bool {
    let applied = &pod["status"]["containerStatuses"][0]["resources"];
    !applied.is_null() && *applied != pod["spec"]["containers"][0]["resources"]
}

impl State {
    pub(super) fn resize(&mut self, path: &str, body: &Value) -> (StatusCode, Value) {
        let Some(pod) = self.objects.get(path) else {
            return failure(StatusCode::NOT_FOUND);
        };
        if self.has_no_resize {
            return failure(StatusCode::NOT_FOUND);
        }
        if body["metadata"]["resourceVersion"] != pod["metadata"]["resourceVersion"] {
            return failure(StatusCode::CONFLICT);
        }

        let patch = &body["spec"]["containers"][0]["resources"];
        let mut resized = pod.clone();
        merge(&mut resized["spec"]["containers"][0]["resources"], patch);
        let mut amounts =
            ["requests", "limits"].into_iter().filter_map(|kind| patch[kind].as_object()).flatten();
        let refusal = if amounts.any(|(_, amount)| amount.is_null()) {
            Some("resource limits cannot be removed".to_owned())
        } else {
            self.refusal(&resized)
        };
        if let Some(message) = refusal {
            let (code, mut answer) = failure(StatusCode::UNPROCESSABLE_ENTITY);
            answer["message"] = json!(message);
            return (code, answer);
        }
        self.writes.push(format!("resize {path}"));
        self.update(path, |pod| pod["spec"] = resized["spec"].clone());
        (StatusCode::OK, resized)
    }

    /// The paths of the pods whose containers lack the resources in their specs.
    pub(crate) fn resizing_pods(&self) -> Vec<String> {
        self.objects
            .iter()
            .filter(|(_, pod)| is_resizing(pod))
            .map(|(path, _)| path.clone())
            .collect()
    }

    pub(super) fn run_resizes(&mut self) {
        for path in self.resizing_pods() {
            let mut pod = self.objects[&path].clone();
            let conditions = pod["status"]["conditions"].as_array_mut().expect("conditions");
            conditions.truncate(1);
            match self.pending_resizes {
                Some(reason) => conditions
                    .push(json!({"type": "PodResizePending", "status": "True",
                    "reason": reason, "message": "Node didn't have enough resource"})),
                None => {
                    pod["status"]["containerStatuses"][0]["resources"] =
                        pod["spec"]["containers"][0]["resources"].clone()
                }
            }
            self.update(&path, |stored| *stored = pod);
        }
    }
}
