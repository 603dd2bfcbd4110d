//! The totals of a channel as metrics.

use super::Channel;
use crate::{Instant, channel::DropReason, metrics::Metrics};

impl Channel {
    pub(super) fn add_metrics(&self, now: Instant, metrics: &mut Metrics) {
        let ((sent, received), channel) = (self.totals(), ("channel", self.protocol().as_str()));
        for (direction, messages, bytes, queued, queued_bytes) in [
            ("out", sent.sent_messages, sent.sent_bytes, sent.messages, sent.bytes),
            ("in", received.received_messages, received.received_bytes, received.messages, received.bytes),
        ] {
            let labels = [channel, ("direction", direction)];
            metrics.add("septa_channel_messages_total", "Messages sent and received.", &labels, messages);
            metrics.add("septa_channel_bytes_total", "Bytes of the messages sent and received.", &labels, bytes);
            let help = "Messages that wait for a stream or for the application.";
            metrics.add("septa_channel_queued_messages", help, &labels, queued);
            metrics.add("septa_channel_queued_bytes", "Bytes of the messages that wait.", &labels, queued_bytes);
        }
        let drops = DropReason::ALL.into_iter().map(|reason| (label(reason), sent.dropped.get(reason)));
        for (reason, count) in drops.chain([("received_too_long", received.too_long_messages)]) {
            let help = "Messages that were dropped or lost.";
            metrics.add("septa_channel_dropped_total", help, &[channel, ("reason", reason)], count);
        }
        let help = "Time in which the stream to at least one peer took no more messages.";
        metrics.add("septa_channel_backpressure_seconds_total", help, &[channel], self.senders.backpressure.total(now));
    }
}

fn label(reason: DropReason) -> &'static str {
    match reason {
        DropReason::BufferFull => "queue_full",
        DropReason::TooLong => "too_long",
        DropReason::StreamLost => "stream_lost",
        DropReason::Closed => "closed",
        DropReason::PeerGone => "peer_gone",
    }
}
