//! Whole command lines, for a person to paste into a shell.

use super::{DevEnsemble, Endpoint, Kubectl, Kubernetes, Route, SUPERUSER, Target, option_words};
use crate::text::shell_quoted;
use futures::future::join_all;
use serde_json::{Value, json};
use std::io;
use std::time::Duration;
use zk_admin_api::api_group::CLUSTERS;
use zk_client::{Login, four_letter_word};
use zk_protocol::server_list::HostPort;

fn shell_line(words: Vec<&str>) -> String {
    Vec::from_iter(words.into_iter().map(shell_quoted)).join(" ")
}

impl Kubectl {
    /// The options that select this context and kubeconfig again. They name even the current
    /// context, because another one may be current when a person pastes the command.
    pub(super) fn selection(&self) -> Vec<String> {
        option_words([
            ("--context", self.context.clone()),
            ("--kubeconfig", self.kubeconfig.clone()),
        ])
    }

    /// The command line that runs kubectl with `arguments` in this context and namespace.
    pub(crate) fn advice(&self, arguments: &[&str]) -> String {
        let (mut words, selection) = ([&["kubectl"], arguments].concat(), self.selection());
        words.extend(self.namespace.iter().flat_map(|namespace| ["-n", namespace]));
        words.extend(selection.iter().map(String::as_str));
        shell_line(words)
    }
}

impl Kubernetes {
    /// The command line that applies kubectl's `verb` to this ZooKeeperCluster. It uses the
    /// resource's full name, because pravega's resource has the same short names.
    pub(crate) fn command(&self, verb: &str, options: &[&str]) -> String {
        self.kubectl.advice(&[&[verb, CLUSTERS, self.name()], options].concat())
    }

    /// The command line that changes these fields of the spec, and no others.
    pub(crate) fn patch_command(&self, spec: &Value) -> String {
        self.command("patch", &["--type", "merge", "-p", &json!({"spec": spec}).to_string()])
    }
}

impl Target {
    /// The command line that runs `tool` on this ensemble, with the same connection options.
    pub fn command(&self, tool: &str, arguments: &[&str]) -> String {
        let own_name = std::env::args_os().next().unwrap_or_default();
        let own_name = own_name.to_string_lossy();
        let mut words = match self.kubernetes() {
            Some(cluster) => vec!["kubectl", "zk", tool, "-n", cluster.namespace(), cluster.name()],
            None if self.local.is_some() && std::env::var_os("SUDO_USER").is_some() => {
                vec!["sudo", &own_name, tool]
            }
            None => vec![&own_name, tool],
        };
        words.extend(self.selection.iter().map(String::as_str));
        words.extend(arguments);
        shell_line(words)
    }

    /// Whether the login names the superuser. This does not check the password.
    pub(super) fn is_superuser(&self) -> bool {
        matches!(&self.login, Some(Login::Digest(proof)) if proof.split(':').next() == Some(SUPERUSER))
    }

    /// Removes options and their values from later advice.
    pub(super) fn deselect(&mut self, options: &[&str]) {
        while let Some(at) = self.selection.iter().position(|word| options.contains(&word.as_str()))
        {
            self.selection.drain(at..self.selection.len().min(at + 2));
        }
    }

    /// The command line for a tool that needs the superuser. Unlike [`Target::command`], it selects
    /// `--user super` where the current options would not log in as the superuser.
    pub(crate) fn superuser_command(&self, tool: &str, arguments: &[&str]) -> String {
        let mut target = self.clone();
        if self.kubernetes().is_none() && self.observer.is_none() && !self.is_superuser() {
            target.deselect(&["--user", "--password-file"]);
            target.selection.retain(|word| word != "--digest");
            let uses_dev =
                target.selection.is_empty() && matches!(DevEnsemble::find(), Ok(Some(_)));
            if !uses_dev {
                target.selection.extend(["--user", SUPERUSER].map(str::to_owned));
            }
        }
        target.command(tool, arguments)
    }

    /// Sends a four-letter word to each server of the connect string.
    pub(crate) async fn ask_servers(&self, word: &str) -> Vec<(HostPort, io::Result<String>)> {
        let Route::Direct { servers, uses_tls, .. } = &self.route else {
            return Vec::new();
        };
        let ask = async |server: Endpoint| {
            let answer = self.connect(&server, |stream| four_letter_word(stream, word)).await;
            (server.address, answer)
        };
        join_all(servers.endpoints(*uses_tls).into_iter().map(ask)).await
    }

    /// Whether the servers that answer `srvr` at once are all Apache's, which have no undo.
    pub async fn is_apache(&self) -> bool {
        let impatient = self.with_timeout(Duration::from_secs(1));
        let answers = impatient.ask_servers("srvr").await;

        let lines = answers.iter().filter_map(|(_, answer)| answer.as_ref().ok()?.lines().next());
        let versions = Vec::from_iter(lines.filter(|line| line.starts_with("Zookeeper version: ")));
        !versions.is_empty() && !versions.iter().any(|line| has_own_version(line))
    }
}

/// Whether the version line of `srvr` is Zabra's. After the hyphen, Zabra has its own version
/// number, and Apache's server has a commit (`Version.java`).
fn has_own_version(line: &str) -> bool {
    line.split(['-', ','])
        .nth(1)
        .is_some_and(|revision| revision.contains('.') && revision.starts_with(char::is_numeric))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_tells_this_server_from_apaches() {
        let versions =
            [zk_admin_api::member::VERSION, "3.9.3-c26634f34490bb0e", "3.8.0-${mvngit.commit.id}"];
        let line = |version| format!("Zookeeper version: {version}, built on 2024-10-17 23:21 UTC");
        assert_eq!(versions.map(|version| has_own_version(&line(version))), [true, false, false]);
    }
}
