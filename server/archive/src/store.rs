//! Blocking access to S3, Google Cloud Storage, Azure Blob Storage or a directory.

use crate::location::{Credentials, Location, build_client};
use crate::{ArchiveError, Result, StorageFault};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{BackoffConfig, ObjectStore, ObjectStoreExt, RetryConfig};
use std::collections::VecDeque;
use std::error::Error;
use std::io::Read;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use std::{io, iter};
use tokio::runtime::{self, Runtime};
use zk_protocol::ids::WallMs;

/// S3 accepts up to 10,000 parts of at least 5 MiB. Some servers require equal sizes.
const PART_BYTES: usize = 8 << 20;
/// Limits for the objects that are downloaded ahead of their reader.
const PREFETCH_OBJECTS_MAX: usize = 32;
const PREFETCH_BYTES_MAX: u64 = 4 << 20;
/// The limit for objects that are read into memory: all but snapshots.
pub(crate) const OBJECT_BYTES_MAX: u64 = 256 << 20;

/// Separate from the runtimes that serve clients. Its threads inherit the first user's priority.
static RUNTIME: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
    let mut builder = runtime::Builder::new_multi_thread();
    builder.worker_threads(1).thread_name("archive-io");
    builder.enable_all().build()
});

/// An object in a listing.
#[derive(Clone, Debug)]
pub(crate) struct Listed {
    /// Its name below the URL.
    pub(crate) name: String,
    pub(crate) bytes: u64,
    /// By the storage's clock.
    pub(crate) uploaded: WallMs,
}

/// The objects below a URL.
#[derive(Clone)]
pub(crate) struct Store {
    pub(crate) url: String,
    runtime: &'static Runtime,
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

    fn error(&self, doing: &'static str, problem: String, fault: StorageFault) -> ArchiveError {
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
        result.map_err(|error| self.convert(doing, &error))
    }

    fn convert(&self, doing: &'static str, error: &object_store::Error) -> ArchiveError {
        let (problem, fault) = classify(error);
        self.error(doing, problem, fault)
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

    /// Downloads objects concurrently, and returns them in order, each with its `T`.
    pub(crate) fn prefetch<T, I: Iterator<Item = (T, String, u64)>>(
        &self,
        objects: I,
    ) -> impl Iterator<Item = (T, Result<Bytes>)> + use<T, I> {
        let (store, mut objects) = (self.clone(), objects.peekable());
        let (mut started, mut started_bytes) = (VecDeque::new(), 0_u64);
        iter::from_fn(move || {
            while let Some((item, name, bytes)) = objects.next_if(|(.., bytes)| {
                let fits = started_bytes.saturating_add(*bytes) <= PREFETCH_BYTES_MAX;
                started.is_empty() || (fits && started.len() < PREFETCH_OBJECTS_MAX)
            }) {
                started_bytes = started_bytes.saturating_add(bytes);
                started.push_back((
                    item,
                    bytes,
                    store.runtime.spawn(store.clone().fetch(name, bytes)),
                ));
            }
            let (item, bytes, task) = started.pop_front()?;
            started_bytes = started_bytes.saturating_sub(bytes);
            let result = store.runtime.block_on(task).map_err(ArchiveError::local);
            Some((item, result.flatten()))
        })
    }

    /// Downloads an object that was listed with the size `bytes`. Another size is a fault of the
    /// download, which is repeated.
    async fn fetch(self, name: String, bytes: u64) -> Result<Bytes> {
        const ATTEMPTS: usize = 3;
        if bytes > OBJECT_BYTES_MAX {
            return Err(ArchiveError::damaged(&name, "it is too large"));
        }
        for _ in 0..ATTEMPTS {
            let found = unless_missing(self.patient_client.get(&self.path(&name)).await);
            let Some(found) = found.map_err(|error| self.convert("read", &error))? else {
                return Err(self.deleted(&name));
            };
            if found.meta.size == bytes
                && let Ok(content) = found.bytes().await
                && content.len() as u64 == bytes
            {
                return Ok(content);
            }
        }
        Err(self.cut_short(&name))
    }

    pub(crate) fn deleted(&self, name: &str) -> ArchiveError {
        self.error("read", format!("{name} was deleted meanwhile"), StorageFault::NotFound)
    }

    pub(crate) fn cut_short(&self, name: &str) -> ArchiveError {
        self.error(
            "read",
            format!("the download of {name} is incomplete"),
            StorageFault::Unavailable,
        )
    }

    /// Creates an object atomically and durably, and returns its size. The name must be new.
    pub(crate) fn put(&self, name: &str, mut content: impl Read) -> Result<u64> {
        let mut bytes = 0;
        let mut next_part = || -> Result<Vec<u8>> {
            let mut part = Vec::new();
            content.by_ref().take(PART_BYTES as u64).read_to_end(&mut part).map_err(|error| {
                ArchiveError::Local(format!("can't read a file for the archive: {error}"))
            })?;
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
        mut visit: impl FnMut(Listed),
    ) -> Result<()> {
        let (dir_name, dir) = (dir, self.path(dir));
        self.wait("list", async {
            let mut objects = match offset {
                Some(offset) => {
                    self.patient_client.list_with_offset(Some(&dir), &dir.clone().join(offset))
                }
                None => self.patient_client.list(Some(&dir)),
            };
            while let Some(object) = objects.try_next().await? {
                // Another archive's URL may be below this one.
                let mut below = object.location.prefix_match(&dir).into_iter().flatten();
                if let (Some(file), None) = (below.next(), below.next()) {
                    visit(Listed {
                        name: format!("{dir_name}/{}", file.as_ref()),
                        bytes: object.size,
                        uploaded: WallMs(object.last_modified.timestamp_millis()),
                    });
                }
            }
            Ok(())
        })
    }

    /// The names of the directories directly below the URL.
    pub(crate) fn list_directories(&self) -> Result<Vec<String>> {
        let listed = self.wait("list", self.client.list_with_delimiter(Some(&self.root)))?;
        Ok(listed.common_prefixes.iter().filter_map(Path::filename).map(str::to_owned).collect())
    }

    /// All objects of a directory, by their names.
    pub(crate) fn list_all(&self, dir: &str) -> Result<Vec<Listed>> {
        let mut all = Vec::new();
        self.list(dir, None, |listed| all.push(listed))?;
        all.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(all)
    }

    /// Deletes objects. A missing one is no error, because another archiver may have deleted it
    /// already.
    pub(crate) fn delete(&self, names: impl Iterator<Item = String>) -> Result<()> {
        let root = self.clone();
        let paths = stream::iter(Vec::from_iter(names)).map(move |name| Ok(root.path(&name)));
        self.wait("delete from", async {
            let mut results = self.client.delete_stream(paths.boxed());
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

/// The root cause, with only the code and the message of a response's body: S3 repeats tokens in the
/// rest. Of the message it takes one line, because Azure adds the request's id and time.
fn summarize(mut error: &dyn Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    let text = error.to_string();
    let field = |start: &str, ends: [char; 2]| text.split_once(start)?.1.split(ends).next();
    let start = text.split(['<', '{', '?', '"']).next().unwrap_or_default();
    let code = field("<Code>", ['<', '\n']);
    let message = field("<Message>", ['<', '\n']).or_else(|| field("\"message\": \"", ['"', '\n']));
    let details = Vec::from_iter(code.into_iter().chain(message)).join(": ");
    start.chars().chain(details.chars()).filter(|letter| !letter.is_control()).take(500).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_the_servers_code_and_message_and_nothing_else_of_its_response() {
        for (text, summary) in [
            (
                "403: <Error><Code>ExpiredToken</Code><Token-0>secret</Token-0></Error>",
                "403: ExpiredToken",
            ),
            (
                "403: <Error><Code>AccessDenied</Code><Message>no kms:Decrypt\nRequestId:1</Message>",
                "403: AccessDenied: no kms:Decrypt",
            ),
            (
                "403: {\"error\": {\"message\": \"no access\", \"token\": \"secret\"}}",
                "403: no access",
            ),
        ] {
            assert_eq!(summarize(&io::Error::other(text)), summary);
        }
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
