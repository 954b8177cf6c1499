//! Child watches and persistent watches. A client gets the event of a change before any reply that
//! shows the change, and gets no other events.
//!
//! A node's `cversion` counts the creates and deletes of its children. So a watcher knows from each
//! stat how many events it must have had.

use super::connection::{Connection, Event, Step, decode, unexpected, violation};
use super::driver::Behaviour;
use crate::simulation::coverage::{self, Feature};
use harness::Stat;
use harness::random::{Rng, RngExt as _};
use harness::wire::{Encoder, code, create_mode, event_type, op, watch_mode, xid};

pub(super) const WATCHED: &str = "/watched";

pub(super) fn clients() -> Vec<Box<dyn Behaviour>> {
    let persistent = |mode| Box::new(PersistentWatcher { mode, cversion: 0 });
    vec![
        Box::new(Changer),
        Box::new(ChildWatcher { watched: None }),
        persistent(watch_mode::PERSISTENT),
        persistent(watch_mode::PERSISTENT_RECURSIVE),
    ]
}

impl Event {
    fn reports_changed_children(&self) -> bool {
        self.kind == event_type::NODE_CHILDREN_CHANGED && self.path == WATCHED
    }

    fn reports_a_child(&self) -> bool {
        matches!(self.kind, event_type::NODE_CREATED | event_type::NODE_DELETED)
            && self.path.rsplit_once('/').is_some_and(|(parent, _)| parent == WATCHED)
    }
}

/// Creates and deletes children. The ephemeral ones also go with its sessions.
struct Changer;

impl Behaviour for Changer {
    fn step(&mut self, connection: &mut Connection, random: &mut Rng) -> Step {
        let path = format!("{WATCHED}/{}", random.u8(..4));
        let mode = random.pick(&[create_mode::PERSISTENT, create_mode::EPHEMERAL]);

        let mut error = connection.create(&path, mode)?;
        if error == code::NODE_EXISTS {
            error = connection.delete(&path)?;
        }
        match error {
            code::OK | code::NO_NODE | code::NOT_READ_ONLY => Ok(()),
            error => unexpected("a change", &path, error),
        }
    }
}

/// Has a watch that fires once, and takes it along to its next connection.
struct ChildWatcher {
    /// The node's stat when the watch was set.
    watched: Option<Stat>,
}

impl Behaviour for ChildWatcher {
    fn set_watches(&mut self, connection: &mut Connection) -> Step {
        let Some(watched) = self.watched else {
            return Ok(());
        };

        let mut body = Encoder::default();
        let (data, exists, children) = (&[], &[], &[WATCHED]);
        body.long(watched.pzxid).strings(data).strings(exists).strings(children);
        match connection.ask_as(xid::SET_WATCHES, op::SET_WATCHES, &body)?.error {
            code::OK => Ok(()),
            error => unexpected("a setWatches", WATCHED, error),
        }
    }

    fn step(&mut self, connection: &mut Connection, _: &mut Rng) -> Step {
        if let Some(watched) = self.watched {
            let stat = connection.stat(WATCHED)?;
            let has_changed = stat.cversion != watched.cversion;
            match connection.take_events().as_slice() {
                [] if !has_changed => return Ok(()),
                [event] if has_changed && event.reports_changed_children() => {}
                events => {
                    return violation(format!(
                        "a child watch from {watched:?} to {stat:?} had the events {events:?}"
                    ));
                }
            }
            coverage::count(Feature::ChildWatchEvent);
            self.watched = None;
        }

        let mut body = Encoder::default();
        body.string(WATCHED).boolean(true);
        let reply = connection.demand("a getChildren2", WATCHED, op::GET_CHILDREN2, &body)?;
        self.watched = Some(decode(&reply, |body| body.strings().and_then(|_| body.stat()))?);
        Ok(())
    }
}

/// Gets one event for each change while its connection lasts, also across elections. Changes between
/// two connections have no events, as with Apache's server.
struct PersistentWatcher {
    /// One of [`watch_mode`].
    mode: i32,
    /// In the last stat.
    cversion: i32,
}

impl Behaviour for PersistentWatcher {
    fn set_watches(&mut self, connection: &mut Connection) -> Step {
        let mut body = Encoder::default();
        connection.demand(
            "an addWatch",
            WATCHED,
            op::ADD_WATCH,
            body.string(WATCHED).int(self.mode),
        )?;

        self.cversion = connection.stat(WATCHED)?.cversion;
        connection.take_events();
        Ok(())
    }

    fn step(&mut self, connection: &mut Connection, _: &mut Rng) -> Step {
        let cversion = connection.stat(WATCHED)?.cversion;
        let changes = cversion - std::mem::replace(&mut self.cversion, cversion);
        let events = connection.take_events();

        let (are_expected, feature) = if self.mode == watch_mode::PERSISTENT_RECURSIVE {
            (events.iter().all(Event::reports_a_child), Feature::RecursiveWatchEvent)
        } else {
            (events.iter().all(Event::reports_changed_children), Feature::PersistentWatchEvent)
        };
        if !are_expected || usize::try_from(changes) != Ok(events.len()) {
            let mode = self.mode;
            return violation(format!(
                "a watch of the mode {mode} had {events:?} for {changes} changes"
            ));
        }
        coverage::add(feature, events.len());
        Ok(())
    }
}
