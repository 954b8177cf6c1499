//! Prints watch events and changes of the connection.

use super::print::{Printer, Printout};
use super::{Outcome, refuse_as};
use crate::process::Exit;
use rustyline::ExternalPrinter;
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::broadcast::{Receiver, error::RecvError};
use zk_client::Event;

const EXPIRED: &str = "the session expired, so its ephemeral nodes and watches are gone";

pub(super) struct Events {
    pub(super) receiver: Receiver<Event>,
    pub(super) out: Printer,
    pub(super) prints_watches: Arc<AtomicBool>,
}

enum Message {
    /// A watch event, for standard output.
    Watch(Printout),
    /// A notice about the session, for standard error.
    Notice(String),
}

impl Events {
    /// Prints all events above the line that is being edited, until the session is closed.
    pub(super) fn print_in_background(
        mut self,
        mut terminal: impl ExternalPrinter + Send + 'static,
    ) {
        std::thread::spawn(move || {
            loop {
                let event = match self.receiver.blocking_recv() {
                    Err(RecvError::Closed) => break,
                    event => event,
                };
                match self.describe(event) {
                    Some(Message::Watch(printout)) => {
                        drop(terminal.print(printout.render(self.out.format)))
                    }
                    None => {}
                    Some(Message::Notice(notice)) => drop(terminal.print(notice + "\n")),
                }
            }
        });
    }

    /// Prints the events that have arrived, without waiting for more.
    pub(super) async fn print_received(&mut self) -> Outcome {
        while !self.receiver.is_empty() {
            self.print_next().await?;
        }
        Ok(())
    }

    /// Waits for the next event and prints it. Returns whether it printed a watch event. Fails if
    /// the session has ended, because a script must not continue in another session.
    pub(super) async fn print_next(&mut self) -> Outcome<bool> {
        let event = self.receiver.recv().await;
        if matches!(event, Ok(Event::Expired) | Err(RecvError::Closed)) {
            return refuse_as(Exit::Unavailable, EXPIRED);
        }
        match self.describe(event) {
            Some(Message::Watch(printout)) => return self.out.print(printout).map(|()| true),
            None => {}
            Some(Message::Notice(notice)) => eprintln!("{notice}"),
        }
        Ok(false)
    }

    /// The message for an event. `None` if the channel is closed, or for a watch event while
    /// `printwatches` is off.
    fn describe(&self, event: Result<Event, RecvError>) -> Option<Message> {
        Some(Message::Notice(match event {
            Ok(Event::Watch { name, path }) => {
                let printout =
                    Printout::new(json!({"event": name, "path": path}), [format!("{name} {path}")]);
                return self
                    .prints_watches
                    .load(Ordering::Relaxed)
                    .then_some(Message::Watch(printout));
            }
            Ok(Event::Disconnected) => "the connection was lost; reconnecting".to_owned(),
            Ok(Event::Reconnected) => "reconnected with the same session".to_owned(),
            Ok(Event::Expired) => format!("{EXPIRED}; this is a new session"),
            Err(RecvError::Lagged(count)) => {
                format!("{count} events were dropped: the output is too slow")
            }
            Err(RecvError::Closed) => return None,
        }))
    }
}
