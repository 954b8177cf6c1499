//! The view on a terminal, with keys.

use super::poll::Poller;
use super::view::View;
use super::{Options, TopError, tables};
use crate::target::Target;
use crossterm::cursor::{Hide, MoveTo, Show};
use crossterm::event::{self, Event, KeyCode, KeyModifiers};
use crossterm::style::{Print, Stylize as _};
use crossterm::terminal::{
    self, Clear, ClearType, DisableLineWrap, EnableLineWrap, EnterAlternateScreen,
    LeaveAlternateScreen,
};
use crossterm::{execute, queue};
use std::io::{self, Write as _};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval};
use zk_admin_api::usage::{Measure, Window};

const KEYS: &str = "q quit   s sort by the next column   w minute or hour";

/// Redraws the view and handles keys until the person quits or a signal arrives. Returns the last
/// view.
pub(super) async fn run(target: &Target, mut options: Options) -> Result<View, TopError> {
    let mut poller = Poller::new(target).await?;
    let mut terminated = signal(SignalKind::terminate())?;
    let mut interrupted = signal(SignalKind::interrupt())?;
    let screen = Screen::open()?;
    let (sender, mut events) = mpsc::channel(1);
    std::thread::Builder::new().spawn(move || {
        while event::read().is_ok_and(|event| sender.blocking_send(event).is_ok()) {}
    })?;
    let mut ticks = interval(options.interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => { poller.request(options.window); poller.request_pods(options); }
            true = poller.receive() => {}
            _ = terminated.recv() => break,
            _ = interrupted.recv() => break,
            event = events.recv() => match event {
                None => break,
                Some(Event::Key(key)) => match key.code {
                    KeyCode::Char('q') | KeyCode::Esc => break,
                    KeyCode::Char('c') if key.modifiers == KeyModifiers::CONTROL => break,
                    KeyCode::Char('s') => {
                        let next = options.sort as usize + 1;
                        options.sort = Measure::ALL[next % Measure::ALL.len()];
                    }
                    KeyCode::Char('w') => {
                        options.window = match options.window {
                            Window::Minute => Window::Hour,
                            Window::Hour => Window::Minute,
                        };
                        ticks.reset_immediately();
                    }
                    _ => {}
                },
                Some(_resized) => {}
            },
        }
        screen.draw(&poller.view(options), options.sort)?;
    }
    Ok(poller.view(options))
}

/// Restores the terminal when it is dropped.
struct Screen;

impl Screen {
    fn open() -> io::Result<Self> {
        terminal::enable_raw_mode()?;
        let screen = Screen;
        execute!(io::stdout(), EnterAlternateScreen, DisableLineWrap, Hide)?;
        Ok(screen)
    }

    /// Draws the view with as many rows in each list as fit on the terminal.
    fn draw(&self, view: &View, sort: Measure) -> io::Result<()> {
        // A container's terminal may have no size at first.
        let size = terminal::size().ok().filter(|(_, height)| *height > 0);
        let (width, height) = size.unwrap_or((80, 24));
        let (width, height) = (usize::from(width), usize::from(height));
        let with_rows = |rows| {
            let mut lines = tables::lines(view, sort, rows, width);
            // A command can't be copied from a screen that cuts and redraws its lines.
            if let Some(advice) = view.advice.first() {
                let hint = "Press q to see what you can do.".to_owned();
                lines.splice(1..1, [advice.finding.clone().yellow(), hint.yellow()]);
            }
            lines
        };
        let rows =
            Vec::from_iter(1..height).partition_point(|rows| with_rows(*rows).len() < height);
        let mut lines = with_rows(rows.max(1));
        lines.resize(height - 1, String::new().stylize());
        lines.push(KEYS.to_owned().dim());
        // One write, so that the screen does not flicker.
        let mut frame = Vec::new();
        for (row, line) in (0..=u16::MAX).zip(lines) {
            let line = line.style().apply(format!("{:.width$}", line.content()));
            queue!(frame, MoveTo(0, row), Clear(ClearType::CurrentLine), Print(line))?;
        }
        let mut out = io::stdout().lock();
        out.write_all(&frame)?;
        out.flush()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // These fail only if the terminal is gone.
        let _ = execute!(io::stdout(), Show, EnableLineWrap, LeaveAlternateScreen);
        let _ = terminal::disable_raw_mode();
    }
}
