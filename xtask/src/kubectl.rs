//! Runs kubectl and Helm on the cluster that `up` uses.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, bail};
use fs_err as fs;
use local_cluster::progress::Progress;
use local_cluster::project::Project;
use local_cluster::tools::Tools;
use local_cluster::{Cluster, command};

/// The cluster that `up` uses, with the programs to control it.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    access: Access,
    kubectl: PathBuf,
    helm: PathBuf,
}

#[derive(Debug, Clone)]
enum Access {
    /// A context of the user's kubeconfig.
    Context(String),
    /// The kubeconfig of a local cluster.
    Kubeconfig(PathBuf),
}

impl Target {
    /// The cluster that the instance's last `up` used.
    pub(crate) fn current(
        project: &Project,
        progress: &Progress,
        instance: &str,
    ) -> Result<Target> {
        match Target::saved_context(project, instance) {
            Some(name) => Target::context(project, progress, &name),
            None => Ok(Target::local(&Cluster::find(project, instance)?)),
        }
    }

    /// A local cluster.
    pub(crate) fn local(cluster: &Cluster) -> Target {
        Target {
            access: Access::Kubeconfig(cluster.kubeconfig()),
            kubectl: cluster.tool("kubectl"),
            helm: cluster.tool("helm"),
        }
    }

    /// The cluster of a context of the user's kubeconfig. Uses the installed kubectl and Helm if there are any.
    pub(crate) fn context(project: &Project, progress: &Progress, name: &str) -> Result<Target> {
        let find_or_install = |program: &str| match command::find(program) {
            Some(path) => Ok(path),
            None => Tools::install(project, progress)
                .map(|tools| tools.path(program))
                .with_context(|| format!("install {program}")),
        };
        Ok(Target {
            access: Access::Context(name.to_owned()),
            kubectl: find_or_install("kubectl")?,
            helm: find_or_install("helm")?,
        })
    }

    /// The context that the instance's last `up` used, unless it used a local cluster.
    pub(crate) fn saved_context(project: &Project, instance: &str) -> Option<String> {
        let text = fs::read_to_string(context_file(project, instance)).ok()?;
        Some(text.trim().to_owned()).filter(|name| !name.is_empty())
    }

    /// Saves the context for the commands `kubectl`, `helm` and `down`.
    pub(crate) fn save_context(project: &Project, instance: &str, name: &str) -> Result<()> {
        fs::create_dir_all(&project.state)?;
        Ok(fs::write(context_file(project, instance), name)?)
    }

    /// Deletes the saved context.
    pub(crate) fn delete_saved_context(project: &Project, instance: &str) -> Result<()> {
        let path = context_file(project, instance);
        if path.exists() {
            fs::remove_file(path)?;
        }
        Ok(())
    }

    /// kubectl with the options to access the cluster.
    pub(crate) fn kubectl(&self) -> Command {
        self.command(&self.kubectl, "--context")
    }

    /// Helm with the options to access the cluster.
    pub(crate) fn helm(&self) -> Command {
        self.command(&self.helm, "--kube-context")
    }

    fn command(&self, program: &PathBuf, context_option: &str) -> Command {
        let mut command = Command::new(program);
        match &self.access {
            Access::Context(name) => command.arg(format!("{context_option}={name}")),
            // kubectl finds its plugins only if their name is the first argument, so this is not an option.
            Access::Kubeconfig(path) => command.env("KUBECONFIG", path),
        };
        command
    }
}

fn context_file(project: &Project, instance: &str) -> PathBuf {
    project.state.join(format!("{instance}.context"))
}

/// Replaces this process by the command. Returns only if that fails.
pub(crate) fn exec(mut command: Command, arguments: &[OsString]) -> Result<()> {
    let error = command.args(arguments).exec();
    bail!("start {}: {error}", command::display(&command))
}
