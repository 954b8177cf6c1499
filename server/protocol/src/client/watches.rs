//! Requests that set, check or remove watches. Source: `zookeeper.jute` SetWatches, SetWatches2,
//! AddWatchRequest, CheckWatchesRequest and RemoveWatchesRequest.

use crate::ids::Zxid;
use crate::jute::{JuteError, Reader, text};
use std::borrow::Cow;

/// Reads a request's path. Null is an error, which Java replies to with MARSHALLINGERROR.
///
/// # Errors
/// [`JuteError`] if the path is malformed or null.
pub fn read_path<'a>(input: &mut Reader<'a>) -> Result<Cow<'a, str>, JuteError> {
    match input.buffer_or_null()? {
        Some(bytes) => Ok(text(bytes)),
        None => Err(JuteError::BadLength(-1)),
    }
}

/// Represents a null path where Java accepts one. No node can have it, so its watches never fire.
pub(crate) const NULL_PATH: &str = "\0";

/// Reads the path of a request that adds a persistent watch, or that checks or removes watches. It
/// may be null. Source: `WatchManager.java`, whose tables accept null.
///
/// # Errors
/// [`JuteError`] if the path is malformed.
pub fn read_watched_path<'a>(input: &mut Reader<'a>) -> Result<Cow<'a, str>, JuteError> {
    let path = input.buffer_or_null()?;
    Ok(path.map_or(Cow::Borrowed(NULL_PATH), text))
}

/// setWatches and setWatches2: restore a client's watches on a new connection.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct SetWatches {
    /// The newest position that the client has seen. Watches fire at once for later changes.
    pub relative_zxid: Zxid,
    /// Watches set by getData, and by exists on existing nodes.
    pub data: Vec<String>,
    /// Watches set by exists on missing nodes.
    pub exist: Vec<String>,
    /// Watches set by getChildren.
    pub child: Vec<String>,
    /// Persistent watches.
    pub persistent: Vec<String>,
    /// Persistent recursive watches.
    pub persistent_recursive: Vec<String>,
    /// Whether the request had a null list or path after these watches. Java restores watches one
    /// by one and fails at a null, so only those before it are restored.
    pub ends_at_null: bool,
}

impl SetWatches {
    /// Reads the body of setWatches, or of setWatches2 if `persistent_too`.
    ///
    /// # Errors
    /// [`JuteError`] if the request is malformed.
    pub fn read(input: &mut Reader<'_>, persistent_too: bool) -> Result<Self, JuteError> {
        let mut request =
            SetWatches { relative_zxid: Zxid(input.long()?), ..SetWatches::default() };
        let ends_at_null = &mut request.ends_at_null;
        request.data = paths(input, ends_at_null, false)?;
        request.exist = paths(input, ends_at_null, false)?;
        request.child = paths(input, ends_at_null, false)?;
        if persistent_too {
            request.persistent = paths(input, ends_at_null, true)?;
            request.persistent_recursive = paths(input, ends_at_null, true)?;
        }
        Ok(request)
    }
}

impl SetWatches {
    /// The paths in a request's body, as far as it is well formed.
    pub fn paths_in(body: &[u8]) -> impl Iterator<Item = Cow<'_, str>> {
        let mut lists = Reader::new(body.get(size_of::<Zxid>()..).unwrap_or_default());
        let mut left_in_list = 0;
        std::iter::from_fn(move || {
            while left_in_list <= 0 {
                left_in_list = lists.int().ok()?;
            }
            left_in_list -= 1;
            read_watched_path(&mut lists).ok()
        })
    }

    /// Whether there is no watch.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        let lists = [&self.data, &self.exist, &self.child];
        let persistent_lists = [&self.persistent, &self.persistent_recursive];
        lists.into_iter().chain(persistent_lists).all(Vec::is_empty)
    }

    /// Removes and returns the first `count` watches.
    #[must_use]
    pub fn take(&mut self, count: usize) -> SetWatches {
        let mut left = count;
        let mut first = |paths: &mut Vec<String>| {
            let count = left.min(paths.len());
            left -= count;
            paths.drain(..count).collect()
        };
        SetWatches {
            relative_zxid: self.relative_zxid,
            data: first(&mut self.data),
            exist: first(&mut self.exist),
            child: first(&mut self.child),
            persistent: first(&mut self.persistent),
            persistent_recursive: first(&mut self.persistent_recursive),
            ends_at_null: false,
        }
    }
}

/// Reads one list of a setWatches request, and returns the paths to restore. A null list or path
/// sets `ends_at_null`. From then on, paths are read but not returned, also those of later lists.
/// With `allows_null_paths`, a null path becomes `NULL_PATH` instead.
fn paths(
    input: &mut Reader<'_>,
    ends_at_null: &mut bool,
    allows_null_paths: bool,
) -> Result<Vec<String>, JuteError> {
    let count = input.int()?;
    *ends_at_null |= count == -1;
    let mut paths = Vec::new();
    for _ in 0..count {
        match input.string_or_null()? {
            Some(path) if !*ends_at_null => paths.push(path),
            Some(_) => {}
            None if allows_null_paths && !*ends_at_null => paths.push(NULL_PATH.to_owned()),
            None => *ends_at_null = true,
        }
    }
    Ok(paths)
}
