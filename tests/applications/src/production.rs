//! An ensemble like that of `deploy/examples/production.yaml`, whose clients need TLS and a login, and
//! the settings that the book's pages have for it.

use harness::pki::Authority;
use harness::{Context, Ensemble, Outcome, free_ports};
use std::fs;
use std::path::PathBuf;
use zabra_operator::objects::trust_store;

const PASSWORD: &str = "the-users-password";
const LOGINS: &str = "ssl.keyStore.location=DIR/key.pem\nssl.trustStore.location=DIR/trust.pem\n\
    ssl.clientAuth=want\nenforce.auth.enabled=true\nenforce.auth.schemes=sasl,x509,super\n";

/// What a user gets.
pub(crate) struct Access {
    /// The members' ports with TLS.
    pub(crate) connect_string: String,
    /// The files of the user's Secret.
    pub(crate) secret: PathBuf,
}

/// Restarts the members with TLS, a required login, and this user.
pub(crate) fn require_login(ensemble: &mut Ensemble, user: &str) -> Outcome<Access> {
    let (authority, secret) = (Authority::new("clients"), ensemble.dir().join("secret"));
    let ports = free_ports(ensemble.members.len());
    for (member, port) in ensemble.members.iter().zip(&ports) {
        authority
            .issue_for_host("localhost")
            .write(&member.dir.join("key.pem"))
            .context("a key")?;
        fs::write(member.dir.join("trust.pem"), &authority.certificate).context("a trust store")?;
        let logins = LOGINS.replace("DIR", &member.dir.to_string_lossy());
        member.edit_config(|text| {
            format!(
                "{text}{logins}secureClientPort={port}\nsecureClientPortAddress=127.0.0.1\n\
                 sasl.user.{user}={PASSWORD}\n"
            )
        })?;
    }
    crate::undo::enable(ensemble)?;

    fs::create_dir(&secret).context(secret.display())?;
    authority.issue(user).write(&secret.join("keystore.pem")).context("keystore.pem")?;
    for (file, text) in [("ca.crt", &*authority.certificate), ("password", PASSWORD)] {
        fs::write(secret.join(file), text).context(file)?;
    }
    fs::write(secret.join("truststore.jks"), trust_store(&authority.certificate))
        .context("truststore.jks")?;
    let addresses = Vec::from_iter(ports.iter().map(|port| format!("localhost:{port}")));
    Ok(Access { connect_string: addresses.join(","), secret })
}

impl Access {
    /// The first block of code in a section of the page about applications, for this user's files.
    pub(crate) fn settings(&self, heading: &str) -> Outcome<String> {
        let page = include_str!("../../../docs/use/applications.md");
        let section = page.split_once(&format!("\n## {heading}\n")).map(|(_, section)| section);
        let block = section.and_then(|section| section.split("```").nth(1)?.split_once('\n'));
        let (_language, block) = block.ok_or(format!("the page has no settings for {heading}"))?;
        Ok(block.replace("/secret/", &format!("{}/", self.secret.display())))
    }

    /// The page's options for a JVM. The last one is the login by certificate.
    pub(crate) fn java_options(&self) -> Outcome<Vec<String>> {
        Ok(self.settings("TLS and a login")?.lines().map(str::to_owned).collect())
    }
}
