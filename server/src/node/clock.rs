//! The times of proposals. To save CPU time, the proposals of one event share a reading of the
//! clocks.

use super::requests::wall_now;
use crate::ids::WallMs;
use crate::zab::NowMs;

/// The clocks at the start of the current event, or at a later step of the consensus.
pub(super) struct ClockReading {
    pub(super) now: NowMs,
    wall: Option<WallMs>,
}

impl ClockReading {
    pub(super) fn new(now: NowMs) -> Self {
        ClockReading { now, wall: None }
    }

    /// The wall-clock time of the first call.
    pub(super) fn wall(&mut self) -> WallMs {
        *self.wall.get_or_insert_with(wall_now)
    }
}
