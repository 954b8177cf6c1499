//! The documented surface: every name that a user's manifest, configuration or script may contain.
//!
//! Each release has its surface in `surface.txt`, with lines such as `key of zoo.cfg: tickTime`.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use fs_err as fs;
use local_cluster::command;
use serde_json::Value;

use super::{Build, PROGRAMS, Release, changelog};
use crate::names::{CHART, VERSION};

const FILE: &str = "surface.txt";
const RESOURCES: [&str; 3] = ["zookeeperclusters", "zookeeperusers", "zookeeperbackups"];

/// The kind of the names in the first column of a page's tables, the page, and the headings between which they
/// stand. An empty heading is the page's beginning or end.
const TABLES: [(&str, &str, &str, &str); 6] = [
    ("key of zoo.cfg", "reference/zoo-cfg.md", "", "## Keys without effect"),
    ("metric", "reference/metrics.md", "", "## Apache's metrics that do not exist here"),
    ("metric", "operate/monitoring.md", "## Metrics", "## Alerts"),
    ("container variable", "start/compose.md", "## Variables", "## Replace another image"),
    ("annotation", "operate/changes.md", "## Annotations that give orders", ""),
    ("reason", "operate/status.md", "", ""),
];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Name {
    kind: String,
    /// Such as `spec.storage.data.size`, `spec.updatePolicy: Manual` or `zabra shell --timeout`.
    text: String,
}

type Surface = BTreeSet<Name>;

impl Name {
    fn new(kind: &str, text: &str) -> Name {
        Name { kind: kind.to_owned(), text: text.to_owned() }
    }

    /// Whether users' objects contain it. The API server prunes a field that the schema lacks, and reports nothing.
    fn is_stored(&self) -> bool {
        self.kind.starts_with("ZooKeeper") && self.text.starts_with("spec")
    }

    /// Whether it is a field, a value, a subcommand or an option of `outer`.
    fn is_part_of(&self, outer: &Name) -> bool {
        let rest = self.text.strip_prefix(&outer.text);
        self.kind == outer.kind && rest.is_some_and(|rest| rest.starts_with(['.', '[', ':', ' ']))
    }

    /// Many commands share an option, so an option needs no command in front of it.
    fn is_mentioned_in(&self, changes: &str) -> bool {
        let option = self.text.rsplit(' ').next().filter(|word| word.starts_with('-'));
        option.into_iter().chain([&*self.text]).any(|text| changes.contains(&format!("`{text}`")))
    }
}

impl fmt::Display for Name {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.kind, self.text)
    }
}

/// Writes the surface of a release to its directory.
pub(crate) fn record(release: &Release, build: &Build) -> Result<()> {
    let names = read(&build.source, &build.programs)?;
    let lines: String = names.iter().map(|name| format!("{name}\n")).collect();
    Ok(fs::write(release.dir.join(FILE), lines)?)
}

/// Compares the surface of this source and its built programs with those of the releases.
pub(crate) fn check(root: &Path, programs: &Path) -> Result<()> {
    let current = read(root, programs)?;
    let changes = changelog::of_this_version(root)?;
    let releases: Vec<Surface> = Release::all(root)?.iter().map(recorded).collect::<Result<_>>()?;

    let faults = faults(&releases, &current, &changes);
    ensure!(faults.is_empty(), "names of earlier releases have vanished:\n{}", faults.join("\n"));
    Ok(())
}

/// `releases` has the oldest first. A name that vanishes with its parent is not listed by itself.
fn faults(releases: &[Surface], current: &Surface, changes: &str) -> Vec<String> {
    let stored = releases.iter().flatten().filter(|name| name.is_stored());
    let promised: BTreeSet<&Name> = stored.chain(releases.last().into_iter().flatten()).collect();
    let vanished: Vec<&Name> =
        promised.into_iter().filter(|name| !current.contains(name)).collect();

    let outermost =
        vanished.iter().filter(|name| !vanished.iter().any(|outer| name.is_part_of(outer)));
    let fault = |name: &&Name| {
        if name.is_stored() {
            Some(format!(
                "{name}: stored objects have it, so keep it in the schema: see api/src/migration.rs"
            ))
        } else if name.is_mentioned_in(changes) {
            None
        } else {
            Some(format!("{name}: CHANGELOG.md must name it under {VERSION}, and say what to do"))
        }
    };
    outermost.filter_map(fault).collect()
}

fn recorded(release: &Release) -> Result<Surface> {
    let text = fs::read_to_string(release.dir.join(FILE))?;
    let parse = |line: &str| {
        let (kind, text) = line.split_once(": ").with_context(|| format!("{FILE} has {line:?}"))?;
        Ok(Name::new(kind, text))
    };
    text.lines().map(parse).collect()
}

/// Reads the generated references of a source, and the help of its programs.
fn read(root: &Path, programs: &Path) -> Result<Surface> {
    let mut surface = Surface::new();
    let mut add = |kind: &str, source: &str, texts: Vec<String>| {
        ensure!(!texts.is_empty(), "found no {kind} in {source}");
        surface.extend(texts.iter().map(|text| Name::new(kind, text)));
        Ok(())
    };

    for resource in RESOURCES {
        let file = format!("crds/{resource}.yaml");
        let definition: Value = serde_norway::from_str(&fs::read_to_string(root.join(&file))?)?;
        let kind = definition["spec"]["names"]["kind"].as_str().context("a CRD has no kind")?;
        let versions = definition["spec"]["versions"].as_array().into_iter().flatten();
        let schemas = versions.map(|version| &version["schema"]["openAPIV3Schema"]);
        add(kind, &file, schemas.flat_map(|schema| fields(schema, "")).collect())?;
    }

    let file = format!("{CHART}/values.schema.json");
    add(
        "value of the chart",
        &file,
        fields(&serde_json::from_slice(&fs::read(root.join(&file))?)?, ""),
    )?;
    let file = format!("{CHART}/files/alerts.yaml");
    let alerts = fs::read_to_string(root.join(&file))?;
    let alerts = alerts.lines().filter_map(|line| line.trim().strip_prefix("- alert: "));
    add("alert", &file, alerts.map(str::to_owned).collect())?;

    for (kind, page, start, end) in TABLES {
        let text = fs::read_to_string(root.join("docs").join(page))?;
        let lines = text.lines().skip_while(|line| !line.starts_with(start));
        let lines = lines.take_while(|line| end.is_empty() || *line != end);
        add(kind, page, lines.flat_map(names_in_first_column).collect())?;
    }
    for program in PROGRAMS {
        add("command", program, commands(programs, &[program])?)?;
    }
    Ok(surface)
}

/// The paths of all fields below a JSON schema, and the values of its enums.
fn fields(schema: &Value, path: &str) -> Vec<String> {
    let values = schema["enum"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let mut found: Vec<String> = values.map(|value| format!("{path}: {value}")).collect();

    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        found.extend(fields(field, &path));
        found.push(path);
    }
    for (keyword, suffix) in [("items", "[]"), ("additionalProperties", ".*")] {
        if schema[keyword].is_object() {
            found.extend(fields(&schema[keyword], &format!("{path}{suffix}")));
        }
    }
    found
}

/// The code spans in the first cell of a table's row.
fn names_in_first_column(line: &str) -> Vec<String> {
    let cell = line.strip_prefix("| ").and_then(|row| row.split(" |").next()).unwrap_or_default();
    cell.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// A command, its options, and the same for its subcommands. `words` begins with the program.
fn commands(programs: &Path, words: &[&str]) -> Result<Vec<String>> {
    let mut help = Command::new(programs.join(words[0]));
    let help = command::output(help.args(&words[1..]).arg("--help"))?;
    let line = words.join(" ");

    let mut found: Vec<String> = options(&help).map(|option| format!("{line} {option}")).collect();
    for subcommand in subcommands(&help) {
        found.extend(commands(programs, &[words, &[subcommand]].concat())?);
    }
    found.push(line);
    Ok(found)
}

fn subcommands(help: &str) -> impl Iterator<Item = &str> {
    let list = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    let entries = list.map_while(|line| line.strip_prefix("  "));
    let names = entries.filter_map(|entry| entry.split(' ').next());
    names.filter(|name| !["", "help"].contains(name))
}

/// The options in lines such as `  -n, --namespace <NAME>  …`. Descriptions are indented further.
fn options(help: &str) -> impl Iterator<Item = &str> {
    let lines = help.lines().filter(|line| line.starts_with("  -") || line.starts_with("      --"));
    let words =
        lines.flat_map(|line| line.split_whitespace().take_while(|word| word.starts_with('-')));
    let options = words.filter_map(|word| word.split([',', '[', '=', '.']).next());
    options.filter(|option| !["-h", "--help"].contains(option))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn surface(kind: &str, texts: &[&str]) -> Surface {
        texts.iter().map(|text| Name::new(kind, text)).collect()
    }

    #[test]
    fn a_name_of_the_last_release_may_vanish_only_if_the_changelog_mentions_it() {
        let kind = "value of the chart";
        let releases = [surface(kind, &["ancient"]), surface(kind, &["log", "log.level", "logs"])];
        let renamed = surface(kind, &["logging", "logging.level"]);

        let found = faults(&releases, &renamed, "The value log is now `logging`.");
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].starts_with("value of the chart: log: CHANGELOG.md must"), "{found:?}");
        assert_eq!(faults(&releases, &renamed, "`log` and `logs` are now `logging`."), [""; 0]);
    }

    #[test]
    fn one_mention_covers_an_option_of_all_commands() {
        let releases = [surface("command", &["a", "a --wait", "a b", "a b --wait"])];
        let current = surface("command", &["a", "a b"]);
        assert_eq!(faults(&releases, &current, "").len(), 2);
        assert_eq!(faults(&releases, &current, "`--wait` is the default."), [""; 0]);
    }

    #[test]
    fn no_mention_excuses_the_loss_of_a_field_that_any_release_has_stored() {
        let kind = "ZooKeeperUser";
        let releases = [surface(kind, &["spec.old", "status.old"]), surface(kind, &["spec.a: B"])];
        let found = faults(&releases, &Surface::new(), "`spec.old`, `spec.a: B`");
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found.iter().all(|fault| fault.contains("stored objects have it")), "{found:?}");
    }

    #[test]
    fn a_schema_has_fields_in_lists_and_maps_and_the_values_of_enums() {
        let mode = json!({"properties": {"mode": {"enum": ["On", null]}}});
        let schema =
            json!({"properties": {"list": {"items": mode}, "map": {"additionalProperties": mode}}});
        let expected =
            ["list[].mode: On", "list[].mode", "list", "map.*.mode: On", "map.*.mode", "map"];
        assert_eq!(fields(&schema, ""), expected);
    }

    #[test]
    fn help_has_subcommands_and_options_but_their_descriptions_do_not_count() {
        let help = "Commands:\n  ls    List\n        more\n  help  Help\n\nOptions:\n  -n, --name <N>  Not --this\n      \
                    --tls[=<B>]\n          --that is text\n  -h, --help\n\nExamples:\n  zabra ls --other\n";
        assert_eq!(Vec::from_iter(subcommands(help)), ["ls"]);
        assert_eq!(Vec::from_iter(options(help)), ["-n", "--name", "--tls"]);
    }

    #[test]
    fn only_the_first_column_has_names() {
        assert_eq!(names_in_first_column("| `a`, `b` * (live) | `c` |"), ["a", "b"]);
        assert_eq!(names_in_first_column("`a` is text"), [""; 0]);
    }
}
