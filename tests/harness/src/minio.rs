//! MinIO, whose path is in `MINIO`, with a self-signed certificate and a bucket with Object Lock.

use crate::{Context, Outcome, PATIENCE, wait_until};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::{env, fs};
use tempfile::TempDir;

const ACCESS_KEY: &str = "tester";
const SECRET: &str = "a-secret-for-tests";
const LOCK: &str = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>\
    <DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>";

/// A server with the bucket `locked`. It is killed when it is dropped.
#[derive(Debug)]
pub struct LockedBucket {
    /// The server's URL.
    pub endpoint: String,
    wrapper: Vec<OsString>,
    process: Child,
    dir: TempDir,
}

/// What a bucket with versions has recorded.
#[derive(Debug)]
pub struct Versions {
    /// The keys that were written more than once.
    pub replaced: Vec<String>,
    /// The keys that were deleted.
    pub deleted: Vec<String>,
}

fn command(wrapper: &[OsString], program: OsString) -> Command {
    let mut command = Command::new("env");
    command.args(wrapper).arg(program).stdin(Stdio::null());
    command
}

#[allow(clippy::missing_errors_doc)]
impl LockedBucket {
    /// Starts a server. `wrapper` is a command that starts it and its clients, such as `nsenter …`.
    pub fn start(address: SocketAddr, wrapper: Vec<OsString>) -> Outcome<Self> {
        let dir = TempDir::new().context("can't create a directory")?;
        let key = KeyPair::generate().context("a key")?;
        // As MinIO's own generator makes it.
        let mut names = CertificateParams::new([address.ip().to_string()]).context("a name")?;
        names.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = names.self_signed(&key).context("a certificate")?.pem();
        fs::create_dir(dir.path().join("credentials")).context("can't create a directory")?;
        for (name, text) in [
            ("private.key", key.serialize_pem().as_str()),
            ("public.crt", &certificate),
            ("credentials/ca.crt", &certificate),
            ("credentials/AWS_ACCESS_KEY_ID", ACCESS_KEY),
            ("credentials/AWS_SECRET_ACCESS_KEY", SECRET),
            ("credentials/AWS_CHECKSUM_ALGORITHM", "sha256"),
        ] {
            fs::write(dir.path().join(name), text).context(name)?;
        }

        let process =
            command(&wrapper, env::var_os("MINIO").ok_or("MINIO must be the path of minio")?)
                .args([
                    "server",
                    "data",
                    "--certs-dir=.",
                    "--quiet",
                    &format!("--address={address}"),
                ])
                .envs([("MINIO_ROOT_USER", ACCESS_KEY), ("MINIO_ROOT_PASSWORD", SECRET)])
                .envs([("MINIO_UPDATE", "off"), ("MINIO_BROWSER", "off")])
                .current_dir(dir.path())
                .stdout(Stdio::null())
                .spawn()
                .context("can't start MINIO")?;
        let bucket = LockedBucket { endpoint: format!("https://{address}"), wrapper, process, dir };
        let create = ["--request", "PUT", "--header", "x-amz-bucket-object-lock-enabled: true"];
        wait_until("MinIO to create a bucket", PATIENCE, || bucket.request("", &create).is_ok())?;
        bucket.request("?object-lock=", &["--request", "PUT", "--data", LOCK])?;
        Ok(bucket)
    }

    fn request(&self, query: &str, options: &[&str]) -> Outcome<String> {
        let output = command(&self.wrapper, "curl".into())
            .args([
                "--silent",
                "--show-error",
                "--fail-with-body",
                "--max-time",
                "20",
                "--noproxy",
                "*",
            ])
            .args([
                "--aws-sigv4",
                "aws:amz:us-east-1:s3",
                "--user",
                &format!("{ACCESS_KEY}:{SECRET}"),
            ])
            .args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--cacert", "public.crt"])
            .args(options)
            .arg(format!("{}/locked{query}", self.endpoint))
            .current_dir(self.dir.path())
            .output()
            .context("curl")?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() { Ok(text) } else { Err(text) }
    }

    /// A file for each credential, and `ca.crt`.
    #[must_use]
    pub fn credentials_dir(&self) -> PathBuf {
        self.dir.path().join("credentials")
    }

    /// Lists all versions. There must be at most 1,000.
    pub fn versions(&self) -> Outcome<Versions> {
        let listing = self.request("?versions=", &[])?;
        if !listing.contains("<IsTruncated>false") {
            return Err("the bucket has too many versions".to_owned());
        }
        let keys = |element: &str| {
            let key =
                |entry: &str| Some(entry.split_once("<Key>")?.1.split_once('<')?.0.to_owned());
            Vec::from_iter(listing.split(element).skip(1).filter_map(key))
        };
        let (mut replaced, mut seen) = (keys("<Version>"), BTreeSet::new());
        if replaced.is_empty() {
            return Err(format!("the bucket is empty: {listing}"));
        }
        replaced.retain(|key| !seen.insert(key.clone()));
        Ok(Versions { replaced, deleted: keys("<DeleteMarker>") })
    }
}

impl Drop for LockedBucket {
    fn drop(&mut self) {
        let _already_ended = self.process.kill().and_then(|()| self.process.wait());
    }
}
