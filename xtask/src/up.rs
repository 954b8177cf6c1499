//! `cargo xtask up` and `down`: a Kubernetes cluster with the operator and an example ensemble.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use fs_err as fs;
use local_cluster::progress::{Progress, Step};
use local_cluster::project::Project;
use local_cluster::tools::Tools;
use local_cluster::{Cluster, command};
use serde_json::Value;
use zk_admin_api::api_group::CLUSTERS;

use crate::image::{self, Images};
use crate::kubectl::Target;
use crate::names::{CHART, DEFAULT_INSTANCE, OPERATOR, OPERATOR_NAMESPACE};

/// The example that `up` applies.
pub(crate) const EXAMPLE: &str = "deploy/examples/small.yaml";

/// The name of the ensemble in the example. Its namespace is `default`.
const EXAMPLE_NAME: &str = "demo";

/// An ensemble is usually Ready within seconds. Pulling an image can take minutes.
const READY_TIMEOUT: Duration = Duration::from_secs(300);

/// The options of `up`.
#[derive(Debug, Clone, Args)]
pub(crate) struct UpOptions {
    /// Use the cluster of this kubeconfig context instead of a local cluster
    #[arg(long)]
    context: Option<String>,
    /// With --context: push the images to this registry; needed unless the cluster is one of kind, k3d or minikube
    #[arg(long, requires = "context")]
    registry: Option<String>,
    /// Use optimised programs for amd64, as in a release; the build takes three times as long
    #[arg(long)]
    release: bool,
    /// Use zabra and zabra-operator from this directory instead of building them
    #[arg(long, value_name = "DIR", conflicts_with = "release")]
    programs: Option<PathBuf>,
    /// Do not install the operator
    #[arg(long)]
    cluster_only: bool,
    /// With --cluster-only: do not build the images
    #[arg(long, requires = "cluster_only", conflicts_with = "context")]
    no_image: bool,
    /// Keep the local cluster's data in memory, which is faster
    #[arg(long, conflicts_with = "context")]
    memory: bool,
}

/// Creates the cluster, installs the operator and creates an ensemble. Skips what exists.
pub(crate) fn up(
    project: &Project,
    progress: &Progress,
    instance: &str,
    options: &UpOptions,
) -> Result<()> {
    ensure!(
        cfg!(target_os = "linux"),
        "`up` builds programs for Linux, so it needs Linux. To run members without Kubernetes: cargo run -p zabra -- dev"
    );
    let build_images = || match (&options.programs, options.release) {
        (_, true) => image::build(project, progress),
        (Some(programs), _) => image::debug::build(project, progress, programs),
        (None, _) => {
            let programs = image::debug::build_programs(project, progress)?;
            image::debug::build(project, progress, &programs)
        }
    };
    let (target, image) = match &options.context {
        Some(name) => {
            let target = Target::context(project, progress, name)?;
            let server =
                load_images(progress, name, options.registry.as_deref(), &build_images()?)?;
            Target::save_context(project, instance, name)?;
            (target, server)
        }
        None => {
            suggest_existing_clusters(project, progress)?;
            Cluster::check_platform()?;
            // The cluster starts after the build, because it uses the CPU even while it is idle.
            let images = thread::scope(|scope| {
                let images = scope.spawn(|| (!options.no_image).then(build_images).transpose());
                if let Err(error) = Cluster::install(project, progress) {
                    // `Cluster::start` tries again after the build.
                    progress.note(&format!("{error:#}"));
                }
                images.join().expect("the build does not panic")
            })?;
            let cluster = Cluster::start(project, progress, instance, options.memory)?;
            Target::delete_saved_context(project, instance)?;
            let Some(images) = images else {
                return Ok(());
            };
            import_images(progress, &cluster, &images)?;
            let [server, _] = images.references();
            (Target::local(&cluster), server)
        }
    };
    if options.cluster_only {
        return Ok(());
    }
    install_operator(project, progress, &target, &image)?;
    apply_example(project, progress, &target, &image)?;
    print_usage(&target, instance)
}

/// Before the first build of a local cluster, prints the commands to use existing clusters instead.
fn suggest_existing_clusters(project: &Project, progress: &Progress) -> Result<()> {
    if command::find("kubectl").is_none() || Tools::in_cache(project)?.is_some() {
        return Ok(());
    }
    let contexts =
        command::output(Command::new("kubectl").args(["config", "get-contexts", "--output=name"]));
    let contexts = contexts.unwrap_or_default();
    let is_supported = |name: &&str| load_command(name, Path::new("")).is_some();
    for name in contexts.lines().filter(is_supported) {
        progress.note(&format!(
            "to use your cluster {name} instead of a new one: cargo xtask up --context {name}"
        ));
    }
    Ok(())
}

/// Imports the images into a local cluster, unless it has them.
fn import_images(progress: &Progress, cluster: &Cluster, images: &Images) -> Result<()> {
    let marker = cluster.dir().join("image-tag");
    if fs::read_to_string(&marker).is_ok_and(|tag| tag == images.unique_tag) {
        return Ok(());
    }
    progress.step(&format!("Import the images {}", images.unique_tag), |_| {
        cluster.import_images(&images.tar)
    })?;
    Ok(fs::write(&marker, &images.unique_tag)?)
}

/// Makes the images available in the user's cluster and returns the name of the server's image there.
fn load_images(
    progress: &Progress,
    context: &str,
    registry: Option<&str>,
    images: &Images,
) -> Result<String> {
    let references = images.references();
    if let Some(registry) = registry {
        let remote = references.each_ref().map(|local| {
            let name = local.rsplit('/').next().unwrap_or(local);
            format!("{}/{name}", registry.trim_end_matches('/'))
        });
        for (local, remote) in references.iter().zip(&remote) {
            progress.step(&format!("Push {remote}"), |_| push(&images.tar, local, remote))?;
        }
        let [server, _] = remote;
        return Ok(server);
    }
    let Some(mut load) = load_command(context, &images.tar) else {
        bail!(
            "{context} is not a context of kind, k3d or minikube: push the images to a registry \
             with --registry"
        );
    };
    let step = format!("Load the images {} into {context}", images.unique_tag);
    progress.step(&step, |_| command::run(&mut load))?;
    let [server, _] = references;
    Ok(server)
}

/// The command that loads a docker-archive into a cluster of kind, k3d or minikube. The name of the context shows
/// which of them it is.
fn load_command(context: &str, tar: &Path) -> Option<Command> {
    let (program, arguments, cluster) = if let Some(name) = context.strip_prefix("kind-") {
        let cluster = Some(format!("--name={name}"));
        ("kind", ["load", "image-archive"], cluster)
    } else if let Some(name) = context.strip_prefix("k3d-") {
        let cluster = Some(format!("--cluster={name}"));
        ("k3d", ["image", "import"], cluster)
    } else if context == "minikube" {
        ("minikube", ["image", "load"], None)
    } else {
        return None;
    };
    let mut command = Command::new(program);
    command.args(arguments).arg(tar).args(cluster);
    Some(command)
}

/// Pushes an image of a docker-archive with skopeo, docker or podman.
fn push(tar: &Path, local: &str, remote: &str) -> Result<()> {
    if command::find("skopeo").is_some() {
        let from = format!("docker-archive:{}:{local}", tar.display());
        let to = format!("docker://{remote}");
        return command::run(Command::new("skopeo").args(["copy", &from, &to]));
    }
    let Some(engine) =
        ["docker", "podman"].into_iter().find(|engine| command::find(engine).is_some())
    else {
        bail!("install skopeo, docker or podman to push the images");
    };
    command::run(Command::new(engine).args(["load", "--input"]).arg(tar))?;
    command::run(Command::new(engine).args(["tag", local, remote]))?;
    command::run(Command::new(engine).args(["push", remote]))
}

fn install_operator(
    project: &Project,
    progress: &Progress,
    target: &Target,
    image: &str,
) -> Result<()> {
    let (repository, tag) = image.rsplit_once(':').context("the image has no tag")?;
    progress.step("Install the operator", |_| {
        command::run(
            target
                .helm()
                .args(["upgrade", "--install", OPERATOR])
                .arg(project.root.join(CHART))
                .args(["--namespace", OPERATOR_NAMESPACE, "--create-namespace"])
                .arg(format!(
                    "--set-string=image.repository={repository}-operator,image.tag={tag}"
                )),
        )?;
        let seconds = READY_TIMEOUT.as_secs();
        command::run(target.kubectl().args([
            "rollout",
            "status",
            &format!("deployment/{OPERATOR}"),
            &format!("--namespace={OPERATOR_NAMESPACE}"),
            &format!("--timeout={seconds}s"),
        ]))
    })
}

fn apply_example(
    project: &Project,
    progress: &Progress,
    target: &Target,
    image: &str,
) -> Result<()> {
    progress.step("Apply the example", |_| {
        command::run(target.kubectl().args(["apply", "--filename"]).arg(project.root.join(EXAMPLE)))
    })?;
    progress.step("Wait until the ensemble is Ready", |step| wait_until_ready(target, image, step))
}

fn wait_until_ready(target: &Target, image: &str, step: &Step) -> Result<()> {
    let deadline = Instant::now() + READY_TIMEOUT;
    loop {
        let resource = get(target, CLUSTERS)?.unwrap_or_default();
        let readiness = Readiness::new(&resource);
        // The ensemble can also be Ready while its members still run a previous image.
        let is_updated = get(target, "statefulsets.apps")?
            .is_some_and(|set| !resource["spec"]["image"].is_null() || is_rolled_out(&set, image));
        if readiness.ready && is_updated {
            return Ok(());
        }
        step.detail(&readiness.text);
        if Instant::now() > deadline {
            bail!(
                "{EXAMPLE_NAME} is not Ready after {} s: {}\nfor details: cargo xtask kubectl describe \
                 zk {EXAMPLE_NAME}",
                READY_TIMEOUT.as_secs(),
                readiness.text
            );
        }
        thread::sleep(Duration::from_millis(500));
    }
}

/// The example's object of a kind, if it exists.
fn get(target: &Target, kind: &str) -> Result<Option<Value>> {
    let text = command::output(target.kubectl().args([
        "get",
        kind,
        EXAMPLE_NAME,
        "--namespace=default",
        "--ignore-not-found",
        "--output=json",
    ]))?;
    if text.trim().is_empty() {
        return Ok(None);
    }
    let value = serde_json::from_str(&text).context("parse the output of kubectl")?;
    Ok(Some(value))
}

/// Returns whether the template of a StatefulSet has the image, and all pods are updated to the template.
fn is_rolled_out(set: &Value, image: &str) -> bool {
    let containers = set["spec"]["template"]["spec"]["containers"].as_array();
    let has_image =
        containers.is_some_and(|all| all.iter().any(|container| container["image"] == image));
    let status = &set["status"];
    has_image
        && status["observedGeneration"] == set["metadata"]["generation"]
        && status["updatedReplicas"] == set["spec"]["replicas"]
}

/// The progress of an ensemble, from the status of its resource.
#[derive(Debug, PartialEq, Eq)]
struct Readiness {
    ready: bool,
    text: String,
}

impl Readiness {
    fn new(resource: &Value) -> Readiness {
        let status = &resource["status"];
        let condition = status["conditions"]
            .as_array()
            .and_then(|all| all.iter().find(|condition| condition["type"] == "Ready"));
        // The status may describe an older generation of the spec.
        let is_current = status["observedGeneration"] == resource["metadata"]["generation"];
        let count = |name: &str| status[name].as_u64().unwrap_or(0);
        let message = condition
            .and_then(|condition| condition["message"].as_str())
            .unwrap_or("no status yet");
        Readiness {
            ready: is_current && condition.is_some_and(|condition| condition["status"] == "True"),
            text: format!(
                "{} of {} voters ready, {message}",
                count("readyReplicas"),
                count("replicas")
            ),
        }
    }
}

fn print_usage(target: &Target, instance: &str) -> Result<()> {
    let table = command::output(target.kubectl().args([
        "get",
        &format!("{CLUSTERS},pods"),
        "--namespace=default",
    ]))?;
    let option = match instance {
        DEFAULT_INSTANCE => String::new(),
        other => format!(" --instance {other}"),
    };
    println!(
        "{table}\n\
         address in the cluster:       {EXAMPLE_NAME}-client.default.svc:2181\n\
         forward a port to a member:   cargo xtask{option} kubectl port-forward service/{EXAMPLE_NAME}-client 2181\n\
         run kubectl:                  cargo xtask{option} kubectl get zk\n\
         delete everything:            cargo xtask{option} down"
    );
    Ok(())
}

/// Deletes everything that `up` created.
pub(crate) fn down(project: &Project, progress: &Progress, instance: &str) -> Result<()> {
    if let Some(name) = Target::saved_context(project, instance) {
        let target = Target::context(project, progress, &name)?;
        uninstall(project, progress, &target)?;
        return Target::delete_saved_context(project, instance);
    }
    Cluster::delete(project, progress, instance)
}

fn uninstall(project: &Project, progress: &Progress, target: &Target) -> Result<()> {
    progress.step("Delete the example and the operator", |_| {
        let has_crd = command::succeeds(target.kubectl().args(["get", "crd", CLUSTERS]));
        if has_crd {
            command::run(
                target
                    .kubectl()
                    .args(["delete", "--ignore-not-found", "--filename"])
                    .arg(project.root.join(EXAMPLE)),
            )?;
        }
        command::run(target.helm().args([
            "uninstall",
            OPERATOR,
            "--ignore-not-found",
            "--namespace",
            OPERATOR_NAMESPACE,
        ]))
    })?;
    progress.note(
        "the CustomResourceDefinitions and the retained volumes and Secrets were not deleted",
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_load_command_depends_on_the_context_s_name() {
        let tar = Path::new("/t/zabra.tar");
        let load = |context| load_command(context, tar).map(|command| command::display(&command));
        assert_eq!(
            load("kind-dev").as_deref(),
            Some("kind load image-archive /t/zabra.tar --name=dev")
        );
        assert_eq!(load("k3d-dev").as_deref(), Some("k3d image import /t/zabra.tar --cluster=dev"));
        assert_eq!(load("minikube").as_deref(), Some("minikube image load /t/zabra.tar"));
        assert_eq!(load("production"), None);
    }

    #[test]
    fn an_image_is_rolled_out_when_all_pods_have_it() {
        let mut set = json!({
            "metadata": {"generation": 2},
            "spec": {"replicas": 3, "template": {"spec": {"containers": [{"image": "a:2"}]}}},
            "status": {"observedGeneration": 2, "updatedReplicas": 2},
        });
        assert!(!is_rolled_out(&set, "a:2"), "one pod is not updated");
        set["status"]["updatedReplicas"] = json!(3);
        assert!(is_rolled_out(&set, "a:2"));
        assert!(!is_rolled_out(&set, "a:3"), "the template is not updated");
    }

    #[test]
    fn a_status_of_an_older_generation_is_not_ready() {
        let mut resource = json!({
            "metadata": {"generation": 2},
            "status": {
                "observedGeneration": 1, "readyReplicas": 3, "replicas": 3,
                "conditions": [{"type": "Ready", "status": "True", "message": "all serve"}],
            },
        });
        assert!(!Readiness::new(&resource).ready);
        resource["status"]["observedGeneration"] = json!(2);
        let readiness = Readiness::new(&resource);
        assert!(readiness.ready);
        assert_eq!(readiness.text, "3 of 3 voters ready, all serve");
        assert!(!Readiness::new(&json!({"metadata": {"generation": 1}})).ready);
    }
}
