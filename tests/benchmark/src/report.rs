//! Tables of results: for the terminal, for the book and for the README.

use crate::figures::{Figure, Spread};
use crate::plot::{self, Panel};
use crate::results::{Conditions, Results, Sample};
use crate::topics::{
    CLICKHOUSE, IDLE, KILLED_LEADER, LISTS, MANY_WRITERS, MOSTLY_READS, ONE_WRITER, PINOT,
    REGISTRY, SILENT_LEADER,
};
use harness::{Context, Outcome};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// A published figure has at least this many runs.
pub(crate) const RUNS_MIN: usize = 5;

pub(crate) const RESULTS: &str = "docs/inside/performance/results.json";
const PLOT: &str = "docs/inside/performance/comparison.svg";
const PAGE: &str = "docs/inside/measurements.md";
const README: &str = "README.md";
/// The lines around the generated part of the README.
const README_MARKERS: [&str; 2] =
    ["<!-- `cargo xtask bench` generates these tables. -->\n", "<!-- End of the tables. -->\n"];

const README_ROWS: [(&str, Figure); 11] = [
    (MANY_WRITERS, Figure::PerSecond),
    (MANY_WRITERS, Figure::MemoryMib),
    (ONE_WRITER, Figure::MedianMs),
    (MOSTLY_READS, Figure::PerSecond),
    (CLICKHOUSE, Figure::PerSecond),
    (LISTS, Figure::CpuUs),
    (PINOT, Figure::MedianMs),
    (REGISTRY, Figure::MedianMs),
    (IDLE, Figure::IdleCpuPercent),
    (SILENT_LEADER, Figure::GapMs),
    (KILLED_LEADER, Figure::GapMs),
];

const INTRODUCTION: &str = "\
<!-- `cargo xtask bench --report` generates this page from performance/results.json. -->

# All measurements

These are the results of `cargo xtask bench`. [Performance](performance.md) describes the method and \
explains the figures, and [results.json](performance/results.json) has each run.

CPU time is the sum of the three members. Memory is that of one member, on average.
";

/// A line of a table, with a cell for each server.
struct Row<'a> {
    label: String,
    measurement: &'a str,
    figure: Figure,
}

/// The samples, seen as measurements, figures and servers.
#[derive(Clone, Copy)]
struct Samples<'a>(&'a [Sample]);

impl<'a> Samples<'a> {
    /// The distinct values of a field, in the order of their first samples.
    fn distinct(self, field: fn(&Sample) -> &str) -> Vec<&'a str> {
        let mut seen = BTreeSet::new();
        self.0.iter().map(field).filter(|value| seen.insert(*value)).collect()
    }

    fn servers(self) -> Vec<&'a str> {
        self.distinct(|sample| &sample.server)
    }

    fn measurements(self) -> Vec<&'a str> {
        self.distinct(|sample| &sample.measurement)
    }

    /// A row for each figure of a measurement.
    fn rows_of_measurement(self, measurement: &'a str) -> Vec<Row<'a>> {
        let samples = self.0.iter().filter(|sample| sample.measurement == measurement);
        let figures = BTreeSet::from_iter(samples.flat_map(|sample| sample.figures.keys()));
        let row = |&figure: &Figure| Row { label: figure.title(), measurement, figure };
        figures.into_iter().map(row).collect()
    }

    fn all_rows(self) -> impl Iterator<Item = Row<'a>> {
        self.measurements().into_iter().flat_map(move |name| self.rows_of_measurement(name))
    }

    /// `None` if the server did not take part.
    fn cell(self, row: &Row<'_>, server: &str) -> Option<Spread> {
        let is_run =
            |sample: &&Sample| sample.measurement == row.measurement && sample.server == server;
        let runs = self.0.iter().filter(is_run);
        Spread::of(runs.filter_map(|sample| sample.figures.get(&row.figure).copied()))
    }

    fn table(self, heading: &str, rows: &[Row<'_>]) -> String {
        let servers = self.servers();
        let mut text = format!("| {heading} | {} |\n", servers.join(" | "));
        text += &format!("| --- |{}\n", " --- |".repeat(servers.len()));
        for row in rows {
            let cells = servers.iter().map(|server| match self.cell(row, server) {
                Some(spread) => spread.to_string(),
                None => "not measured".to_owned(),
            });
            text += &format!("| {} | {} |\n", row.label, Vec::from_iter(cells).join(" | "));
        }
        text
    }

    /// The least number of runs behind a figure. Fails if that is too few to publish.
    fn check_runs(self) -> Outcome<usize> {
        let mut counts = Vec::new();
        for row in self.all_rows() {
            for server in self.servers() {
                let Some(Spread { runs, .. }) = self.cell(&row, server) else {
                    continue;
                };
                if runs < RUNS_MIN {
                    return Err(format!(
                        "{server} has {runs} of {RUNS_MIN} runs for `{}` of `{}`: run `cargo xtask bench`",
                        row.label, row.measurement
                    ));
                }
                counts.push(runs);
            }
        }
        counts.into_iter().min().ok_or_else(|| "there are no results".into())
    }

    fn readme_table(self) -> String {
        let rows = README_ROWS.into_iter().filter(|(name, _)| self.measurements().contains(name));
        let row = |(measurement, figure): (_, Figure)| Row {
            label: format!("{measurement}: {}", figure.title()),
            measurement,
            figure,
        };
        self.table("", &Vec::from_iter(rows.map(row)))
    }

    fn plot(self) -> String {
        let mut panels = Vec::new();
        for row in self.all_rows() {
            if matches!(row.figure, Figure::PerSecond | Figure::GapMs) {
                let bar = |server| Some((server, self.cell(&row, server)?));
                panels.push(Panel {
                    title: format!("{}: {}", row.measurement, row.label),
                    bars: self.servers().into_iter().filter_map(bar).collect(),
                });
            }
        }
        plot::bars(&panels)
    }
}

/// A table for each measurement, with all of its figures.
pub(crate) fn tables(samples: &[Sample]) -> String {
    let samples = Samples(samples);
    let table = |name| samples.table(name, &samples.rows_of_measurement(name));
    Vec::from_iter(samples.measurements().into_iter().map(table)).join("\n")
}

/// The paths and contents of the generated files. `readme` is the README's current text.
fn render(results: &Results, readme: &str) -> Outcome<[(&'static str, String); 3]> {
    let samples = Samples(&results.samples);
    let runs = samples.check_runs()?;
    let Conditions { date, commit, cpus, processor, java, seconds } = &results.conditions;
    let conditions = format!(
        "Each figure is the median of {runs} runs, with the lowest and the highest in brackets. \
         Measured on {date} at commit `{commit}`, with {cpus} CPUs ({processor})."
    );
    let page = format!(
        "{INTRODUCTION}\n{conditions} Each load was measured for {seconds} s. Java was `{java}`.\n\n{}",
        tables(&results.samples)
    );

    let [start, end] = README_MARKERS;
    let missing = |marker: &str| format!("{README} lacks the line {}", marker.trim());
    let (before, rest) = readme.split_once(start).ok_or_else(|| missing(start))?;
    let (_, after) = rest.split_once(end).ok_or_else(|| missing(end))?;
    let readme =
        format!("{before}{start}\n{conditions}\n\n{}\n{end}{after}", samples.readme_table());
    Ok([(PAGE, page), (PLOT, samples.plot()), (README, readme)])
}

/// Writes the book's page, its plot and the README's tables from [`RESULTS`] below `root`.
pub(crate) fn publish(root: &Path) -> Outcome {
    let readme = fs::read_to_string(root.join(README)).context(README)?;
    for (file, content) in render(&Results::read(&root.join(RESULTS))?, &readme)? {
        fs::write(root.join(file), content).context(file)?;
        eprintln!("Wrote {file}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::figures::Figures;

    fn read(file: &str) -> String {
        fs::read_to_string(Path::new("../..").join(file)).unwrap()
    }

    fn published() -> Results {
        serde_json::from_str(&read(RESULTS)).unwrap()
    }

    #[test]
    fn a_table_has_the_median_and_the_range_of_each_server() {
        let sample = |measurement: &str, server: &str, gap| Sample {
            measurement: measurement.into(),
            server: server.into(),
            figures: Figures::from([(Figure::GapMs, gap)]),
        };
        let samples = [
            sample("killed", "Zabra", 26_600.0),
            sample("silent", "etcd", 7.0),
            sample("killed", "Zabra", 3_349.0),
            sample("killed", "Zabra", 21.4),
        ];
        let expected = "| killed | Zabra | etcd |\n| --- | --- | --- |\n\
            | time without writes, ms | 3,300 (21–27,000) | not measured |\n";
        assert!(tables(&samples).starts_with(expected), "{}", tables(&samples));
    }

    #[test]
    fn the_published_figures_are_those_of_five_recorded_runs() {
        for (file, content) in render(&published(), &read(README)).unwrap() {
            assert!(content == read(file), "{file} is stale: run `cargo xtask bench --report`");
        }
    }

    #[test]
    fn a_figure_with_four_runs_is_not_published() {
        let mut results = published();
        results.samples = vec![results.samples[0].clone(); 5];
        render(&results, &read(README)).unwrap();

        results.samples[2].figures.remove(&Figure::CpuUs);
        let error = render(&results, &read(README)).unwrap_err();
        assert!(error.contains("4 of 5 runs for `CPU per request"), "{error}");
    }
}
