//! Reports progress on standard error: spinners in a terminal, lines elsewhere.

use std::io::{IsTerminal, Write, stderr};
use std::sync::{LazyLock, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Result;
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};

/// The spinners of all running steps.
static SPINNERS: LazyLock<MultiProgress> = LazyLock::new(MultiProgress::new);

/// The time between two progress lines of a step outside a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(30);

/// Prints a line above the spinners.
fn print_line(text: &str) {
    SPINNERS.suspend(|| {
        // Standard error may be closed.
        let _ = writeln!(stderr(), "{text}");
    });
}

/// Reports the steps of a task.
#[derive(Debug, Clone, Copy)]
pub struct Progress {
    terminal: bool,
    color: bool,
}

/// A running step.
#[derive(Debug)]
pub struct Step {
    bar: Option<ProgressBar>,
    progress: Progress,
    name: String,
    started: Instant,
    last_line_at: Mutex<Instant>,
}

impl Progress {
    /// Uses spinners if standard error is a terminal, and colors unless `NO_COLOR` is set (no-color.org).
    pub fn detect() -> Progress {
        let terminal = stderr().is_terminal() && std::env::var_os("CI").is_none();
        let no_color = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let color = terminal && !no_color;
        Progress { terminal, color }
    }

    /// Runs a step and prints its result and duration.
    pub fn step<T>(&self, name: &str, work: impl FnOnce(&Step) -> Result<T>) -> Result<T> {
        let step = self.start(name);
        let result = work(&step);
        step.finish(result.is_ok());
        result
    }

    /// Prints an indented line.
    pub fn note(&self, text: &str) {
        print_line(&format!("  {text}"));
    }

    fn start(&self, name: &str) -> Step {
        let bar = self.terminal.then(|| {
            let bar = ProgressBar::new_spinner().with_message(name.to_owned());
            let bar = SPINNERS.add(bar);
            let template = if self.color {
                "{spinner:.cyan} {msg} {elapsed:.dim}"
            } else {
                "{spinner} {msg} {elapsed}"
            };
            bar.set_style(ProgressStyle::with_template(template).expect("the templates are valid"));
            bar.enable_steady_tick(Duration::from_millis(100));
            bar
        });
        if bar.is_none() {
            print_line(&format!("• {name} …"));
        }
        Step {
            bar,
            progress: *self,
            name: name.to_owned(),
            started: Instant::now(),
            last_line_at: Mutex::new(Instant::now()),
        }
    }
}

impl Step {
    /// Shows the state of the step in a terminal. Prints nothing elsewhere.
    pub fn detail(&self, text: &str) {
        if let Some(bar) = &self.bar {
            bar.set_message(format!("{}: {text}", self.name));
        }
    }

    /// Shows how many of `total` items are done, and the estimated remaining time. Outside a terminal, prints a
    /// line every 30 s.
    pub fn count(&self, done: usize, total: usize, items: &str) {
        self.estimate(&format!("{done} of {total} {items}"), done, total);
    }

    /// Like [`Step::count`], for items of different sizes: `done` and `total` are amounts of work.
    pub fn estimate(&self, text: &str, done: usize, total: usize) {
        let remaining = remaining_time(self.started.elapsed(), done, total);
        let text = format!("{text}{remaining}");
        if self.bar.is_some() {
            return self.detail(&text);
        }
        let mut last_line_at = self.last_line_at.lock().unwrap_or_else(PoisonError::into_inner);
        if last_line_at.elapsed() >= LINE_INTERVAL {
            *last_line_at = Instant::now();
            print_line(&format!("  {}: {text}", self.name));
        }
    }

    fn finish(self, success: bool) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
        let seconds = self.started.elapsed().as_secs_f32();
        let mark = match (success, self.progress.color) {
            (true, true) => "\x1b[32m✓\x1b[0m",
            (true, false) => "✓",
            (false, true) => "\x1b[31m✗\x1b[0m",
            (false, false) => "✗",
        };
        print_line(&format!("{mark} {} ({seconds:.1} s)", self.name));
    }
}

/// The estimated remaining time as text. Empty until 5% are done.
fn remaining_time(elapsed: Duration, done: usize, total: usize) -> String {
    if done * 20 < total || done >= total {
        return String::new();
    }
    let remaining = elapsed.as_secs_f64() * (total - done) as f64 / done as f64;
    match remaining {
        ..90.0 => format!(", about {remaining:.0} s left"),
        _ => format!(", about {:.0} min left", remaining / 60.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remaining_time_follows_from_the_speed_so_far() {
        let after = |seconds, done| remaining_time(Duration::from_secs(seconds), done, 100);
        assert_eq!(after(60, 25), ", about 3 min left");
        assert_eq!(after(60, 75), ", about 20 s left");
        assert_eq!(after(60, 1), "");
        assert_eq!(after(60, 100), "");
    }
}
