//! Records the metrics of a learner's send queue, by following one sampled packet at a time.

use std::time::Instant;
use zk_metrics::{METRICS, Sample, Site, ms, sample};
use zk_protocol::ids::ServerId;

pub(super) struct QueueMeter {
    learner: String,
    marker: Option<Marker>,
    closed_at: Option<Instant>,
}

/// The sampled packet, while it waits in the queue.
struct Marker {
    sample: Sample,
    /// Bytes in the queue before the packet.
    bytes_ahead: usize,
    /// The packet and those behind it.
    packets: usize,
}

impl QueueMeter {
    pub(super) fn new(learner: ServerId) -> Self {
        QueueMeter { learner: learner.to_string(), marker: None, closed_at: None }
    }

    /// Counts a packet that is queued behind `bytes_ahead` bytes. It may become the sampled packet, if
    /// there is none.
    #[inline]
    pub(super) fn count_packet(&mut self, bytes_ahead: usize) {
        match &mut self.marker {
            Some(marker) => marker.packets += 1,
            None => {
                if let Some(sample) = sample(Site::ToLearner) {
                    self.marker = Some(Marker { sample, bytes_ahead, packets: 1 });
                }
            }
        }
    }

    /// Counts bytes that were sent. Once they reach the sampled packet, records how long it has waited
    /// and how many packets were queued from it on.
    pub(super) fn count_sent(&mut self, bytes: usize) {
        if let Some(Marker { sample, packets, .. }) =
            self.marker.take_if(|marker| bytes > 0 && marker.bytes_ahead <= bytes)
        {
            let (learner, waited) = (&self.learner, ms(sample.at.elapsed()));
            let weight = sample.weight.saturating_add((packets - 1) as u32);
            METRICS.learner_handler_qp_time_ms.add_labelled(learner, weight, waited);
            METRICS.learner_handler_qp_size.add_labelled(learner, weight, packets as f64);
        } else if let Some(marker) = &mut self.marker {
            marker.bytes_ahead -= bytes;
        }
    }

    pub(super) fn mark_closed(&mut self) {
        self.closed_at = Some(Instant::now());
    }
}

/// The queue is dropped together with its socket.
impl Drop for QueueMeter {
    fn drop(&mut self) {
        if let Some(at) = self.closed_at {
            METRICS.socket_closing_time.add_ms_since(at);
        }
    }
}
