//! The lines in which two states of a node differ. No I/O.

use crate::value::{Format, SHOWN_BYTES_MAX, visible};
use maud::{Html, html};
use similar::{ChangeTag, TextDiff};
use std::time::Duration;

/// After this time, the result is still right, but may have more lines than it needs.
const TIME_MAX: Duration = Duration::from_millis(20);
const LINES_MAX: usize = 300;
const LINE_CHARS_MAX: usize = 2000;
const CONTEXT_LINES: usize = 3;

/// Compares two contents in the first format that suits both, and in which they differ.
pub(crate) fn difference(before: &[u8], after: &[u8]) -> Html {
    let texts = Format::ALL.into_iter().find_map(|format| {
        let [before, after] = [before, after].map(|data| match data {
            [] => Some(String::new()),
            data => format
                .apply(data)
                .map(|text| text[..text.floor_char_boundary(SHOWN_BYTES_MAX)].to_owned() + "\n"),
        });
        before.zip(after).filter(|(before, after)| before != after)
    });
    let Some((before, after)) = texts else {
        return html! { p.muted { "The values differ only in their packing, or beyond the part that is compared." } };
    };

    let diff = TextDiff::configure().timeout(TIME_MAX).diff_lines(&before, &after);
    let groups = diff.grouped_ops(CONTEXT_LINES);
    let lines = groups.iter().enumerate().flat_map(|(index, group)| {
        let changes = group.iter().flat_map(|operation| diff.iter_changes(operation));
        let gap = (index > 0).then_some((ChangeTag::Equal, "⋯"));
        gap.into_iter().chain(changes.map(|change| (change.tag(), change.value())))
    });
    let mut lines = lines.peekable();
    html! {
        pre.difference {
            @for (tag, line) in lines.by_ref().take(LINES_MAX) {
                @let line = line.trim_end_matches('\n');
                @let shown = line.char_indices().nth(LINE_CHARS_MAX).map_or(line, |(end, _)| &line[..end]);
                @let text = visible(shown) + if shown.len() < line.len() { "…" } else { "" };
                @match tag {
                    ChangeTag::Delete => del { (text) },
                    ChangeTag::Insert => ins { (text) },
                    ChangeTag::Equal => span { (text) },
                }
            }
        }
        @if lines.peek().is_some() { p.muted { "Only the first " (LINES_MAX) " lines are shown." } }
    }
}
