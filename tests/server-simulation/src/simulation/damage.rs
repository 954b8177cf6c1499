//! Damages the durable files of a stopped member.

use super::plan::DATA_DIR;
use super::timeline;
use harness::random::{Rng, RngExt as _};
use std::path::Path;
use std::{fs, io};
use zk_storage::VERSION_DIR;

const SECTOR_BYTES: usize = 512;

/// Runs on the member's host.
pub(super) fn damage(log_dir: &str, random: &mut Rng) -> io::Result<()> {
    let mut files = Vec::new();
    for dir in [DATA_DIR, log_dir] {
        for entry in fs::read_dir(Path::new(dir).join(VERSION_DIR))? {
            files.extend(Some(entry?.path()).filter(|path| path.is_file()));
        }
    }
    files.sort();
    files.dedup();
    if random.chance(10) {
        timeline::record("all files are lost");
        return files.iter().try_for_each(fs::remove_file);
    }
    // A member refuses to start with the wrong volume, which it recognises by these files.
    files.retain(|path| !path.to_string_lossy().to_lowercase().ends_with("logdirid"));
    if random.chance(70) {
        // A start reads only the newest logs.
        let logs = zk_storage::list_logs(&Path::new(log_dir).join(VERSION_DIR))
            .map_err(io::Error::other)?;
        files =
            logs.into_iter().rev().take(random.pick(&[2, 3, 100])).map(|(_, path)| path).collect();
    }
    random.choice(&files).map_or(Ok(()), |file| damage_file(file, random))
}

fn damage_file(file: &Path, random: &mut Rng) -> io::Result<()> {
    let mut bytes = fs::read(file)?;
    let Some(last) = bytes.iter().rposition(|byte| *byte != 0) else {
        return Ok(());
    };
    let anywhere = random.usize(..=last);
    let at = random.pick(&[0, anywhere, anywhere, last, last, last]);
    let record = |what| timeline::record(format_args!("{} {what} at byte {at}", file.display()));
    match random.u8(..6) {
        0 => {
            record("is lost");
            return fs::remove_file(file);
        }
        1 => {
            record("ends");
            bytes.truncate(at);
        }
        2 => {
            record("has a flipped bit");
            bytes[at] ^= 1 << random.u8(..8);
        }
        _ => {
            record("has a zeroed sector");
            bytes
                .iter_mut()
                .skip(at - at % SECTOR_BYTES)
                .take(SECTOR_BYTES)
                .for_each(|byte| *byte = 0);
        }
    }
    fs::write(file, bytes)
}
