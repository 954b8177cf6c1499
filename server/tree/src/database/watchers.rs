//! Sets of connections: those that watch a path, and those that get an event. Usually there is one,
//! but lookups have to be fast among a hundred thousand too.

use crate::hash::HashMap;
use zk_protocol::ids::ConnId;

/// The most connections in a list; larger sets use a hash table.
const FEW_MAX: usize = 16;

/// The connections that watch a path, each with its modes as bits (never 0).
#[derive(Debug)]
pub(super) enum Watchers {
    Few(Vec<(ConnId, u8)>),
    Many(Box<HashMap<ConnId, u8>>),
}

impl Default for Watchers {
    fn default() -> Self {
        Watchers::Few(Vec::new())
    }
}

impl Watchers {
    pub(super) fn is_empty(&self) -> bool {
        match self {
            Watchers::Few(list) => list.is_empty(),
            Watchers::Many(table) => table.is_empty(),
        }
    }

    /// The connection's modes as bits; 0 if it does not watch the path.
    pub(super) fn modes(&self, conn: ConnId) -> u8 {
        let modes = match self {
            Watchers::Few(list) => list.iter().find(|(one, _)| *one == conn).map(|(_, m)| m),
            Watchers::Many(table) => table.get(&conn),
        };
        modes.copied().unwrap_or(0)
    }

    /// Replaces the connection's modes. 0 removes the connection.
    pub(super) fn set(&mut self, conn: ConnId, modes: u8) {
        match self {
            Watchers::Few(list) => {
                list.retain(|(one, _)| *one != conn);
                if modes != 0 {
                    list.push((conn, modes));
                }
                if list.len() > FEW_MAX {
                    *self = Watchers::Many(Box::new(list.drain(..).collect()));
                }
            }
            Watchers::Many(table) => {
                if modes == 0 {
                    table.remove(&conn);
                } else {
                    table.insert(conn, modes);
                }
                self.shrink();
            }
        }
    }

    /// Keeps the connections for which `keep` returns true. `keep` may change their modes.
    pub(super) fn retain(&mut self, mut keep: impl FnMut(ConnId, &mut u8) -> bool) {
        match self {
            Watchers::Few(list) => list.retain_mut(|(conn, modes)| keep(*conn, modes)),
            Watchers::Many(table) => {
                table.retain(|conn, modes| keep(*conn, modes));
                self.shrink();
            }
        }
    }

    /// Turns a table back into a list. Waits until half of [`FEW_MAX`], so as not to switch back
    /// and forth.
    fn shrink(&mut self) {
        if let Watchers::Many(table) = self
            && table.len() <= FEW_MAX / 2
        {
            *self = Watchers::Few(table.drain().collect());
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (ConnId, u8)> {
        let (list, table) = match self {
            Watchers::Few(list) => (Some(list), None),
            Watchers::Many(table) => (None, Some(table)),
        };
        let list = list.into_iter().flatten().copied();
        let table = table.into_iter().flat_map(|table| table.iter());
        list.chain(table.map(|(conn, modes)| (*conn, *modes)))
    }
}

/// The connections that get an event, each once.
#[derive(Debug, Default)]
pub(super) struct Recipients {
    /// Each with the number of its watches that match.
    pub(crate) conns: Vec<(ConnId, usize)>,
    /// Their positions, for lookups once there are many.
    positions: HashMap<ConnId, usize>,
}

impl Recipients {
    /// Adds a connection, or counts one more matching watch for a known one.
    pub(super) fn add(&mut self, conn: ConnId) {
        let end = self.conns.len();
        let mut known = self.conns.iter().map(|(known, _)| *known);
        let position = if end < FEW_MAX {
            known.position(|known| known == conn).unwrap_or(end)
        } else {
            if self.positions.is_empty() {
                self.positions.extend(known.zip(0..));
            }
            *self.positions.entry(conn).or_insert(end)
        };
        match self.conns.get_mut(position) {
            Some((_, watches)) => *watches += 1,
            None => self.conns.push((conn, 1)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watchers_behave_the_same_as_a_list_and_as_a_table() {
        let mut watchers = Watchers::default();
        for n in 0..100 {
            watchers.set(ConnId(n), 1);
            watchers.set(ConnId(n), 3);
        }
        assert!(matches!(watchers, Watchers::Many(_)));
        assert_eq!((watchers.iter().count(), watchers.modes(ConnId(7))), (100, 3));
        watchers.retain(|conn, modes| {
            *modes = 2;
            conn.0 < 5
        });
        assert!(matches!(watchers, Watchers::Few(_)));
        let mut left: Vec<_> = watchers.iter().collect();
        left.sort_unstable();
        assert!(left.into_iter().eq((0..5).map(|n| (ConnId(n), 2))));
        for n in 0..5 {
            watchers.set(ConnId(n), 0);
        }
        assert!(watchers.is_empty());
    }

    #[test]
    fn each_connection_is_a_recipient_once() {
        let mut recipients = Recipients::default();
        for n in (0..100).chain(50..150) {
            recipients.add(ConnId(n));
        }
        let expected = (0..150).map(|n| (ConnId(n), if (50..100).contains(&n) { 2 } else { 1 }));
        assert!(recipients.conns.into_iter().eq(expected));
    }
}
