//! Tables and plots for the documentation.

use crate::plot::{self, Panel};
use crate::results::{Figure, Figures, Sample, medians};
use crate::topics::Topic;
use harness::{Context, Outcome};
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

/// The lines around the part of the page that [`write`] replaces.
const BEGIN: &str = "<!-- `cargo xtask bench --report` writes the following part. -->\n";
const END: &str = "<!-- The end of that part. -->\n";
/// The server to which the others are compared.
pub(crate) const THIS: &str = "this";
/// The server that answers without doing anything.
pub(crate) const NOTHING: &str = "does nothing";
/// The server that answers once a quorum has synced the request.
pub(crate) const REPLICATES: &str = "only replicates";

/// The figures of one measurement, by server.
struct Row<'a> {
    name: &'a str,
    size: Option<u64>,
    servers: Vec<(&'a str, Figures)>,
}

/// The measurements of a topic by size, then in the order in which they were made, with medians.
fn rows(samples: &[Sample], topic: Topic) -> Vec<Row<'_>> {
    let mut rows = Vec::<Row<'_>>::new();
    for sample in samples.iter().filter(|sample| sample.topic == topic) {
        if rows.iter().any(|row| (row.name, row.size) == (&sample.name, sample.size)) {
            continue;
        }
        let mut servers = Vec::<(&str, Figures)>::new();
        for other in samples.iter().filter(|other| other.is_like(sample)) {
            if servers.iter().all(|(server, _)| *server != other.server) {
                let of_server = samples.iter().filter(|it| it.is_like(sample));
                let of_server = of_server.filter(|it| it.server == other.server);
                servers.push((&other.server, medians(of_server.map(|it| &it.figures))));
            }
        }
        rows.push(Row { name: &sample.name, size: sample.size, servers });
    }
    rows.sort_by_key(|row| row.size);
    rows
}

/// A whole number with separators.
pub(crate) fn count(value: u64) -> String {
    let digits = value.to_string();
    let mut grouped = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

/// A measured value with at least three digits.
pub(crate) fn number(value: f64) -> String {
    match value {
        100.0.. => count(value.round() as u64),
        10.0.. => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

/// The figures of a measurement for a progress line.
pub(crate) fn line(figures: &Figures) -> String {
    let figures = figures.iter().map(|(figure, value)| {
        let (heading, unit) = (figure.heading(), figure.unit());
        format!("{heading} {}{unit}", number(*value))
    });
    figures.collect::<Vec<_>>().join(", ")
}

fn topics(samples: &[Sample]) -> BTreeSet<Topic> {
    samples.iter().map(|sample| sample.topic).collect()
}

/// A section with a table for each topic.
pub(crate) fn tables(samples: &[Sample]) -> String {
    let sections = topics(samples).into_iter();
    let sections =
        sections.map(|topic| format!("## {}\n\n{}", topic.title(), table(samples, topic)));
    sections.collect::<Vec<_>>().join("\n")
}

fn table(samples: &[Sample], topic: Topic) -> String {
    let rows = rows(samples, topic);
    let of_topic = samples.iter().filter(|sample| sample.topic == topic);
    let figures = of_topic.flat_map(|sample| sample.figures.keys());
    let figures = figures.copied().collect::<BTreeSet<Figure>>();
    let mut headings = vec!["measurement"];
    if !topic.size_unit().is_empty() {
        headings.push(topic.size_unit());
    }
    headings.push("server");
    headings.extend(figures.iter().map(|figure| figure.heading()));
    let mut text = format!("| {} |\n", headings.join(" | "));
    text += &format!("|{}\n", " --- |".repeat(headings.len()));
    for row in rows {
        let others =
            row.servers.iter().filter(|(server, _)| ![THIS, NOTHING, REPLICATES].contains(server));
        for (server, values) in &row.servers {
            let mut cells = vec![row.name.to_owned()];
            cells.extend(row.size.map(count));
            cells.push((*server).to_owned());
            for figure in &figures {
                let Some(value) = values.get(figure) else {
                    cells.push(String::new());
                    continue;
                };
                let mut cell = format!("{}{}", number(*value), figure.unit());
                // Compared with the best of the others.
                let compared = others.clone().filter_map(|(_, values)| values.get(figure));
                let ratio =
                    compared.map(|other| figure.ratio(*value, *other)).min_by(f64::total_cmp);
                if let Some(ratio) = ratio.filter(|_| [THIS, REPLICATES].contains(server)) {
                    let _ = write!(cell, " ({ratio:.1} ×)");
                }
                cells.push(cell);
            }
            let _ = writeln!(text, "| {} |", cells.join(" | "));
        }
    }
    text
}

/// When and how a topic was measured.
fn conditions(samples: &[Sample], topic: Topic) -> String {
    let of_topic = samples.iter().filter(|sample| sample.topic == topic);
    let of_topic = of_topic.collect::<Vec<_>>();
    let all = |of: fn(&Sample) -> String| {
        let values = of_topic.iter().map(|sample| of(sample));
        let values = values.collect::<BTreeSet<_>>().into_iter();
        values.collect::<Vec<_>>().join(" or ")
    };
    let repeats = of_topic.iter().map(|sample| {
        let like = of_topic.iter().filter(|other| other.is_like(sample));
        like.filter(|other| other.server == sample.server).count()
    });
    let length = match topic {
        Topic::Failover | Topic::Watches | Topic::Sessions => String::new(),
        _ => format!(", {} s each", all(|sample| sample.seconds.to_string())),
    };
    format!(
        "Measured on {} with {} CPUs{length}; medians of up to {}.",
        all(|sample| sample.date.clone()),
        all(|sample| sample.cpus.to_string()),
        repeats.max().unwrap_or(1),
    )
}

/// Writes the tables to the page, and the plots to the directory with the same name.
pub(crate) fn write(page: &Path, samples: &[Sample]) -> Outcome {
    let dir = page.with_extension("");
    fs::create_dir_all(&dir).context(dir.display())?;
    let dir_name = dir.file_name().unwrap_or_default().to_string_lossy();
    let mut text = String::new();
    for topic in topics(samples) {
        let title = topic.title();
        let file = format!("{}.svg", title.to_lowercase().replace(' ', "-"));
        fs::write(dir.join(&file), plot(samples, topic)).context(&file)?;
        let _ = write!(
            text,
            "\n## {title}\n\n![{title}, plotted]({dir_name}/{file})\n\n{}\n\n{}",
            conditions(samples, topic),
            table(samples, topic)
        );
    }
    text.push('\n');
    let old = fs::read_to_string(page).unwrap_or_else(|_| format!("{BEGIN}{END}"));
    let parts = old.split_once(BEGIN).and_then(|(before, rest)| {
        let (_, after) = rest.split_once(END)?;
        Some((before, after))
    });
    let (before, after) = parts.ok_or_else(|| {
        format!("{} lacks the lines around the tables: {BEGIN}{END}", page.display())
    })?;
    let new = format!("{before}{BEGIN}{text}{END}{after}");
    fs::write(page, new).context(page.display())
}

/// Curves over the size, or bars if the topic has no sizes.
fn plot(samples: &[Sample], topic: Topic) -> String {
    let rows = rows(samples, topic);
    let mut names = Vec::new();
    for row in &rows {
        if !names.contains(&row.name) {
            names.push(row.name);
        }
    }
    let figures = rows.iter().flat_map(|row| &row.servers);
    let figures = figures.flat_map(|(_, figures)| figures.keys());
    let is_plotted =
        |figure: &&Figure| !matches!(figure, Figure::MedianMs | Figure::P99Ms | Figure::CpuUs);
    let figures = figures.filter(is_plotted).collect::<BTreeSet<_>>();
    let mut panels = Vec::new();
    for name in &names {
        for figure in &figures {
            let of_name = rows.iter().filter(|row| row.name == *name);
            let points = of_name.flat_map(|row| {
                // The bars of the others would be too short beside it.
                let servers = row.servers.iter().filter(|(server, _)| *server != NOTHING);
                servers.filter_map(|(server, figures)| {
                    let value = figures.get(figure)?;
                    Some(((*server).to_owned(), row.size.unwrap_or(1) as f64, *value))
                })
            });
            let points = points.collect::<Vec<_>>();
            if points.iter().all(|(server, ..)| server != THIS) {
                continue;
            }
            let unit = figure.unit();
            panels.push(Panel {
                title: match (topic.size_unit(), names.len()) {
                    ("", _) => format!("{name}: {}", figure.heading()),
                    (_, 1) => format!("{}{}", figure.heading(), unit.replace(' ', ", ")),
                    _ => format!("{name}: {}{}", figure.heading(), unit.replace(' ', ", ")),
                },
                unit,
                points,
            });
        }
    }
    if topic.size_unit().is_empty() {
        plot::bars(&panels)
    } else {
        plot::curves(&panels, topic.size_unit())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(server: &str, per_second: f64) -> Sample {
        Sample {
            topic: Topic::Values,
            name: "writes".into(),
            size: Some(1_000),
            server: server.into(),
            date: "2026-12-23".into(),
            cpus: 2,
            seconds: 4,
            figures: Figures::from([(Figure::PerSecond, per_second), (Figure::MedianMs, 0.5)]),
        }
    }

    #[test]
    fn tables_have_medians_and_compare_this_server_with_the_best_of_apaches() {
        let samples = [
            sample("Apache", 1_000.0),
            sample("this", 2_000.0),
            sample("Apache", 3_000.0),
            sample("this", 50_000.0),
            sample("Apache, Netty", 500.0),
            sample(NOTHING, 90_000.0),
            sample(REPLICATES, 80_000.0),
        ];
        let table = table(&samples, Topic::Values);
        let lines = table.lines().collect::<Vec<_>>();
        assert_eq!(lines[2], "| writes | 1,000 | Apache | 2,000 | 0.50 ms |");
        assert_eq!(lines[3], "| writes | 1,000 | this | 26,000 (13.0 ×) | 0.50 ms (1.0 ×) |");
        assert!(lines[6].contains("only replicates | 80,000 (40.0 ×)"));
        assert_eq!(lines.len(), 7);
    }

    #[test]
    fn a_report_replaces_only_its_own_part_of_the_page() {
        let dir = tempfile::TempDir::new().expect("a directory");
        let page = dir.path().join("page.md");
        fs::write(&page, format!("before\n{BEGIN}old\n{END}after\n")).expect("a page");
        let samples = [sample("Apache", 1.0), sample("this", 2.0)];
        write(&page, &samples).expect("a report");
        write(&page, &samples).expect("a second report");
        let text = fs::read_to_string(&page).expect("the page");
        assert!(text.starts_with("before\n") && text.ends_with("after\n"));
        assert!(!text.contains("old") && text.matches("## Length of values").count() == 1);
        assert!(dir.path().join("page/length-of-values.svg").exists());
    }
}
