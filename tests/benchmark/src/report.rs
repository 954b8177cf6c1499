//! The page of the book with all tables and plots, and the README's tables.

use crate::figures::{Figure, Figures, count, medians, number};
use crate::plot::{self, Panel};
use crate::results::{NOTHING, Sample, THIS};
use crate::topics::Topic;
use harness::{Context, Outcome};
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

pub(crate) const RESULTS: &str = "docs/inside/performance/results.json";
const PAGE: &str = "docs/inside/measurements.md";
/// The directory beside the page that has the plots.
const DIRECTORY: &str = "performance";
const README: &str = "README.md";
/// The lines around the generated part of the README.
const README_MARKERS: [&str; 2] =
    ["<!-- `cargo xtask bench` generates these tables. -->\n", "<!-- End of the tables. -->\n"];

const INTRODUCTION: &str = "\
<!-- `cargo xtask bench --report` generates this page from performance/results.json. -->

# All measurements

These are the results of `cargo xtask bench`. [Performance](performance.md) describes the method, and how to repeat them.

| in the tables | meaning |
| --- | --- |
| this | this project's server |
| Apache | Apache ZooKeeper with its default network layer, or with Netty if clients can use TLS |
| Apache, Netty | Apache ZooKeeper with Netty |
| does nothing | a server that answers each read at once, which shows what the machine allows |
| (2.0 ×) | this server's figure is twice as good as the better one of Apache's |
";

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
        let others = row.servers.iter().filter(|(server, _)| ![THIS, NOTHING].contains(server));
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
                if let Some(ratio) = ratio.filter(|ratio| *server == THIS && ratio.is_finite()) {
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

/// A table with two figures of Apache's server and of this one side by side.
fn summary(samples: &[Sample], topic: Topic, figures: [Figure; 2]) -> String {
    let [first, second] = figures.map(Figure::heading);
    let mut text = format!("| | {first} | Apache | {second} | Apache |\n");
    text += "| --- | --- | --- | --- | --- |\n";
    for mut row in rows(samples, topic) {
        row.servers.sort_by_key(|(server, _)| *server != THIS);
        let _ = write!(text, "| {} |", row.name);
        for figure in figures {
            for (_, values) in &row.servers {
                let value = values.get(&figure).copied().map(number).unwrap_or_default();
                let _ = write!(text, " {value}{} |", figure.unit());
            }
        }
        text.push('\n');
    }
    text
}

fn update_readme(path: &Path, samples: &[Sample]) -> Outcome {
    let text = fs::read_to_string(path).context(path.display())?;
    let [start, end] = README_MARKERS;
    let parts = text.split_once(start).zip(text.split_once(end));
    let ((before, _), (_, after)) = parts.ok_or(format!("{README} lacks {README_MARKERS:?}"))?;
    let loads = summary(samples, Topic::Operator, [Figure::PerSecond, Figure::P999Ms]);
    let fail_overs = summary(samples, Topic::Failover, [Figure::GapMs, Figure::ClosedPercent]);
    fs::write(path, format!("{before}{start}\n{loads}\n{fail_overs}\n{end}{after}"))
        .context(path.display())
}

/// Writes the page, its plots and the README's tables below `root`.
pub(crate) fn write(root: &Path, samples: &[Sample]) -> Outcome {
    let page = root.join(PAGE);
    let dir = page.with_file_name(DIRECTORY);
    fs::create_dir_all(&dir).context(dir.display())?;
    let mut text = INTRODUCTION.to_owned();
    for topic in topics(samples) {
        let title = topic.title();
        let file = format!("{}.svg", title.to_lowercase().replace(' ', "-"));
        fs::write(dir.join(&file), plot(samples, topic)).context(&file)?;
        let _ = write!(
            text,
            "\n## {title}\n\n![{title}, plotted]({DIRECTORY}/{file})\n\n{}\n\n{}",
            conditions(samples, topic),
            table(samples, topic)
        );
    }
    fs::write(&page, text).context(page.display())?;
    update_readme(&root.join(README), samples)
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
    let is_plotted = |figure: &&Figure| {
        !matches!(figure, Figure::MedianMs | Figure::P99Ms | Figure::P999Ms | Figure::CpuUs)
    };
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
        ];
        let table = table(&samples, Topic::Values);
        let lines = table.lines().collect::<Vec<_>>();
        assert_eq!(lines[2], "| writes | 1,000 | Apache | 2,000 | 0.50 ms |");
        assert_eq!(lines[3], "| writes | 1,000 | this | 26,000 (13.0 ×) | 0.50 ms (1.0 ×) |");
        assert_eq!(lines[5], "| writes | 1,000 | does nothing | 90,000 | 0.50 ms |");
        assert_eq!(lines.len(), 6);
    }

    #[test]
    fn the_page_the_plots_and_the_readme_are_those_of_the_results() {
        let root = Path::new("../..");
        let samples = crate::results::read(&root.join(RESULTS));
        let dir = tempfile::TempDir::new().expect("a directory");
        fs::copy(root.join(README), dir.path().join(README)).expect("a README");
        write(dir.path(), &samples.expect("results")).expect("a report");
        let plot_dir = Path::new(PAGE).with_file_name(DIRECTORY);
        let plots = fs::read_dir(dir.path().join(&plot_dir)).expect("plots").flatten();
        let plots = plots.map(|plot| plot_dir.join(plot.file_name()));
        for file in plots.chain([PAGE.into(), README.into()]) {
            let is_current =
                fs::read(dir.path().join(&file)).ok() == fs::read(root.join(&file)).ok();
            assert!(is_current, "{} is stale: run `cargo xtask bench --report`", file.display());
        }
    }
}
