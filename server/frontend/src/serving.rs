//! Whether and how a member serves clients.

/// How clients are served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Serving {
    /// As the ensemble's leader.
    Leader,
    /// As a follower.
    Follower,
    /// As an observer.
    Observer,
    /// Without an ensemble.
    Standalone,
    /// Without a quorum: reads only, for clients that accept it.
    ReadOnly,
}

impl Serving {
    /// For an atomic, where 0 stands for not serving.
    pub(crate) fn code(self) -> u8 {
        match self {
            Serving::Leader => 1,
            Serving::Follower => 2,
            Serving::Observer => 3,
            Serving::Standalone => 4,
            Serving::ReadOnly => 5,
        }
    }

    /// The inverse of [`Serving::code`]. `None` for 0, which stands for not serving.
    pub(crate) fn from_code(code: u8) -> Option<Self> {
        Some(match code {
            1 => Serving::Leader,
            2 => Serving::Follower,
            3 => Serving::Observer,
            4 => Serving::Standalone,
            5 => Serving::ReadOnly,
            _ => return None,
        })
    }

    /// The mode in `srvr`, `stat` and `mntr`. Source: `*ZooKeeperServer.java` getState.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Serving::Leader => "leader",
            Serving::Follower => "follower",
            Serving::Observer => "observer",
            Serving::Standalone => "standalone",
            Serving::ReadOnly => "read-only",
        }
    }
}
