//! Keys of Apache's server that have no effect here, from `ignored_keys.txt`.

use crate::apache::is_among;
use crate::error::ConfigError;
use crate::key::KeyInfo;
use crate::settings::RawSettings;

/// A line of `ignored_keys.txt`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IgnoredKey {
    /// The key, or `name.*` for all keys that begin with `name.`.
    pub name: &'static str,
    /// Values that the server accepts without a message.
    pub accepted: &'static str,
    /// Why the key has no effect.
    pub reason: &'static str,
    /// Whether the server refuses to start with any other value.
    pub is_refused: bool,
}

/// All lines of `ignored_keys.txt`.
pub(crate) fn all() -> impl Iterator<Item = IgnoredKey> {
    include_str!("ignored_keys.txt").lines().filter_map(|line| {
        let mut columns = line.split('|').map(str::trim);
        let (name, accepted, reason) = (columns.next()?, columns.next()?, columns.next()?);
        let refused = name.strip_prefix('!');
        (!name.starts_with('#')).then_some(IgnoredKey {
            name: refused.unwrap_or(name),
            accepted,
            reason,
            is_refused: refused.is_some(),
        })
    })
}

impl IgnoredKey {
    /// Whether the server accepts this value of the key without a message.
    fn accepts(&self, value: &str) -> bool {
        let mut accepted = self.accepted.split(", ").filter(|accepted| !accepted.is_empty());
        accepted.any(|accepted| accepted == "any" || accepted.eq_ignore_ascii_case(value))
    }
}

/// The known key from which `key` differs by at most two letters.
fn similar_key(key: &str, known: &[KeyInfo]) -> Option<&'static str> {
    let distance = |name: &str| strsim::damerau_levenshtein(key, name);
    // The distance takes time in proportion to the product of both lengths.
    let length = key.chars().count();
    known
        .iter()
        .map(|key| key.name)
        .filter(|name| name.len().abs_diff(length) <= 2 && distance(name) <= 2)
        .min_by_key(|name| distance(name))
}

/// Warns about the keys that no section has read. Fails for those that are marked `!` in
/// `ignored_keys.txt` and have another value than the accepted ones. Returns a sentence for each key that
/// Apache's server does not know either.
pub(crate) fn check(
    settings: &mut RawSettings,
    known_keys: &[KeyInfo],
) -> Result<Vec<String>, ConfigError> {
    let (mut warnings, mut unknown) = (Vec::new(), Vec::new());
    for (key, setting) in settings.unknown() {
        let problem = match all().find(|ignored| is_among(key, ignored.name)) {
            Some(ignored) if ignored.accepts(&setting.value) => continue,
            Some(ignored) if ignored.is_refused => return Err(setting.wrong(ignored.reason)),
            Some(ignored) => format!("has no effect: {}", ignored.reason),
            None => {
                let guess =
                    similar_key(key, known_keys).map(|name| format!("; did you mean {name}?"));
                let problem = format!("is unknown and ignored{}", guess.unwrap_or_default());
                unknown.push(format!("{key} {problem}"));
                problem
            }
        };
        warnings.push(format!("{}: {}: {problem}", setting.place, setting.key));
    }
    settings.warnings.append(&mut warnings);
    Ok(unknown)
}
