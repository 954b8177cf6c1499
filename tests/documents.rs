//! Links in the documents lead to files and headings that exist.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// A document's links and the ids of its headings.
#[derive(Default)]
struct Document {
    links: Vec<String>,
    anchors: BTreeSet<String>,
}

fn parse(text: &str) -> Document {
    let mut document = Document::default();
    let mut heading: Option<String> = None;
    for event in Parser::new_ext(text, Options::ENABLE_TABLES) {
        match event {
            Event::Start(Tag::Heading { .. }) => heading = Some(String::new()),
            Event::End(TagEnd::Heading(_)) => {
                document.anchors.extend(heading.take().map(|text| anchor(&text)));
            }
            Event::Start(Tag::Link { dest_url, .. }) => document.links.push(dest_url.to_string()),
            Event::Text(text) | Event::Code(text) => {
                if let Some(heading) = &mut heading {
                    heading.push_str(&text);
                }
            }
            _ => {}
        }
    }
    document
}

/// The id that GitHub and mdBook give a heading.
fn anchor(heading: &str) -> String {
    let kept = heading.to_lowercase();
    let kept = kept.chars().filter_map(|letter| match letter {
        ' ' => Some('-'),
        letter if letter.is_alphanumeric() || letter == '-' || letter == '_' => Some(letter),
        _ => None,
    });
    kept.collect()
}

fn add_documents(directory: &Path, paths: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            add_documents(&path, paths);
        } else if path.extension().is_some_and(|extension| extension == "md") {
            paths.push(path);
        }
    }
}

/// The chart appends the alert's name in lower case to the page's address.
#[test]
fn every_alert_has_a_test_and_a_section_for_its_runbook_url() {
    let root = Path::new(".");
    let page = parse(&fs::read_to_string(root.join("docs/operate/monitoring.md")).unwrap());
    let alerts = include_str!("../charts/zabra-operator/files/alerts.yaml");
    let names = alerts.lines().filter_map(|line| line.trim().strip_prefix("- alert: "));
    let names: BTreeSet<String> = names.map(str::to_lowercase).collect();
    let tests = include_str!("alerts.yaml").to_lowercase();
    assert_eq!(names.iter().find(|name| !tests.contains(*name)), None);
    let missing: Vec<_> = names.difference(&page.anchors).collect();
    assert!(!names.is_empty() && missing.is_empty(), "{missing:?}");
}

/// The test with a real Prometheus has no archive, no memory limit and no filling disk.
#[test]
fn alerts_about_archives_disks_and_memory_use_metrics_that_exist() {
    let alerts = include_str!("../charts/zabra-operator/files/alerts.yaml");
    let metrics = include_str!("../docs/reference/metrics.md");
    let words = alerts.split(|c: char| !c.is_ascii_lowercase() && c != '_');
    for name in words.filter(|word| {
        ["archive_", "disk_", "memory_"].iter().any(|prefix| word.starts_with(prefix))
    }) {
        assert!(metrics.contains(&format!("`{name}")), "{name}");
    }
}

/// The test with a real Prometheus has no archive and exceeds no quota. It would miss a wrong
/// name in a query that also returns other series.
#[test]
fn panels_about_archives_and_quotas_use_metrics_that_exist() {
    let dashboards = concat!(
        include_str!("../charts/zabra-operator/files/dashboards/ensemble.json"),
        include_str!("../charts/zabra-operator/files/dashboards/fleet.json"),
    );
    let metrics = include_str!("../docs/reference/metrics.md");
    let names: BTreeSet<&str> = dashboards
        .split(|c: char| !c.is_ascii_lowercase() && c != '_')
        .filter(|word| word.starts_with("archive_") || word.starts_with("quota_"))
        .collect();
    assert!(!names.is_empty());
    for name in names {
        let is_listed = |end| metrics.contains(&format!("| `{name}{end}"));
        assert!(is_listed('`') || is_listed('{'), "{name}");
    }
}

#[test]
fn the_test_of_every_cve_exists() {
    let page = include_str!("../docs/operate/threat-model.md");
    let rows: Vec<_> = page.lines().filter(|line| line.starts_with("| CVE-")).collect();
    assert!(!rows.is_empty());
    for row in rows {
        // A row ends with "`TEST` in `FILE` |".
        let parts: Vec<_> = row.rsplit('`').collect();
        let file = Path::new("server").join(parts[1]);
        let source = fs::read_to_string(file).expect(row);
        assert!(source.contains(&format!("fn {}()", parts[3])), "{row}");
    }
}

#[test]
fn every_link_leads_somewhere() {
    let root = std::env::current_dir().unwrap();
    let mut paths = [
        "README.md",
        "ARCHITECTURE.md",
        "CONTRIBUTING.md",
        "CHANGELOG.md",
        "SECURITY.md",
        "examples/README.md",
    ]
    .map(|name| root.join(name))
    .to_vec();
    add_documents(&root.join("docs"), &mut paths);
    let documents = paths
        .iter()
        .map(|path| (path.clone(), parse(&fs::read_to_string(path).unwrap())))
        .collect::<BTreeMap<_, _>>();
    let mut broken = Vec::new();
    for (path, document) in &documents {
        for link in document.links.iter().filter(|link| !link.contains("://")) {
            let (file, fragment) = link.split_once('#').unwrap_or((link, ""));
            let target = match file {
                "" => Some(path.clone()),
                file => path.parent().unwrap().join(file).canonicalize().ok(),
            };
            let has_anchor = |target: &PathBuf| {
                let target = documents.get(target);
                target.is_some_and(|target| target.anchors.contains(fragment))
            };
            if !target.is_some_and(|target| fragment.is_empty() || has_anchor(&target)) {
                broken.push(format!("{}: {link}", path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

/// The sample of the newest format shows what a release really writes.
#[test]
fn the_list_of_stored_data_has_every_annotation_and_every_file_of_the_newest_sample() {
    let root = Path::new(".");
    let read = |file: &str| fs::read_to_string(root.join(file)).unwrap();
    let changes = read("docs/operate/changes.md");
    let (_, orders) = changes.split_once("## Annotations that give orders").unwrap();
    let pages = read("docs/inside/stored-data.md") + orders;
    let names = read("api/src/names.rs");
    let definitions = names
        .split("pub const ")
        .filter(|text| text.starts_with("ANNOTATION_") || text.starts_with("LABEL_"));
    let values = definitions.filter_map(|text| text.split('"').nth(1));
    let mut stored = Vec::from_iter(
        values
            .filter(|value| !value.contains('/') && *value != "controller-revision-hash")
            .map(str::to_owned),
    );

    let newest = (1..).map(|format| root.join(format!("tests/releases/format-{format}/machine")));
    let newest = newest.take_while(|dir| dir.exists()).last().unwrap();
    let mut unread =
        Vec::from(["member-1", "observer", "restored", "archive"].map(|dir| newest.join(dir)));
    while let Some(path) = unread.pop() {
        let name = path.file_name().unwrap().to_str().unwrap();
        if path.is_dir() {
            unread.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if !name.contains(|letter: char| letter.is_ascii_digit()) {
            stored.push(name.to_owned());
        }
    }
    assert!(stored.len() > 40, "{stored:?}");
    stored.retain(|name| !pages.contains(&format!("{name}`")));
    assert_eq!(stored, [""; 0]);
}
