//! Blocking access to S3, Google Cloud Storage, Azure Blob Storage or a directory.

use crate::{ArchiveError, Result, StorageFault};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt, TryStreamExt};
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{
    BackoffConfig, Certificate, ClientOptions, ObjectMeta, ObjectStore, ObjectStoreExt, RetryConfig,
};
use std::collections::BTreeMap;
use std::error::Error;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;
use std::{fs, io};
use tokio::runtime::{self, Runtime};
use url::Url;
use zk_config::ArchiveConfig;

/// S3 accepts up to 10,000 parts of at least 5 MiB. Some servers require equal sizes.
const PART_BYTES: usize = 8 << 20;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Separate from the runtimes that serve clients. Its threads inherit the first user's priority.
static RUNTIME: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
    let mut builder = runtime::Builder::new_multi_thread();
    builder.worker_threads(1).thread_name("archive-io").on_thread_park(release_memory);
    builder.enable_all().build()
});

/// The allocator's function that [`release_memory`] calls. Only a member sets it: a command ends soon.
pub(crate) static RELEASE_MEMORY: OnceLock<fn()> = OnceLock::new();

/// Returns the calling thread's free memory to the system. Otherwise a member would keep the buffers
/// of a verification's many connections, long after these are closed.
pub(crate) fn release_memory() {
    if let Some(release) = RELEASE_MEMORY.get() {
        release();
    }
}

/// Where an archive is, and what gives access to it.
#[derive(Clone, Debug, Default)]
pub struct Location {
    /// `s3://`, `gs://`, `az://` or `file://`.
    pub url: String,
    /// The server, unless it is the provider's.
    pub endpoint: Option<String>,
    /// The region of an S3 bucket.
    pub region: Option<String>,
    /// Files that are named like environment variables, and `ca.crt`.
    pub credentials_dir: Option<PathBuf>,
    /// The key of an encrypted archive.
    pub encryption_key_file: Option<PathBuf>,
}

/// The files of [`Location::credentials_dir`], by their names in lower case.
pub(crate) type Credentials = BTreeMap<String, String>;

impl Location {
    /// The archive of a server, if it has one.
    #[must_use]
    pub fn of(config: &ArchiveConfig) -> Option<Self> {
        Some(Location {
            url: config.url.clone()?,
            endpoint: config.endpoint.clone(),
            region: config.region.clone(),
            credentials_dir: config.credentials_dir.clone(),
            encryption_key_file: config.encryption_key_file.clone(),
        })
    }

    pub(crate) fn read_credentials(&self) -> Result<Credentials> {
        let Some(dir) = &self.credentials_dir else {
            return Ok(Credentials::new());
        };
        let read = || {
            let mut files = Credentials::new();
            for entry in fs::read_dir(dir)? {
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().to_ascii_lowercase();
                if is_setting(&name) || name == "ca.crt" {
                    let value = fs::read_to_string(entry.path())?.trim().to_owned();
                    if name.starts_with("aws_") && value.contains(char::is_control) {
                        return Err(io::Error::other(format!("{name} must have one line")));
                    }
                    files.insert(name, value);
                }
            }
            if files.is_empty() {
                return Err(io::Error::other(
                    "the directory has no file such as AWS_ACCESS_KEY_ID",
                ));
            }
            Ok(files)
        };
        read().map_err(|error: io::Error| {
            let dir = dir.display();
            ArchiveError::InvalidSecret(format!("can't read credentials from {dir}: {error}"))
        })
    }
}

fn is_setting(name: &str) -> bool {
    ["aws_", "google_", "azure_"].iter().any(|prefix| name.starts_with(prefix))
}

/// The objects below a URL.
#[derive(Clone)]
pub(crate) struct Store {
    pub(crate) url: String,
    pub(crate) runtime: &'static Runtime,
    client: Arc<dyn ObjectStore>,
    /// For requests whose failure would restart long work.
    patient_client: Arc<dyn ObjectStore>,
    root: Path,
}

pub(crate) type Body = BoxStream<'static, object_store::Result<Bytes>>;

impl Store {
    /// Sends no request.
    pub(crate) fn new(location: &Location, credentials: &Credentials) -> Result<Self> {
        let build = |retry| {
            build_client(location, credentials, retry).map_err(|error| {
                let problem = summarize(&*error);
                ArchiveError::InvalidSettings(format!(
                    "the archive's settings are invalid: {problem}"
                ))
            })
        };
        let (client, root) = build(RetryConfig { max_retries: 3, ..RetryConfig::default() })?;
        let (patient_client, _) = build(RetryConfig {
            max_retries: 10,
            // A broken download is resumed only this long after its start.
            retry_timeout: Duration::from_secs(24 * 3600),
            backoff: BackoffConfig {
                init_backoff: Duration::from_millis(500),
                ..BackoffConfig::default()
            },
        })?;
        Ok(Store {
            url: location.url.clone(),
            runtime: RUNTIME.as_ref().map_err(ArchiveError::local)?,
            client,
            patient_client,
            root,
        })
    }

    /// The same store, with more retries for all requests.
    pub(crate) fn patient(&self) -> Self {
        Store { client: Arc::clone(&self.patient_client), ..self.clone() }
    }

    fn path(&self, name: &str) -> Path {
        name.split('/').fold(self.root.clone(), Path::join)
    }

    pub(crate) fn error(
        &self,
        doing: &'static str,
        problem: String,
        fault: StorageFault,
    ) -> ArchiveError {
        let url = self.url.clone();
        ArchiveError::Storage { doing, url, problem, fault }
    }

    /// Blocks until a request to the storage has ended, and converts its error. `doing` is the verb
    /// for the error's message.
    fn wait<T>(
        &self,
        doing: &'static str,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T> {
        // `object_store` panics if a setting does not fit into a URI or a header.
        let result = self.runtime.block_on(AssertUnwindSafe(request).catch_unwind());
        let result = result.map_err(|_| {
            self.error(doing, "a setting is invalid".into(), StorageFault::Unavailable)
        })?;
        result.map_err(|error| {
            let (problem, fault) = classify(&error);
            self.error(doing, problem, fault)
        })
    }

    /// `None` if there is no such object.
    pub(crate) fn get(&self, name: &str) -> Result<Option<Body>> {
        self.wait("read", async {
            let found = unless_missing(self.client.get(&self.path(name)).await)?;
            Ok(found.map(|object| object.into_stream().fuse().boxed()))
        })
    }

    pub(crate) fn receive(&self, body: &mut Body) -> Result<Option<Bytes>> {
        self.wait("read", body.try_next())
    }

    /// Creates an object atomically and durably, and returns its size. `append` adds to its
    /// content, and returns whether there is more.
    pub(crate) fn put(
        &self,
        name: &str,
        mut append: impl FnMut(&mut Vec<u8>) -> Result<bool>,
    ) -> Result<u64> {
        let mut rest = Vec::new();
        let mut has_more = true;
        let mut bytes = 0;
        let mut next_part = || -> Result<Vec<u8>> {
            let mut part = std::mem::take(&mut rest);
            while has_more && part.len() < PART_BYTES {
                has_more = append(&mut part)?;
            }
            rest = part.split_off(part.len().min(PART_BYTES));
            bytes += part.len() as u64;
            Ok(part)
        };

        let (path, mut part) = (self.path(name), next_part()?);
        if part.len() < PART_BYTES {
            self.wait("write to", self.client.put(&path, part.into()))?;
            return Ok(bytes);
        }

        let mut upload = self.wait("write to", self.patient_client.put_multipart(&path))?;
        let send = || {
            while !part.is_empty() {
                self.wait("write to", upload.put_part(part.into()))?;
                part = next_part()?;
            }
            self.wait("write to", upload.complete())
        };
        if let Err(error) = send() {
            let _probably_fails_too = self.wait("write to", upload.abort());
            return Err(error);
        }
        Ok(bytes)
    }

    /// Visits the objects of a directory whose file names sort after `offset`, in any order.
    pub(crate) fn list(
        &self,
        dir: &str,
        offset: Option<&str>,
        mut visit: impl FnMut(&str, &ObjectMeta),
    ) -> Result<()> {
        let dir = self.path(dir);
        self.wait("list", async {
            let mut objects = match offset {
                Some(offset) => {
                    self.patient_client.list_with_offset(Some(&dir), &dir.clone().join(offset))
                }
                None => self.patient_client.list(Some(&dir)),
            };
            while let Some(object) = objects.try_next().await? {
                visit(object.location.filename().unwrap_or_default(), &object);
            }
            Ok(())
        })
    }

    /// The names of the directories directly below the URL.
    pub(crate) fn list_directories(&self) -> Result<Vec<String>> {
        let listed = self.wait("list", self.client.list_with_delimiter(Some(&self.root)))?;
        Ok(listed.common_prefixes.iter().filter_map(Path::filename).map(str::to_owned).collect())
    }

    /// Deletes objects. A missing one is no error, because another archiver may have deleted it
    /// already.
    pub(crate) fn delete(&self, names: impl Iterator<Item = String>) -> Result<()> {
        let paths: Vec<_> = names.map(|name| self.path(&name)).collect();
        self.wait("delete from", async {
            let mut results = self.client.delete_stream(stream::iter(paths).map(Ok).boxed());
            while let Some(result) = results.next().await {
                unless_missing(result)?;
            }
            Ok(())
        })
    }
}

fn unless_missing<T>(result: object_store::Result<T>) -> object_store::Result<Option<T>> {
    match result {
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        result => result.map(Some),
    }
}

/// Builds the client for the URL's provider, and returns it with the archive's path. The location's
/// settings override the credential files, and those override environment variables.
fn build_client(
    location: &Location,
    credentials: &Credentials,
    retry: RetryConfig,
) -> std::result::Result<(Arc<dyn ObjectStore>, Path), Box<dyn Error>> {
    const URLS: &str =
        "the URL must be s3://BUCKET/PATH, gs://BUCKET/PATH, az://CONTAINER/PATH or file:///PATH";
    let parse = |text: &str| {
        let url = Url::parse(text).ok();
        url.filter(|url| url.password().is_none() && url.query().is_none())
    };
    let url = parse(&location.url).ok_or(URLS)?;
    let root = Path::from_url_path(url.path())?;
    if url.scheme() == "file" && !url.has_host() {
        return Ok((Arc::new(LocalFileSystem::new().with_fsync(true)), root));
    }

    let mut names =
        url.host_str().into_iter().chain(location.region.as_deref()).flat_map(str::chars);
    if !names.all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter)) {
        return Err("bucket and region may have only letters, digits and ._-".into());
    }

    let variables = std::env::vars_os().filter_map(|(name, value)| {
        Some((name.to_str()?.to_ascii_lowercase(), value.into_string().ok()?))
    });
    let mut settings: Vec<_> = variables.filter(|(name, _)| is_setting(name)).collect();
    settings.extend(credentials.clone());
    settings.extend(location.region.clone().map(|region| ("aws_region".into(), region)));
    if let Some(endpoint) = &location.endpoint {
        let endpoint = parse(endpoint).filter(|url| matches!(url.scheme(), "http" | "https"));
        let endpoint = endpoint.ok_or("the endpoint must be https://HOST or http://HOST")?;
        settings.push(("allow_http".into(), (endpoint.scheme() == "http").to_string()));
        for name in ["aws_endpoint_url_s3", "google_base_url", "azure_endpoint"] {
            settings.push((name.into(), endpoint.as_str().trim_end_matches('/').into()));
        }
    }

    // The three builders have the same methods, but no common trait.
    macro_rules! build {
        ($Builder:ident) => {{
            let mut builder = $Builder::new().with_url(url.as_str()).with_retry(retry);
            builder = builder.with_client_options(client_options(credentials)?);
            for (name, value) in settings {
                if let Ok(key) = name.parse() {
                    builder = builder.with_config(key, value);
                }
            }
            Ok((Arc::new(builder.build()?), root))
        }};
    }
    match url.scheme() {
        "s3" => build!(AmazonS3Builder),
        "gs" => build!(GoogleCloudStorageBuilder),
        "az" => build!(MicrosoftAzureBuilder),
        _ => Err(URLS.into()),
    }
}

fn client_options(credentials: &Credentials) -> object_store::Result<ClientOptions> {
    let _already_installed = rustls::crypto::ring::default_provider().install_default();
    // The image has no certificate files.
    let own = credentials.get("ca.crt").map_or("", String::as_str);
    let mut roots = Certificate::from_pem_bundle(own.as_bytes())?;
    for root in webpki_root_certs::TLS_SERVER_ROOT_CERTS {
        roots.push(Certificate::from_der(root)?);
    }
    // The download of a large snapshot may take any time.
    let options = ClientOptions::new()
        .with_no_system_certificates(true)
        .with_timeout_disabled()
        .with_read_timeout(RESPONSE_TIMEOUT);
    Ok(roots.into_iter().fold(options, ClientOptions::with_root_certificate))
}

/// Returns a summary of the error and its kind. The kind is read from the text,
/// because `object_store` has no public type for the status of a listing or a login.
fn classify(error: &dyn Error) -> (String, StorageFault) {
    const DENIALS: [&str; 5] =
        ["code: 401", "code: 403", "ExpiredToken", "InvalidToken", "Permission denied"];
    /// Without credentials, the clients of all three providers end up asking this address.
    const METADATA_SERVICE: &str = "//169.254.169.254/";
    let problem = summarize(error);
    if error.to_string().contains(METADATA_SERVICE) {
        let problem = format!(
            "no credentials are set, and the cloud's metadata service gave none: {problem}"
        );
        (problem, StorageFault::Denied)
    } else if DENIALS.iter().any(|text| problem.contains(text)) {
        (problem, StorageFault::Denied)
    } else if problem.contains("code: 404") {
        (problem, StorageFault::NotFound)
    } else {
        (problem, StorageFault::Unavailable)
    }
}

/// The root cause, with only the error code of a response's body: S3 repeats tokens in the rest.
fn summarize(mut error: &dyn Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    let text = error.to_string();
    let start = text.split(['<', '{', '?', '"']).next().unwrap_or_default();
    let code = text.split_once("<Code>").and_then(|(_, rest)| rest.split('<').next());
    let summary = start.chars().chain(code.unwrap_or_default().chars());
    summary.filter(|letter| !letter.is_control()).take(200).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_the_servers_code_and_nothing_else_of_its_response() {
        let text = "403: <Error><Code>ExpiredToken</Code><Token-0>secret</Token-0></Error>";
        assert_eq!(summarize(&io::Error::other(text)), "403: ExpiredToken");
    }

    #[test]
    fn missing_credentials_are_no_outage() {
        let text = "Error performing PUT http://169.254.169.254/latest/api/token in 1s";
        assert_eq!(classify(&io::Error::other(text)).1, StorageFault::Denied);
    }

    #[test]
    fn a_setting_that_no_request_can_have_is_an_error() {
        let names = ["aws_access_key_id", "aws_secret_access_key", "aws_endpoint_url_s3"];
        let credentials = names.map(|name| (name.into(), "a b".into())).into();
        let location = Location { url: "s3://b".into(), ..Location::default() };
        assert!(Store::new(&location, &credentials).and_then(|store| store.get("a")).is_err());
    }

    #[test]
    fn only_the_four_kinds_of_urls_are_accepted_and_none_with_a_password() {
        let credentials = [("azure_storage_account_name".into(), "account".into())].into();
        let error = |url: &str| {
            let location = Location { url: url.into(), ..Location::default() };
            Store::new(&location, &credentials).err()
        };
        for url in ["s3://b", "gs://b/p", "az://b/p/", "file:///p"] {
            assert_eq!(error(url), None, "{url}");
        }
        for url in [
            "/p",
            "file://p/q",
            "s3://{b}/p",
            "http://b/p",
            "s3://a:secret@b/p",
            "az://b?sig=secret",
        ] {
            assert!(!error(url).unwrap().to_string().contains("secret"));
        }
    }
}
