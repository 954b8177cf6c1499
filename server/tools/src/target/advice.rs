//! What the advice for an undo must know about a target.

use super::{DevEnsemble, Route, SUPERUSER, Stream, Target};
use futures::future::join_all;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use zk_client::{Login, within};

impl Target {
    pub(super) fn is_superuser(&self) -> bool {
        matches!(&self.login, Some(Login::Digest(proof)) if proof.split(':').next() == Some(SUPERUSER))
    }

    /// Removes options and their values from later advice.
    pub(super) fn deselect(&mut self, options: &[&str]) {
        while let Some(at) = self.selection.iter().position(|it| options.contains(&it.as_str())) {
            self.selection.drain(at..self.selection.len().min(at + 2));
        }
    }

    /// As [`Target::command`], for a tool that needs the superuser.
    pub(crate) fn superuser_command(&self, tool: &str, arguments: &[&str]) -> String {
        let mut target = self.clone();
        if self.kubernetes().is_none() && !self.is_superuser() {
            target.deselect(&["--user", "--password-file"]);
            target.selection.retain(|word| word != "--digest");
            let uses_dev = target.selection.is_empty() && DevEnsemble::find().is_some();
            if !uses_dev {
                target.selection.extend(["--user", SUPERUSER].map(str::to_owned));
            }
        }
        target.command(tool, arguments)
    }

    /// Whether the servers that answer `srvr` at once are all Apache's, which have no undo.
    pub(crate) async fn is_apache(&self) -> bool {
        let Route::Direct { servers, uses_tls, .. } = &self.route else {
            return false;
        };
        let first_line = |mut stream: Stream| async move {
            stream.write_all(b"srvr").await?;
            stream.flush().await?;
            BufReader::new(stream.take(1024)).lines().next_line().await
        };
        let servers = servers.endpoints(*uses_tls);
        let ask = |server| within(Duration::from_secs(1), self.connect(server, first_line));
        let lines = join_all(servers.iter().map(ask)).await.into_iter().flatten().flatten();
        let versions = Vec::from_iter(lines.filter(|line| line.starts_with("Zookeeper version: ")));
        !versions.is_empty() && !versions.iter().any(|line| has_own_version(line))
    }
}

/// After the hyphen, this server has its own version, and Apache's has a commit (`Version.java`).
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
        assert_eq!(versions.map(|it| has_own_version(&line(it))), [true, false, false]);
    }
}
