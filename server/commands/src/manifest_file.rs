//! Reads the file of Kubernetes objects that a command is given.

use crate::process::{Exit, Failure};
use std::borrow::Cow;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;
use zk_protocol::text;

/// The text of a manifest in a file, or in standard input for `-`.
pub(crate) fn read_manifest(file: &Path) -> Result<String, Failure> {
    let mut bytes = Vec::new();
    let read = if file == Path::new("-") {
        io::stdin().read_to_end(&mut bytes)
    } else {
        File::open(file).and_then(|mut file| file.read_to_end(&mut bytes))
    };
    let failure = |exit, why: &dyn Display| {
        Failure::new(exit, format!("can't read {}: {why}", file.display()))
    };
    read.map_err(|error| failure(Exit::from(&error), &error))?;
    let text = text::decode_strictly(&bytes).map(Cow::into_owned);
    text.ok_or_else(|| failure(Exit::Usage, &format!("it {}", text::GARBLED)))
}
