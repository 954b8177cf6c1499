//! The cluster's keys, certificates, tokens and kubeconfigs.
//!
//! The API server and the kubelets authenticate each other with certificates. Clients of the API server use tokens.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;
use base64::prelude::{BASE64_STANDARD, Engine};
use fs_err as fs;
use serde_json::json;

use crate::addresses::{Addresses, NODES};
use crate::command;

/// A client of the API server.
struct ApiClient {
    name: String,
    user: String,
    group: &'static str,
}

fn clients() -> Vec<ApiClient> {
    let mut clients: Vec<_> = [
        ("admin", "admin", "system:masters"),
        ("controller-manager", "system:kube-controller-manager", "system:masters"),
        ("scheduler", "system:kube-scheduler", ""),
        ("proxy", "system:kube-proxy", "system:node-proxier"),
        ("dns", "system:coredns", ""),
    ]
    .map(|(name, user, group)| ApiClient { name: name.to_owned(), user: user.to_owned(), group })
    .into();
    clients.extend((1..=NODES).map(|node| ApiClient {
        name: format!("node{node}"),
        user: format!("system:node:node{node}"),
        group: "system:nodes",
    }));
    clients
}

/// The directory of keys, certificates and kubeconfigs.
#[derive(Debug, Clone)]
pub(crate) struct Pki {
    dir: PathBuf,
}

impl Pki {
    pub(crate) fn new(dir: PathBuf) -> Pki {
        Pki { dir }
    }

    /// The path of a file in the directory.
    pub(crate) fn file(&self, name: &str) -> String {
        self.dir.join(name).to_string_lossy().into_owned()
    }

    /// The path of a client's kubeconfig.
    pub(crate) fn kubeconfig(&self, client: &str) -> String {
        self.file(&format!("{client}.kubeconfig"))
    }

    /// Creates all files, unless they exist.
    pub(crate) fn create(&self, addresses: Addresses) -> Result<()> {
        let complete = self.dir.join("complete");
        if complete.exists() {
            return Ok(());
        }
        fs::create_dir_all(&self.dir)?;
        self.write("openssl.cnf", &openssl_config(addresses))?;
        self.create_certificate("ca", "/CN=local-cluster", false)?;
        self.create_certificate("apiserver", "/CN=kube-apiserver", true)?;
        self.create_certificate("kubelet-client", "/O=system:masters/CN=kube-apiserver", true)?;
        self.create_certificate("service-accounts", "/CN=service-accounts", true)?;
        let authority = fs::read(self.dir.join("ca.crt"))?;
        let server = format!("https://{}:6443", addresses.control());
        let mut tokens = String::new();
        for ApiClient { name, user, group } in clients() {
            let token = command::output(Command::new("openssl").args(["rand", "-hex", "24"]))?;
            let token = token.trim();
            tokens.push_str(&format!("{token},{user},{name},\"{group}\"\n"));
            let path = self.kubeconfig(&name);
            self.write(&path, &kubeconfig(&server, &authority, token))?;
        }
        self.write("tokens.csv", &tokens)?;
        Ok(fs::write(&complete, "")?)
    }

    fn write(&self, name: &str, text: &str) -> Result<()> {
        let path = self.dir.join(name);
        fs::write(&path, text)?;
        Ok(fs::set_permissions(&path, PermissionsExt::from_mode(0o600))?)
    }

    fn create_certificate(&self, name: &str, subject: &str, signed: bool) -> Result<()> {
        let mut openssl = Command::new("openssl");
        openssl
            .args(["req", "-x509", "-newkey", "ec"])
            .args(["-pkeyopt", "ec_paramgen_curve:prime256v1"])
            .args(["-noenc", "-days", "3650", "-subj", subject])
            .args(["-config", "openssl.cnf", "-extensions", name])
            .args(["-keyout", &format!("{name}.key")])
            .args(["-out", &format!("{name}.crt")])
            .current_dir(&self.dir);
        if signed {
            openssl.args(["-CA", "ca.crt", "-CAkey", "ca.key"]);
        }
        command::run(&mut openssl)
    }
}

fn openssl_config(addresses: Addresses) -> String {
    format!(
        "[req]\n\
         distinguished_name = name\n\
         [name]\n\
         [ca]\n\
         basicConstraints = critical, CA:true\n\
         keyUsage = critical, keyCertSign, cRLSign, digitalSignature\n\
         subjectKeyIdentifier = hash\n\
         [apiserver]\n\
         extendedKeyUsage = serverAuth\n\
         subjectAltName = DNS:kubernetes, DNS:kubernetes.default, DNS:kubernetes.default.svc, \
         DNS:kubernetes.default.svc.cluster.local, DNS:localhost, IP:127.0.0.1, IP:{}, IP:{}\n\
         [kubelet-client]\n\
         extendedKeyUsage = clientAuth\n\
         [service-accounts]\n\
         keyUsage = digitalSignature\n",
        addresses.control(),
        addresses.api_service()
    )
}

fn kubeconfig(server: &str, authority: &[u8], token: &str) -> String {
    let text = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "local",
        "clusters": [{"name": "local", "cluster": {
            "server": server,
            "certificate-authority-data": BASE64_STANDARD.encode(authority),
        }}],
        "contexts": [{"name": "local", "context": {"cluster": "local", "user": "local"}}],
        "users": [{"name": "local", "user": {"token": token}}],
    });
    format!("{text:#}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example_kubeconfig() -> serde_json::Value {
        let text = kubeconfig("https://198.18.0.1:6443", b"ca", "t");
        serde_json::from_str(&text).expect("JSON")
    }

    #[test]
    fn a_kubeconfig_contains_the_authority_in_base64() {
        let cluster = &example_kubeconfig()["clusters"][0]["cluster"];
        assert_eq!(cluster["certificate-authority-data"], "Y2E=");
    }

    #[test]
    fn a_kubeconfig_names_its_server_and_is_valid_json() {
        let kubeconfig = example_kubeconfig();
        assert_eq!(kubeconfig["clusters"][0]["cluster"]["server"], "https://198.18.0.1:6443");
        assert_eq!(kubeconfig["current-context"], kubeconfig["contexts"][0]["name"]);
    }

    #[test]
    fn every_node_has_its_own_identity() {
        let nodes: Vec<String> = clients()
            .into_iter()
            .filter(|client| client.group == "system:nodes")
            .map(|client| client.user)
            .collect();
        assert_eq!(nodes, ["system:node:node1", "system:node:node2", "system:node:node3"]);
    }
}
