//! The reference of zoo.cfg's keys, as Markdown.

use crate::key::KeyInfo;
use crate::server::sections;
use crate::{ignored, limits};
use std::fmt::{self, Write as _};
use zk_admin_api::settings::is_live_key;

/// Keys whose names have a part that the user chooses.
const PATTERNS: [(&str, &[(&str, &str)]); 3] = [
    ("Clients and sessions", limits::KEYS),
    (
        "Server and ensemble",
        &[
            (
                "server.N",
                "Member `N` of the ensemble: `host:2888:3888[:participant\\|observer][;[host:]2181[;[host:]2281]]`. The last port is for clients with TLS: a `reconfig` can't add or change it, and Apache's server reads it only from 3.10 on.",
            ),
            (
                "group.N",
                "Members of group `N`, separated by `:`. A quorum is then a majority in most groups.",
            ),
            ("weight.N", "Weight of member `N`'s vote. Default: 1."),
        ],
    ),
    (
        "Authentication",
        &[
            ("sasl.user.NAME", "Password of the SASL user `NAME`. Only in Zabra."),
            ("superUser.X", "Another SASL user who is a superuser."),
            (
                "authProvider.N",
                "Java's class of an authentication scheme that is off by default: SASL, X509 or ensemble.",
            ),
        ],
    ),
];

/// All keys of zoo.cfg, with their values, defaults and meaning, as a Markdown page.
#[must_use]
pub fn reference() -> String {
    let mut page = String::new();
    // Writing into a string does not fail.
    let _ = write(&mut page);
    page
}

fn live_mark(key: &str) -> &'static str {
    if is_live_key(key) { " (live)" } else { "" }
}

fn write(page: &mut String) -> fmt::Result {
    writeln!(page, "# Keys of zoo.cfg\n")?;
    writeln!(
        page,
        "Printed by `zabra keys`. Names and defaults are those of Apache ZooKeeper 3.9; keys \
         marked * exist only in Zabra. Each key can also be set by `-D`, with or without the prefix \
         `zookeeper.`; zoo.cfg takes precedence. Some [odd values](differences.md#odd-values-and-ignored-settings) are \
         replaced, with a warning.\n\n\
         A running server applies changes of the keys marked *live* within three seconds, and a removed key \
         returns to its default. The other keys need a restart, and the server logs their names. An invalid \
         file changes nothing: the log and `settings.problem` of `GET /member` say why."
    )?;
    for (heading, keys) in sections() {
        writeln!(
            page,
            "\n## {heading}\n\n| key | default | values | effect |\n| --- | --- | --- | --- |"
        )?;
        for KeyInfo { name, text, values, default, only_here } in keys {
            let mark = if only_here { " *" } else { "" };
            let text = text.replace('|', "\\|");
            writeln!(
                page,
                "| `{name}`{mark}{} | {default} | {values} | {text} |",
                live_mark(name)
            )?;
        }
        let patterns = PATTERNS.iter().filter(|(of, _)| *of == heading);
        for (name, text) in patterns.flat_map(|(_, keys)| *keys) {
            writeln!(page, "| `{name}`{} | | | {text} |", live_mark(name))?;
        }
    }
    writeln!(
        page,
        "\n## Keys without effect\n\nThe server accepts these keys of Apache's server and warns about \
         values other than the accepted ones. It does not start with another value of a key marked !.\n\n\
         | key | accepted | reason |\n| --- | --- | --- |"
    )?;
    for key in ignored::all() {
        let mark = if key.is_refused { " !" } else { "" };
        writeln!(page, "| `{}`{mark} | {} | {} |", key.name, key.accepted, key.reason)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use std::path::Path;

    #[test]
    fn each_key_is_defined_once_and_documented() {
        let mut names = BTreeSet::new();
        for key in sections().into_iter().flat_map(|(_, keys)| keys) {
            assert!(names.insert(key.name), "{} is defined twice", key.name);
            assert!(key.text.ends_with('.'), "{}: {}", key.name, key.text);
        }
        for key in ignored::all() {
            assert!(names.insert(key.name), "{} is defined and ignored", key.name);
            assert!(!key.reason.is_empty(), "{}", key.name);
        }
        assert!(names.len() > 190, "{}", names.len());
    }

    #[test]
    fn each_live_key_is_a_key_of_the_reference() {
        let page = reference();
        for key in zk_admin_api::settings::LIVE_KEYS {
            assert!(page.contains(&format!("| `{}", format!("{key}`").replace("*`", ""))), "{key}");
        }
    }

    #[test]
    fn the_reference_page_is_up_to_date() {
        let path = Path::new("../../docs/reference/zoo-cfg.md");
        let page = std::fs::read_to_string(path).unwrap();
        assert!(page == reference(), "run: cargo run -p zabra -- keys > docs/reference/zoo-cfg.md");
    }
}
