//! MIT's Kerberos KDC in a temporary directory, and clients that log in with its tickets.

use crate::{Context, Outcome, PATIENCE, free_ports, scratch, wait_until};
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

/// The KDC of one realm. It is killed when it is dropped.
#[derive(Debug)]
pub struct Kdc {
    dir: TempDir,
    child: Option<Child>,
}

#[allow(clippy::missing_errors_doc)]
impl Kdc {
    /// Starts a realm without principals. `wrapper` starts the KDC, such as `ip netns exec NAME`.
    pub fn start_at(realm: &str, address: SocketAddr, wrapper: &[&str]) -> Outcome<Self> {
        Self::start(realm, address, wrapper, "")
    }

    /// Starts a realm on a free port. Its keys and its clients have only this encryption type.
    pub fn start_with_cipher(realm: &str, cipher: &str) -> Outcome<Self> {
        let settings = format!(
            "[libdefaults]\n permitted_enctypes = {cipher}\n\
             [realms]\n {realm} = {{\n  supported_enctypes = {cipher}:normal\n  \
             master_key_type = {cipher}\n }}\n"
        );
        Self::start(realm, ([127, 0, 0, 1], free_ports(1)[0]).into(), &[], &settings)
    }

    /// `settings` are more sections of krb5.conf.
    fn start(realm: &str, address: SocketAddr, wrapper: &[&str], settings: &str) -> Outcome<Self> {
        let mut kdc = Kdc { dir: scratch().context("create a directory")?, child: None };
        let dir = kdc.dir.path().display();
        let configuration = format!(
            "[libdefaults]\n default_realm = {realm}\n udp_preference_limit = 1\n rdns = false\n \
             dns_lookup_kdc = false\n dns_canonicalize_hostname = false\n \
             qualify_shortname = \"\"\n\
             [realms]\n {realm} = {{\n  kdc = {address}\n  kdc_listen = {address}\n  \
             kdc_tcp_listen = {address}\n  database_name = {dir}/database\n  \
             key_stash_file = {dir}/stash\n }}\n\
             [logging]\n default = FILE:{dir}/log\n{settings}"
        );
        kdc.write("krb5.conf", &configuration)?;
        output(kdc.command(&["/usr/sbin/kdb5_util", "create", "-s", "-P", "master"]))?;
        let mut server = kdc.command(&[wrapper, &["/usr/sbin/krb5kdc", "-n"]].concat());
        kdc.child = Some(server.stderr(Stdio::null()).spawn().context("start krb5kdc")?);
        let log = || fs::read_to_string(kdc.path("log")).unwrap_or_default();
        wait_until("the KDC", PATIENCE, || log().contains("commencing operation"))
            .map_err(|error| format!("{error}:\n{}", log()))?;
        Ok(kdc)
    }

    /// A file in its directory: `krb5.conf`, or a keytab.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Runs a command of `kadmin`.
    pub fn administer(&self, arguments: &[&str]) -> Outcome {
        output(self.command(&[&["/usr/sbin/kadmin.local"], arguments].concat())).map(drop)
    }

    /// Creates principals, and adds their keys to the keytab of this name.
    pub fn add_principals(&self, keytab: &str, principals: &[&str]) -> Outcome<PathBuf> {
        for principal in principals {
            self.administer(&["addprinc", "-randkey", principal])?;
        }
        self.rotate_keys(keytab, principals)
    }

    /// Gives principals a new key version, and adds it to the keytab of this name.
    pub fn rotate_keys(&self, keytab: &str, principals: &[&str]) -> Outcome<PathBuf> {
        self.administer(&[&["ktadd", "-k", keytab], principals].concat())?;
        Ok(self.path(keytab))
    }

    /// Creates principals that can log in.
    pub fn add_clients(&self, principals: &[&str]) -> Outcome {
        self.add_principals("clients.keytab", principals).map(drop)
    }

    /// Replaces the tickets of [`Kdc::command`] with a new one of a client.
    pub fn kinit(&self, wrapper: &[&str], client: &str) -> Outcome {
        let kinit = ["kinit", "-k", "-t", "clients.keytab", client];
        output(self.command(&[wrapper, &kinit].concat())).map(drop)
    }

    /// Logs in to `host:port` with Java's client at its defaults, and returns the identity, such
    /// as `sasl:alice@EXAMPLE.COM`. `wrapper` starts the program.
    pub fn log_in_with_java(
        &self,
        wrapper: &[&str],
        classpath: &str,
        client: &str,
        server: &str,
    ) -> Outcome<String> {
        let jaas = format!(
            "Client {{ com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true \
             keyTab=\"clients.keytab\" principal=\"{client}\"; }};"
        );
        self.write("client.jaas", &jaas)?;
        self.write("Login.java", include_str!("kdc/Login.java"))?;
        let mut java = self.command(&[wrapper, &["java", "-XX:TieredStopAtLevel=1"]].concat());
        java.arg("-Djava.security.krb5.conf=krb5.conf")
            .arg("-Djava.security.auth.login.config=client.jaas")
            .args(["-cp", classpath, "Login.java", server]);
        output(java)
    }

    /// The same with kazoo.
    pub fn log_in_with_kazoo(
        &self,
        wrapper: &[&str],
        client: &str,
        server: &str,
    ) -> Outcome<String> {
        self.kinit(wrapper, client)?;
        self.run_python(wrapper, include_str!("kdc/login.py"), &[server])
    }

    /// Runs a script with Debian's Python, because the module `kerberos` has no wheel.
    pub fn run_python(
        &self,
        wrapper: &[&str],
        script: &str,
        arguments: &[&str],
    ) -> Outcome<String> {
        output(self.command(&[wrapper, &["/usr/bin/python3", "-c", script], arguments].concat()))
    }

    /// A command that uses this realm, and runs in its directory.
    #[must_use]
    pub fn command(&self, line: &[&str]) -> Command {
        let mut command = Command::new(line[0]);
        command
            .args(&line[1..])
            .current_dir(self.dir.path())
            .env("KRB5_CONFIG", self.path("krb5.conf"))
            .env("KRB5_KDC_PROFILE", "/dev/null")
            .env("KRB5CCNAME", self.path("tickets"))
            .stdin(Stdio::null());
        command
    }

    fn write(&self, name: &str, text: &str) -> Outcome {
        fs::write(self.path(name), text).context(name)
    }
}

impl Drop for Kdc {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ended = child.kill();
            let _status = child.wait();
        }
    }
}

fn output(mut command: Command) -> Outcome<String> {
    let program = command.get_program().display().to_string();
    let output = command.output().context(&program)?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
        false => Err(format!("{program} failed: {}", String::from_utf8_lossy(&output.stderr))),
    }
}
