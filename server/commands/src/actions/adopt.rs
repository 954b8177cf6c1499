//! `kubectl zk adopt`: shows the plan for a running ensemble of Apache ZooKeeper, and passes a person's
//! decisions to the operator.

use super::KUBECTL_TIMEOUT;
use super::wait::{State, wait};
use crate::arguments::Output;
use crate::process::{Exit, Failure, print};
use crate::target::{
    ClusterResource, Kubectl, KubectlOptions, Target, TargetError, elements, name,
};
use crate::text::printable;
use clap::{Args, ValueEnum, value_parser};
use futures::future::try_join_all;
use serde::Deserialize;
use serde_json::{Value, json};
use zabra_api::adoption::{AdoptionGoal, AdoptionPhase};
use zabra_api::names::{LABEL_SERVES, SECURITY_CONTEXT_CONSTRAINTS};
use zabra_api::reasons::Reason;
use zabra_api::survey::{
    Adopter, LISTED_KINDS, LiveObject, Record, SourceKind, SourceObjects, SourceRef, named_objects,
    section, selects_pods, survey,
};
use zk_admin_api::api_group::{CLUSTERS, GROUP};

#[derive(Args)]
pub struct Adopt {
    /// The StatefulSet that runs Apache ZooKeeper.
    name: String,
    #[command(flatten)]
    decision: Decision,
    /// For a source with skipACL=yes: whether members check access lists once the adoption is finished.
    #[arg(long, value_enum)]
    access_lists: Option<AccessLists>,
    /// Exit once the decision is stored.
    #[arg(long)]
    no_wait: bool,
    /// How long to wait without progress. The decision stays in effect afterwards.
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = value_parser!(u64).range(1..))]
    timeout: u64,
    #[command(flatten)]
    kubectl: KubectlOptions,
}

#[derive(Args)]
#[group(multiple = false)]
struct Decision {
    /// Approve the plan with this id. The operator replaces the members, and keeps the way back.
    #[arg(long, value_name = "ID")]
    approve: Option<String>,
    /// Return to Apache's server, with all writes.
    #[arg(long)]
    revert: bool,
    /// Give up the way back. This can't be undone.
    #[arg(long)]
    finish: bool,
    /// Print the ZooKeeperCluster, to edit it or to keep it in Git. Once the adoption is finished, it
    /// has no spec.adopt, and describes the ensemble by itself.
    #[arg(long)]
    manifest: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum AccessLists {
    /// Check them.
    Enforce,
    /// Let every client read and change every node.
    Ignore,
}

/// The plan for a StatefulSet that has no ZooKeeperCluster yet.
struct Preview {
    /// The resource to create.
    manifest: Value,
    record: Record,
    obstacles: Vec<String>,
}

impl Adopt {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let kubectl = self.kubectl.resolve().await;
        match find(&kubectl, CLUSTERS, &self.name).await? {
            Some(resource) => {
                self.go_on(kubectl.into_target(resource.into(), KUBECTL_TIMEOUT)).await
            }
            None => self.begin(kubectl).await,
        }
    }

    /// Handles a StatefulSet that has no ZooKeeperCluster yet. Prints the plan or the manifest.
    /// With `--approve`, creates the resource and waits for the operator.
    async fn begin(&self, kubectl: Kubectl) -> Result<(), Failure> {
        if self.decision.revert || self.decision.finish {
            let text = format!(
                "no adoption of {} has begun; to see its plan, leave out the option",
                self.name
            );
            return Err(Failure::new(Exit::NotFound, text));
        }
        let Preview { mut manifest, record, obstacles } = self.preview(&kubectl).await?;
        if self.decision.manifest {
            return print(&to_text(&manifest)?);
        }

        let way_back = record.inheritance.way_back.unwrap_or_default();
        let needs_choice = way_back.skips_acl && self.access_lists.is_none();
        let Some(approved) = &self.decision.approve else {
            print_lines(&(record.plan + &section("Obstacles", &obstacles)))?;
            check_obstacles(&obstacles)?;
            let mut approve = vec!["zk", "adopt", &self.name, "--approve", &way_back.plan_id];
            approve.extend(
                way_back.skips_acl.then_some(["--access-lists", "enforce"]).into_iter().flatten(),
            );
            return print(&format!(
                "\nNothing has changed. The operator also checks that all members serve before it begins.\n\
                 To approve this plan:\n  {}\n",
                kubectl.advice(&approve)
            ));
        };

        check_obstacles(&obstacles)?;
        check_plan_id(approved, [Some(&way_back.plan_id)])?;
        if needs_choice {
            let text = "the source checks no access lists (skipACL=yes): add --access-lists";
            return Err(Failure::new(Exit::Usage, text));
        }
        manifest["spec"]["adopt"]["approvedPlan"] = json!(approved);
        kubectl.create(&manifest).await?;
        self.wait_for(&kubectl.into_target(manifest.into(), KUBECTL_TIMEOUT), AdoptionGoal::Hold)
            .await
    }

    /// Reads the source, and derives the plan as the operator does.
    async fn preview(&self, kubectl: &Kubectl) -> Result<Preview, Failure> {
        let set = kubectl.get(&[&format!("statefulset/{}", self.name)]).await?;
        let manifest = self.manifest(&set)?;
        let cluster = ClusterResource::from(manifest.clone());
        let adopter = Adopter {
            name: cluster.name(),
            namespace: cluster.namespace(),
            spec: &cluster.spec,
            cluster_domain: None,
            assigns_user_ids: kubectl
                .run(&["api-versions"])
                .await?
                .contains(SECURITY_CONTEXT_CONSTRAINTS),
        };
        let (record, obstacles) = survey(adopter, &read_source(kubectl, adopter, set).await?);
        Ok(Preview { manifest, record, obstacles })
    }

    /// The ZooKeeperCluster that adopts the StatefulSet `set`, without an approval.
    fn manifest(&self, set: &Value) -> Result<Value, Failure> {
        let (metadata, replicas) = (&set["metadata"], &set["spec"]["replicas"]);
        if replicas == 0 {
            let text =
                format!("the StatefulSet {} has no replicas; start the ensemble first", self.name);
            return Err(Failure::new(Exit::Failed, text));
        }
        let mut adopt = self.choices();
        adopt["statefulSetRef"] = json!({"name": self.name});
        Ok(json!({
            "apiVersion": format!("{GROUP}/v1beta1"),
            "kind": "ZooKeeperCluster",
            "metadata": {"name": self.name, "namespace": metadata["namespace"]},
            "spec": {"replicas": replicas, "adopt": adopt},
        }))
    }

    /// The fields of `spec.adopt` that options set.
    fn choices(&self) -> Value {
        self.access_lists.iter().map(|choice| ("accessLists", format!("{choice:?}"))).collect()
    }

    /// Handles a ZooKeeperCluster that exists. Stores the decision in `spec.adopt` and waits for
    /// the operator. Without a decision, prints the plan or the manifest.
    async fn go_on(&self, target: Target) -> Result<(), Failure> {
        let cluster = target.cluster();
        if self.decision.manifest {
            return print(&manifest_of(&cluster.resource)?);
        }
        let Some(decided) = &cluster.resource.spec.adopt else {
            let text = format!("the ZooKeeperCluster {} exists, and adopts nothing", self.name);
            return Err(Failure::new(Exit::Failed, text));
        };

        let mut adopt = self.choices();
        let goal = match &self.decision {
            Decision { approve: Some(id), .. } => {
                // Another id would withdraw the approval of an adoption that is under way.
                let adoption = cluster.resource.status.adoption.as_ref();
                let current = adoption.and_then(|adoption| adoption.plan_id.as_ref());
                check_plan_id(id, [current, decided.approved_plan.as_ref()])?;
                adopt["approvedPlan"] = json!(id);
                Some(AdoptionGoal::Hold)
            }
            Decision { revert: true, .. } => Some(AdoptionGoal::Revert),
            Decision { finish: true, .. } => Some(AdoptionGoal::Finish),
            _ => None,
        };
        if let Some(goal) = goal {
            check_goal(&cluster.resource, goal)?;
            adopt["goal"] = json!(goal);
        }
        if adopt != json!({}) {
            let patch = json!({"spec": {"adopt": adopt}}).to_string();
            cluster
                .kubectl
                .run(&["patch", CLUSTERS, &self.name, "--type=merge", "--patch", &patch])
                .await?;
        }
        match goal {
            Some(goal) => self.wait_for(&target, goal).await,
            None => self.show_plan(&target).await,
        }
    }

    /// Prints the operator's plan.
    async fn show_plan(&self, target: &Target) -> Result<(), Failure> {
        let read = async || {
            let resource = target.cluster().read_again().await?;
            Ok(if is_observed(&resource) { State::Finished(resource) } else { State::Unobserved })
        };
        let resource = wait(target, self.timeout, Output::Text, read).await?;
        let Some(adoption) = &resource.status.adoption else {
            return Err(Failure::new(Exit::Failed, reason_of(&resource)));
        };
        print_lines(&adoption.plan)?;
        let obstacles = adoption.obstacles.iter().flatten();
        check_obstacles(&Vec::from_iter(obstacles.map(|obstacle| obstacle.message.clone())))?;
        print_decision(&resource, target)
    }

    /// Waits until the adoption has reached `goal`, and prints the next decision. With `--no-wait`,
    /// only prints how to follow the adoption.
    async fn wait_for(&self, target: &Target, goal: AdoptionGoal) -> Result<(), Failure> {
        if self.no_wait {
            let status = target.command("status", &["--watch"]);
            return print(&format!("The decision is stored. To follow it:\n  {status}\n"));
        }
        let read = async || progress(target.cluster().read_again().await?, goal, target);
        print_decision(&wait(target, self.timeout, Output::Text, read).await?, target)
    }
}

/// Fails unless the id that the person has `given` is one of the `valid` ones.
fn check_plan_id<const N: usize>(
    given: &String,
    valid: [Option<&String>; N],
) -> Result<(), Failure> {
    if valid.contains(&Some(given)) {
        return Ok(());
    }
    let text = format!("`{given}` is not the id of the current plan; read the plan again");
    Err(Failure::new(Exit::Failed, text))
}

/// Refuses a goal that the adoption can't have now.
fn check_goal(resource: &ClusterResource, goal: AdoptionGoal) -> Result<(), Failure> {
    use AdoptionPhase::{Finished, Holding};
    let problem = match (resource.status.adoption.as_ref().map(|adoption| adoption.phase), goal) {
        (Some(Finished), AdoptionGoal::Hold | AdoptionGoal::Revert) => {
            "the adoption is finished, so there is no way back"
        }
        (Some(Holding | Finished), _) | (_, AdoptionGoal::Hold | AdoptionGoal::Revert) => {
            return Ok(());
        }
        (_, AdoptionGoal::Finish) => {
            "finish only in the phase Holding, once you have watched your applications"
        }
    };
    Err(Failure::new(Exit::Failed, problem))
}

/// Whether the status describes the current generation of the spec.
fn is_observed(resource: &ClusterResource) -> bool {
    resource.status.observed_generation == resource.metadata.generation
}

/// The message of the condition that says what the operator does, or why it can't.
fn reason_of(resource: &ClusterResource) -> String {
    let conditions = ["Degraded", "Progressing"].map(|name| resource.condition(name));
    let mut active = conditions.into_iter().flatten();
    let active = active.find(|condition| {
        condition.status == "True" && condition.reason != Reason::AccessUndecided.name()
    });
    active
        .or(resource.condition("Ready"))
        .map(|condition| printable(&condition.message))
        .unwrap_or_default()
}

/// How far the adoption is on its way to `goal`. Fails if the operator refuses the adoption, or has
/// a plan with another id. The phases that end the wait are matched first.
fn progress(
    resource: ClusterResource,
    goal: AdoptionGoal,
    target: &Target,
) -> Result<State<ClusterResource>, Failure> {
    if !is_observed(&resource) {
        return Ok(State::Unobserved);
    }
    let reason = reason_of(&resource);
    let Some(adoption) = &resource.status.adoption else {
        return Ok(State::Waiting { done: 0, total: 1, reason });
    };
    let is_ready = resource.condition("Ready").is_some_and(|ready| ready.status == "True");
    let show = target.command("adopt", &[]);
    let [total, moved] =
        [resource.spec.replicas, adoption.moved_members].map(|count| count.unsigned_abs() as usize);
    match (adoption.phase, goal) {
        (AdoptionPhase::Refused, _) => {
            let text =
                format!("{reason}. Your decision stays in effect. To see the plan:\n  {show}");
            Err(Failure::new(Exit::Failed, text))
        }
        (AdoptionPhase::AwaitingApproval, _) => {
            let text = format!("the operator's plan has another id. To read it:\n  {show}");
            Err(Failure::new(Exit::Failed, text))
        }
        (AdoptionPhase::Reverted, _) | (AdoptionPhase::Holding, AdoptionGoal::Hold) => {
            Ok(State::Finished(resource))
        }
        (AdoptionPhase::Finished, _) if is_ready && adoption.plain_spec.is_some() => {
            Ok(State::Finished(resource))
        }
        (_, AdoptionGoal::Hold) => Ok(State::Waiting { done: moved, total, reason }),
        (_, AdoptionGoal::Revert) => {
            Ok(State::Waiting { done: total.saturating_sub(moved), total, reason })
        }
        (_, AdoptionGoal::Finish) => Ok(State::Waiting { done: 0, total: 1, reason }),
    }
}

/// Where an adoption stands, and the commands between which a person has to choose.
pub(crate) fn open_decision(
    resource: &ClusterResource,
    target: &Target,
) -> Option<(String, Vec<String>)> {
    let adoption = resource.status.adoption.as_ref()?;
    let adopt = |options: &[&str]| target.command("adopt", options);
    let mut labels = resource.metadata.labels.iter();
    let follows_pravega = labels.any(|labels| labels.contains_key(LABEL_SERVES));
    let (decision, commands) = match (adoption.phase, &adoption.plan_id) {
        (AdoptionPhase::AwaitingApproval, Some(id)) => {
            ("read the plan, and approve it", vec![adopt(&[]), adopt(&["--approve", id])])
        }
        (AdoptionPhase::Refused | AdoptionPhase::AwaitingApproval, _) => {
            ("remove the obstacles that the plan lists", vec![adopt(&[])])
        }
        (AdoptionPhase::MovingIn | AdoptionPhase::Reverting, _) => {
            ("the operator replaces the members", Vec::new())
        }
        (AdoptionPhase::Holding, _) => (
            "all members run Zabra. Watch your applications, and then finish or revert",
            vec![adopt(&["--finish"]), adopt(&["--revert"])],
        ),
        (AdoptionPhase::Reverted, _) => (
            "Apache's server runs again. Delete the ZooKeeperCluster, which deletes nothing else",
            vec![target.cluster().command("delete", &[])],
        ),
        (AdoptionPhase::Finished, _) if follows_pravega => {
            ("the ensemble follows pravega's resource", Vec::new())
        }
        (AdoptionPhase::Finished, _) => {
            ("apply the plain manifest, and keep it", vec![adopt(&["--manifest"])])
        }
    };
    Some((format!("{:?}: {decision}", adoption.phase), commands))
}

/// Prints where the adoption stands, and the commands that can follow.
fn print_decision(resource: &ClusterResource, target: &Target) -> Result<(), Failure> {
    let (decision, commands) = open_decision(resource, target).unwrap_or_default();
    let commands: String = commands.iter().map(|command| format!("  {command}\n")).collect();
    print(&format!("\n{decision}.\n{commands}"))
}

/// Prints a plan with each line escaped, because it has values that other people wrote.
fn print_lines(text: &str) -> Result<(), Failure> {
    print(&text.lines().map(|line| printable(line) + "\n").collect::<String>())
}

/// Fails if there are obstacles. The error does not list them.
fn check_obstacles(obstacles: &[String]) -> Result<(), Failure> {
    if obstacles.is_empty() {
        return Ok(());
    }
    let text = "the plan has obstacles. For those that need a field of the spec, apply the output of --manifest \
                with that field";
    Err(Failure::new(Exit::Failed, text))
}

/// Reads an object. `None` if it does not exist, or if Kubernetes does not know its kind.
async fn find(kubectl: &Kubectl, resource: &str, name: &str) -> Result<Option<Value>, TargetError> {
    // In this form, kubectl can't take a name for an option.
    match kubectl.get(&[&format!("{resource}/{name}")]).await {
        Err(error) if error.exit() == Exit::NotFound => Ok(None),
        found => found.map(Some),
    }
}

/// Reads the objects that belong to the StatefulSet `set`: those that it names, and those that
/// select its pods. The result includes `set`.
async fn read_source(
    kubectl: &Kubectl,
    adopter: Adopter<'_>,
    set: Value,
) -> Result<SourceObjects, TargetError> {
    let resource = |kind: SourceKind| {
        let resource = kind.resource();
        format!("{}.{}", resource.plural, resource.group).trim_end_matches('.').to_owned()
    };
    let named = named_objects(adopter, &set).into_iter().map(async |object| {
        let found = find(kubectl, &resource(object.0), &object.1).await?;
        Ok::<_, TargetError>(found.map(|json| (object, json)))
    });
    let mut found: Vec<_> = try_join_all(named).await?.into_iter().flatten().collect();
    for kind in LISTED_KINDS {
        let list = kubectl.get(&[&resource(kind)]).await?;
        let selecting = elements(&list["items"]).iter().filter(|object| selects_pods(object, &set));
        found.extend(selecting.map(|json| (SourceRef(kind, name(json).to_owned()), json.clone())));
    }
    found.push((SourceRef(SourceKind::StatefulSet, adopter.name.to_owned()), set));

    let live = |json: Value| LiveObject {
        metadata: Deserialize::deserialize(&json["metadata"]).unwrap_or_default(),
        json,
    };
    Ok(found.into_iter().map(|(object, json)| (object, live(json))).collect())
}

/// The manifest of an existing resource. That of a finished adoption also creates the ensemble in another Kubernetes.
fn manifest_of(cluster: &ClusterResource) -> Result<String, Failure> {
    let name = cluster.name();
    let is_current = cluster.status.observed_generation == cluster.metadata.generation;
    let is_open =
        cluster.spec.adopt.as_ref().is_some_and(|adopt| adopt.goal != Some(AdoptionGoal::Finish));
    let adoption = cluster.status.adoption.as_ref();
    let is_plain = adoption.is_none() && cluster.spec.compatibility.is_some();
    let spec = match adoption.and_then(|adoption| adoption.plain_spec.as_ref()) {
        Some(spec) if is_current => spec,
        _ if is_plain || is_open => &cluster.json["spec"],
        _ => {
            let text = format!(
                "the ZooKeeperCluster {name} already exists. If it adopts an ensemble, \
                 wait until the adoption is finished and the cluster is Ready"
            );
            return Err(Failure::new(Exit::Failed, text));
        }
    };
    let mut metadata = json!({"name": name, "namespace": cluster.namespace()});
    if let Some(labels) = &cluster.metadata.labels {
        metadata["labels"] = json!(labels);
    }
    let manifest = json!({"apiVersion": format!("{GROUP}/v1beta1"), "kind": "ZooKeeperCluster", "metadata": metadata, "spec": spec});
    to_text(&manifest)
}

/// The manifest as YAML, or as JSON if kubectl could mistake one of its strings for a boolean.
fn to_text(manifest: &Value) -> Result<String, Failure> {
    let yaml = serde_norway::to_string(manifest)
        .map_err(|error| Failure::new(Exit::Failed, error.to_string()))?;

    // kubectl reads YAML 1.1, in which these words are booleans. JSON has no such doubt.
    let text = manifest.to_string().to_lowercase();
    let is_ambiguous = ["y", "n", "yes", "no", "on", "off"]
        .iter()
        .any(|word| text.contains(&format!("\"{word}\"")));
    Ok(if is_ambiguous { format!("{manifest:#}\n") } else { yaml })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_holding_adoption_can_be_finished_and_a_finished_one_can_not_return() {
        let allows = |phase: &str, goal| {
            let adoption = json!({"phase": phase, "plan": "", "movedMembers": 0});
            check_goal(&json!({"status": {"adoption": adoption}}).into(), goal).is_ok()
        };
        assert!(allows("Holding", AdoptionGoal::Finish) && allows("Refused", AdoptionGoal::Revert));
        assert!(
            !allows("MovingIn", AdoptionGoal::Finish) && !allows("Finished", AdoptionGoal::Revert)
        );
    }

    #[test]
    fn only_a_finished_adoption_gets_a_manifest_of() {
        let with = |plain_spec: Value| {
            let adoption = json!({"phase": "Finished", "plan": "", "movedMembers": 3, "plainSpec": plain_spec});
            manifest_of(
                &json!({"metadata": {"name": "zk"}, "status": {"adoption": adoption}}).into(),
            )
        };
        assert!(with(json!({"replicas": 3})).unwrap().ends_with("spec:\n  replicas: 3\n"));
        assert!(with(json!({"config": {"forceSync": "yes"}})).unwrap().contains(r#""yes""#));
        assert!(with(Value::Null).unwrap_err().message.contains("already exists"));
    }
}
