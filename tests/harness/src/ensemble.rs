//! Ensembles on the loopback interface.

use crate::{
    Client, Connect, Context as _, Outcome, PATIENCE, Programs, Server, free_ports, scratch,
    wait_for,
};
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use tempfile::TempDir;

/// Servers of one ensemble, or a standalone server, in a directory of their own.
#[derive(Debug)]
pub struct Ensemble {
    /// The servers; the first one has the id 1.
    pub members: Vec<Server>,
    dir: TempDir,
}

#[allow(clippy::missing_errors_doc)]
impl Ensemble {
    /// Writes the configurations and starts no server.
    ///
    /// Each letter of `layout` is a server: `S` runs this project's program, `J` Java's; a small
    /// letter is an observer. A single server is standalone unless `config` has
    /// `standaloneEnabled=false`.
    ///
    /// `config` has lines for every `zoo.cfg`. They take the place of the defaults below, and `DIR`
    /// in them stands for the server's directory.
    ///
    /// Unless `config` has `db.autocreate`, Zabra's members get the file `initialize`. So a test may start
    /// only some of them.
    pub fn configure(programs: &Programs, layout: &str, config: &str) -> Outcome<Self> {
        let dir = scratch().map_err(|error| format!("can't create a directory: {error}"))?;
        Self::configure_in(dir, programs, layout, config)
    }

    /// The same in a given directory, for tests that need a real disk or files of their own.
    pub fn configure_in(
        dir: TempDir,
        programs: &Programs,
        layout: &str,
        config: &str,
    ) -> Outcome<Self> {
        let ports = free_ports(layout.len() * 4);
        let mut members = Vec::new();
        let mut servers = String::new();
        for ((id, letter), ports) in (1..).zip(layout.chars()).zip(ports.chunks(4)) {
            let client = SocketAddr::from((Ipv4Addr::LOCALHOST, ports[0]));
            let home = dir.path().join(format!("member-{id}"));
            let mut server = Server::new(id, programs.by_letter(letter)?, home, client);
            server.admin_port = ports[1];
            server.quorum_port = ports[2];
            server.election_port = ports[3];
            server.is_observer = letter.is_ascii_lowercase();
            let role = if server.is_observer { ":observer" } else { "" };
            servers += &format!("server.{id}=127.0.0.1:{}:{}{role}\n", ports[2], ports[3]);
            members.push(server);
        }
        if members.len() == 1 && !config.contains("standaloneEnabled=false") {
            servers.clear();
        }
        for member in &members {
            member
                .write_config(&servers, config)
                .map_err(|error| format!("can't write the configuration of {member}: {error}"))?;
        }
        Ok(Ensemble { members, dir })
    }

    /// Writes the configurations, starts all servers and waits until they serve.
    pub fn start(programs: &Programs, layout: &str, config: &str) -> Outcome<Self> {
        let mut ensemble = Self::configure(programs, layout, config)?;
        ensemble.start_all()?;
        Ok(ensemble)
    }

    /// Deletes the files `initialize`, so that the first start is that of a user who knows nothing of them.
    pub fn remove_initialize_files(&self) -> Outcome {
        let mut ours = self.members.iter().filter(|member| !member.is_java());
        ours.try_for_each(|member| {
            fs::remove_file(member.dir.join("data/initialize")).context(member)
        })
    }

    /// Starts the servers that do not run, and waits until all serve.
    pub fn start_all(&mut self) -> Outcome {
        for member in &mut self.members {
            if !member.is_running() {
                member.start()?;
            }
        }
        self.wait_until_all_serve()
    }

    /// Restarts the servers one after another, each with `remove` deleted from its `zoo.cfg` and with
    /// `add` at the end.
    pub fn restart_each_with(&mut self, remove: &str, add: &str) -> Outcome {
        for index in 0..self.members.len() {
            let member = &mut self.members[index];
            member.stop()?;
            member.edit_config(|text| text.replace(remove, "") + add)?;
            self.start_all()?;
        }
        Ok(())
    }

    /// Starts servers that are all stopped and have equal disks so that the last voter leads.
    pub fn start_led_by_the_last_voter(&mut self) -> Outcome {
        let indexes = 0..self.members.len();
        let mut voters =
            indexes.filter(|index| !self.members[*index].is_observer).collect::<Vec<_>>();
        let last = voters.pop().ok_or("the ensemble has no voter")?;
        // The highest id wins among the voters that reach a quorum. So the last voter completes the
        // first quorum: if it had to wait for another one, a third could reach that one first.
        // Of more than three, Apache's members start first, because ours gives way to another of ours that reaches a
        // quorum sooner.
        if voters.len() > 2 {
            voters.sort_by_key(|index| !self.members[*index].is_java());
        }
        let others = &voters[..voters.len().div_ceil(2)];
        for index in others {
            self.members[*index].start()?;
        }
        for member in others.iter().map(|index| &self.members[*index]) {
            wait_for(&format!("{member} to listen"), PATIENCE, || member.ask("srvr"))?;
        }
        self.members[last].start()?;
        let leader = self.leader()?;
        if leader != last {
            let (expected, found) = (&self.members[last], &self.members[leader]);
            return Err(format!("{found} leads in place of {expected}"));
        }
        self.start_all()
    }

    /// Makes one of three running voters the leader, and waits until all serve. It wins because the
    /// only other voter in the election has missed a transaction.
    pub fn elect(&mut self, index: usize) -> Outcome {
        let leader = self.leader()?;
        if leader == index {
            return Ok(());
        }
        let third = 3 - leader - index;
        self.members[third].kill();
        Client::connect(self.members[index].client, &Connect::default()).context("a session")?;
        self.members[leader].kill();
        self.members[third].start()?;
        self.members[index].wait_for_mode("leader")?;
        self.start_all()
    }

    /// The directory of all servers.
    #[must_use]
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The connect string with all servers.
    #[must_use]
    pub fn connect_string(&self) -> String {
        let addresses = self.members.iter().map(|member| member.client.to_string());
        addresses.collect::<Vec<_>>().join(",")
    }

    /// Waits until a server leads, and returns its index.
    pub fn leader(&self) -> Outcome<usize> {
        self.leader_except(None)
    }

    /// Waits until a server other than `former` leads, and returns its index.
    pub fn leader_except(&self, former: Option<usize>) -> Outcome<usize> {
        wait_for("a leader", PATIENCE, || {
            (0..self.members.len())
                .filter(|index| Some(*index) != former)
                .find(|index| self.members[*index].mode().as_deref() == Some("leader"))
        })
    }

    /// The indexes of the servers that follow.
    #[must_use]
    pub fn followers(&self) -> Vec<usize> {
        (0..self.members.len())
            .filter(|index| self.members[*index].mode().as_deref() == Some("follower"))
            .collect()
    }

    /// Waits until every server that runs serves.
    pub fn wait_until_all_serve(&mut self) -> Outcome {
        let mut running = self.members.iter_mut().filter(|member| member.is_running());
        running.try_for_each(Server::wait_until_it_serves)
    }

    /// Copies all files of the ensemble to a directory, for a person to look at.
    pub fn keep(&self, to: &Path) -> Outcome {
        let copied =
            std::process::Command::new("cp").arg("-a").args([self.dir.path(), to]).status();
        match copied {
            Ok(status) if status.success() => Ok(()),
            failed => Err(format!("can't copy to {}: {failed:?}", to.display())),
        }
    }
}

/// A test that fails shows the ends of all logs.
impl Drop for Ensemble {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for member in &self.members {
                eprintln!("{}", member.log_tail(40));
            }
        }
    }
}

#[allow(clippy::missing_errors_doc)]
impl Server {
    /// Changes its `zoo.cfg`. Most keys take effect when it starts.
    pub fn edit_config(&self, edit: impl FnOnce(String) -> String) -> Outcome {
        let path = self.dir.join("zoo.cfg");
        let text = fs::read_to_string(&path).context(path.display())?;
        fs::write(&path, edit(text)).context(path.display())
    }

    /// Puts `0.0.0.0` in its own `server.N`, as many configurations for containers do.
    pub fn list_itself_by_wildcard(&self) -> Outcome {
        let own = |host| format!("server.{}={host}:", self.id);
        self.edit_config(|text| text.replace(&own("127.0.0.1"), &own("0.0.0.0")))
    }

    /// Writes `jaas.conf`, with which a member logs in to others by `password` and accepts `secret`.
    pub fn write_jaas_file(&self, password: &str) -> Outcome {
        let class = "org.apache.zookeeper.server.auth.DigestLoginModule";
        let text = format!(
            "QuorumServer {{ {class} required user_member=\"secret\"; }};\n\
             QuorumLearner {{ {class} required username=\"member\" password=\"{password}\"; }};\n"
        );
        let path = self.dir.join("jaas.conf");
        fs::write(&path, text).context(path.display())
    }

    /// Writes `zoo.cfg` and `data/myid`.
    fn write_config(&self, servers: &str, config: &str) -> std::io::Result<()> {
        let data = self.dir.join("data");
        let role = if self.is_observer { "peerType=observer\n" } else { "" };
        // In memory, allocating the usual 64 MiB of a log takes so long on a busy machine that a follower leaves
        // its leader.
        let defaults = format!(
            "tickTime=500\ninitLimit=40\nsyncLimit=12\npreAllocSize=1024\ndataDir={}\nclientPort={}\n\
             clientPortAddress=127.0.0.1\nadmin.enableServer={}\nadmin.serverPort={}\n\
             admin.serverAddress=127.0.0.1\nmaxClientCnxns=0\n4lw.commands.whitelist=*\n{role}",
            data.display(),
            self.client.port(),
            // Java's takes long to start.
            !self.is_java(),
            self.admin_port,
        );
        let key = |line: &str| line.split('=').next().unwrap_or_default().trim().to_owned();
        let given = config.lines().map(key).collect::<Vec<_>>();
        let mut text = String::new();
        for line in defaults.lines().filter(|line| !given.contains(&key(line))) {
            text += line;
            text.push('\n');
        }
        text += servers;
        text += &config.replace("DIR", &self.dir.display().to_string());
        if !text.ends_with('\n') {
            text.push('\n');
        }
        fs::create_dir_all(&data)?;
        fs::write(data.join("myid"), format!("{}\n", self.id))?;
        if !self.is_java() && !servers.is_empty() && !config.contains("db.autocreate") {
            fs::write(data.join("initialize"), "")?;
        }
        fs::write(self.dir.join("zoo.cfg"), text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_lines_replace_the_defaults() {
        let programs = Programs::ours("zabra");
        let config = "tickTime=7\nusers=DIR/users\n";
        let ensemble = Ensemble::configure(&programs, "SSs", config).expect("an ensemble");
        let member = &ensemble.members[2];
        let text = fs::read_to_string(member.dir.join("zoo.cfg")).expect("a configuration");
        let ticks = text.lines().filter(|line| line.starts_with("tickTime"));
        assert_eq!(ticks.collect::<Vec<_>>(), ["tickTime=7"]);
        assert!(text.contains(&format!("users={}/users", member.dir.display())));
        assert!(text.contains("peerType=observer") && text.contains(":observer\n"));
        assert_eq!(text.matches("\nserver.").count(), 3);
    }
}
