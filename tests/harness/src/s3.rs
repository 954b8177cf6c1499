//! A real S3 server: `s3s-fs`, whose path is in `S3_SERVER`.

use crate::{Context, Outcome, PATIENCE, free_ports, wait_until};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::{env, fs};
use tempfile::TempDir;

const ACCESS_KEY: &str = "tester";

/// A server with one bucket. It is killed when it is dropped.
#[derive(Debug)]
pub struct S3 {
    /// The secret key that it accepts after its next start.
    pub secret: String,
    port: u16,
    process: Option<Child>,
    dir: TempDir,
}

impl S3 {
    /// Starts a server, and writes credentials for its clients.
    pub fn start() -> Outcome<Self> {
        let mut s3 = S3 {
            secret: "the-first-secret".into(),
            port: free_ports(1)[0],
            process: None,
            dir: TempDir::new().context("can't create a directory")?,
        };
        for dir in [s3.objects(""), s3.credentials_dir()] {
            fs::create_dir_all(dir).context("can't create a directory")?;
        }
        s3.write_credentials()?;
        s3.restart()?;
        Ok(s3)
    }

    /// Starts it again with the same port and objects.
    pub fn restart(&mut self) -> Outcome {
        self.kill();
        let program = env::var_os("S3_SERVER").ok_or("S3_SERVER must be the path of s3s-fs")?;
        let process = Command::new(program)
            .args(["--host", "127.0.0.1", "--port", &self.port.to_string()])
            .args(["--access-key", ACCESS_KEY, "--secret-key", &self.secret])
            .arg(self.dir.path().join("data"))
            .stdout(Stdio::null())
            .spawn();
        self.process = Some(process.context("can't start S3_SERVER")?);
        wait_until("the S3 server to listen", PATIENCE, || {
            TcpStream::connect(self.address()).is_ok()
        })
    }

    /// Where it listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.port))
    }

    /// Sends SIGKILL and waits for the end.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _already_ended = process.kill().and_then(|()| process.wait());
        }
    }

    /// Gives [`S3::secret`] to the clients.
    pub fn write_credentials(&self) -> Outcome {
        let dir = self.credentials_dir();
        fs::write(dir.join("AWS_ACCESS_KEY_ID"), ACCESS_KEY)
            .and_then(|()| fs::write(dir.join("AWS_SECRET_ACCESS_KEY"), &self.secret))
            .context("can't write credentials")
    }

    /// The directory that has the objects below a prefix as files.
    #[must_use]
    pub fn objects(&self, prefix: &str) -> PathBuf {
        self.dir.path().join("data/bucket").join(prefix)
    }

    fn credentials_dir(&self) -> PathBuf {
        self.dir.path().join("credentials")
    }

    /// An archive's URL, endpoint and directory of credentials.
    #[must_use]
    pub fn location(&self, prefix: &str) -> [String; 3] {
        [
            format!("s3://bucket/{prefix}"),
            format!("http://{}", self.address()),
            self.credentials_dir().display().to_string(),
        ]
    }

    /// The same as lines of `zoo.cfg`.
    #[must_use]
    pub fn config(&self, prefix: &str) -> String {
        let [url, endpoint, dir] = self.location(prefix);
        format!(
            "archive.url={url}\narchive.endpoint={endpoint}\narchive.credentialsDir={dir}\n\
                 archive.allowUnencrypted=true\n"
        )
    }

    /// The same as arguments of `zabra archive`.
    #[must_use]
    pub fn arguments(&self, prefix: &str) -> Vec<String> {
        let [url, endpoint, dir] = self.location(prefix);
        vec![url, format!("--endpoint={endpoint}"), format!("--credentials-dir={dir}")]
    }
}

impl Drop for S3 {
    fn drop(&mut self) {
        self.kill();
    }
}
