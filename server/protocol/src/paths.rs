//! Validates and splits paths. Source: `PathUtils.java`.

/// The node that holds the ensemble's configuration. Source: `ZooDefs.java` CONFIG_NODE.
pub const CONFIG_NODE: &str = "/zookeeper/config";

/// Why a path is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    /// An empty string.
    #[error("the path is empty")]
    Empty,
    /// No slash at the start.
    #[error("the path does not start with /")]
    Relative,
    /// A slash at the end.
    #[error("the path ends with /")]
    TrailingSlash,
    /// Two slashes in a row.
    #[error("the path contains an empty name")]
    EmptyName,
    /// A name that is `.` or `..`.
    #[error("the path contains the name . or ..")]
    Dots,
    /// A control character, a surrogate, or a character of a private or special area.
    #[error("the path contains a character that is not allowed")]
    Character,
}

/// Checks the path of a node.
///
/// Characters above U+FFFF are refused, because Java sees them as two surrogates.
/// Source: `PathUtils.java` validatePath.
///
/// # Errors
/// The first rule that `path` breaks.
pub fn validate(path: &str) -> Result<(), PathError> {
    let Some(rest) = path.strip_prefix('/') else {
        return Err(if path.is_empty() { PathError::Empty } else { PathError::Relative });
    };
    if rest.is_empty() {
        return Ok(());
    }
    if rest.ends_with('/') {
        return Err(PathError::TrailingSlash);
    }
    // Fast path: printable ASCII in which no name is empty or starts with a dot. It has no
    // branches, so that the compiler checks many bytes at once.
    let pairs = path.bytes().zip(rest.bytes());
    let is_plain = pairs.fold(true, |is_plain, (before, byte)| {
        let is_empty_or_dot_name = (before == b'/') & matches!(byte, b'/' | b'.');
        is_plain & matches!(byte, b' '..=b'~') & !is_empty_or_dot_name
    });
    if is_plain {
        return Ok(());
    }
    for name in rest.as_bytes().split(|byte| *byte == b'/') {
        match name {
            b"" => return Err(PathError::EmptyName),
            b"." | b".." => return Err(PathError::Dots),
            _ => {}
        }
    }
    let refused = |c: char| matches!(u32::from(c), 0..=0x1f | 0x7f..=0x9f | 0xd800..=0xf8ff | 0xfff0..=0x0010_ffff);
    if path.chars().any(refused) {
        return Err(PathError::Character);
    }
    Ok(())
}

/// The parent's path ("" for the root's children) and the last name; `None` without a slash.
#[must_use]
pub fn split(path: &str) -> Option<(&str, &str)> {
    // Names are short, so this is faster than `rsplit_once`.
    let at = path.bytes().rposition(|byte| byte == b'/')?;
    Some((&path[..at], &path[at + 1..]))
}

/// The parent's path, with `/` for the root and its children.
pub fn parent(path: &str) -> &str {
    match split(path) {
        None | Some(("", _)) => "/",
        Some((parent, _)) => parent,
    }
}

/// Whether `path` is `root` or below it.
pub fn is_same_or_below(path: &str, root: &str) -> bool {
    let rest = path.strip_prefix(root);
    root == "/" || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Java's `String.length()`: UTF-16 units.
#[must_use]
pub fn java_length(text: &str) -> usize {
    if text.is_ascii() { text.len() } else { text.encode_utf16().count() }
}

/// The path as the tree stores it: the root `/` becomes "", and other paths stay the same.
#[must_use]
pub fn canonical(path: &str) -> &str {
    if path == "/" { "" } else { path }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_refused_for_the_reasons_of_java() {
        for good in ["/", "/a", "/a/b", "/a..b", "/...", "/.a", "/a.", "/a b", "/é", "/\u{f900}"] {
            assert_eq!(validate(good), Ok(()), "{good:?}");
        }
        for (bad, why) in [
            ("", PathError::Empty),
            ("a", PathError::Relative),
            ("/a/", PathError::TrailingSlash),
            ("//", PathError::TrailingSlash),
            ("//a", PathError::EmptyName),
            ("/a//b", PathError::EmptyName),
            ("/.", PathError::Dots),
            ("/..", PathError::Dots),
            ("/a/../b", PathError::Dots),
            ("/a/./b", PathError::Dots),
            ("/a\0", PathError::Character),
            ("/\u{1}", PathError::Character),
            ("/\u{1f}", PathError::Character),
            ("/\u{7f}", PathError::Character),
            ("/\u{9f}", PathError::Character),
            ("/\u{f8ff}", PathError::Character),
            ("/\u{fff0}", PathError::Character),
            ("/😀", PathError::Character),
        ] {
            assert_eq!(validate(bad), Err(why), "{bad:?}");
        }
    }

    #[test]
    fn a_child_of_the_root_has_the_empty_parent() {
        assert_eq!(split("/a"), Some(("", "a")));
        assert_eq!(split("/a/b"), Some(("/a", "b")));
        assert_eq!(split("a"), None);
    }
}
