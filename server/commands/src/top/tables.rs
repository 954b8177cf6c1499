//! Formats a [`View`] as lines of text.

use super::view::{LoadRow, MemberRow, View};
use crate::text::{format_bytes, printable};
use crossterm::style::{StyledContent, Stylize as _};
use zk_admin_api::usage::{Client, Measure};

type Line = StyledContent<String>;

const MEMBER_HEADINGS: [&str; 7] =
    ["LAG", "REQ/S", "READ MS", "WRITE MS", "FSYNC MS", "CONNS", "DISK FREE"];
const LOAD_HEADINGS: [&str; 6] = ["SHARE", "REQ/S", "BYTES/S", "WATCH/S", "MS/S", "LIMITED/S"];

/// The title, the table of members, and the lists of load with at most `rows` rows each. Names are
/// cut to fit `width`.
pub(super) fn lines(view: &View, sort: Measure, rows: usize, width: usize) -> Vec<Line> {
    let title =
        format!("Load of the last {}, by {sort}: {}", view.window, printable(&view.ensemble));
    let mut lines = vec![title.bold()];
    let name_width =
        view.members.iter().map(|member| member.name.len()).fold("MEMBER".len(), usize::max);
    let label = |name: &str, role: &str| format!("{name:name_width$}  {role}");
    let mut members = vec![Row::heading(&label("MEMBER", "ROLE"), MEMBER_HEADINGS)];
    members.extend(
        view.members
            .iter()
            .map(|member| Row::new(&label(&member.name, &member.role), member_cells(member))),
    );
    lines.extend(align(&members, width));
    let problems = view.members.iter().flat_map(|member| &member.problem);
    lines.extend(problems.map(|problem| printable(problem).red()));

    let mut load =
        LoadTable { rows: Vec::new(), rows_max: rows, sort, total: view.total.get(sort) };
    let client = |client: &Client| format!("{} {} {}", client.address, client.session, client.user);
    load.add("CLIENT", &view.clients, client);
    load.add("USER", &view.users, String::clone);
    load.add("PATH", &view.paths, String::clone);
    load.add("OPERATION", &view.operations, String::clone);
    lines.extend(align(&load.rows, width));
    lines
}

struct Row<const N: usize> {
    label: String,
    cells: [String; N],
    is_heading: bool,
}

impl<const N: usize> Row<N> {
    fn new(label: &str, cells: [String; N]) -> Self {
        Row { label: printable(label), cells, is_heading: false }
    }

    fn heading(label: &str, cells: [&str; N]) -> Self {
        Row { is_heading: true, ..Self::new(label, cells.map(str::to_owned)) }
    }
}

/// The lists of load, which share their columns.
struct LoadTable {
    rows: Vec<Row<6>>,
    rows_max: usize,
    sort: Measure,
    total: f64,
}

impl LoadTable {
    fn add<K>(&mut self, heading: &str, list: &[LoadRow<K>], label: fn(&K) -> String) {
        self.rows.push(Row::heading(heading, LOAD_HEADINGS));
        for LoadRow { key, pod, rates } in list.iter().take(self.rows_max) {
            let share = (self.total > 0.0).then(|| 100.0 * rates.get(self.sort) / self.total);
            let cells = [
                share.map_or("-".to_owned(), |share| format!("{share:.0}%")),
                number(rates.get(Measure::Requests)),
                format_bytes(rates.get(Measure::Bytes) as u64),
                number(rates.get(Measure::Watches)),
                number(rates.get(Measure::Time)),
                number(rates.get(Measure::Limited)),
            ];
            let label =
                pod.as_ref().map_or_else(|| label(key), |pod| format!("{pod} {}", label(key)));
            self.rows.push(Row::new(&label, cells));
        }
    }
}

fn member_cells(member: &MemberRow) -> [String; 7] {
    let cells = [
        member.lag_transactions.map(|lag| lag.to_string()),
        member.requests_per_second.map(number),
        member.read_ms.map(number),
        member.write_ms.map(number),
        member.fsync_ms.map(number),
        member.connections.map(|count| count.to_string()),
        member.disk_free_bytes.map(format_bytes),
    ];
    cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned()))
}

/// Formats a rate or a time: with one decimal below 10, and as `<0.1` if it is tiny but not zero.
pub fn number(value: f64) -> String {
    match value {
        0.0 | 10.0.. => format!("{value:.0}"),
        0.1.. => format!("{value:.1}"),
        _ => "<0.1".to_owned(),
    }
}

/// Formats rows as aligned columns, and cuts the labels to fit `width`. A blank line precedes each
/// heading.
fn align<const N: usize>(rows: &[Row<N>], width: usize) -> Vec<Line> {
    /// Holds a member's address and role.
    const LABEL_WIDTH_MIN: usize = 28;
    let widths: [usize; N] = std::array::from_fn(|column| {
        1 + rows.iter().map(|row| row.cells[column].len()).fold(5, usize::max)
    });
    let longest = rows.iter().map(|row| row.label.chars().count()).fold(0, usize::max);
    let label_width = width.saturating_sub(widths.iter().sum()).max(LABEL_WIDTH_MIN).min(longest);
    let mut lines = Vec::new();
    for Row { label, cells, is_heading } in rows {
        let mut text = format!("{label:label_width$.label_width$}");
        if label.chars().count() > label_width {
            text.pop();
            text.push('…');
        }
        text.extend(cells.iter().zip(widths).map(|(cell, width)| format!("{cell:>width$}")));
        if *is_heading {
            lines.extend([String::new().stylize(), text.reverse()]);
        } else {
            lines.push(text.stylize());
        }
    }
    lines
}
