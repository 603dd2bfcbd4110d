//! The totals of a channel as metrics.

use super::Channel;
use crate::{Instant, channel::DropReason, metrics::Metrics};

impl Channel {
    pub(super) fn add_metrics(&self, now: Instant, metrics: &mut Metrics) {
        let (sent, received) = self.totals();
        let channel = ("channel", self.protocol().as_str());
        // A counter must not fall when messages go back into the queue.
        let written_messages = sent.sent_messages.saturating_add(sent.requeued_messages);
        let written_bytes = sent.sent_bytes.saturating_add(sent.requeued_bytes);

        for (direction, messages, bytes, queued, queued_bytes) in [
            ("out", written_messages, written_bytes, sent.messages, sent.bytes),
            ("in", received.received_messages, received.received_bytes, received.messages, received.bytes),
        ] {
            let labels = [channel, ("direction", direction)];
            metrics.add("septa_channel_messages_total", "Messages sent and received.", &labels, messages);
            metrics.add("septa_channel_bytes_total", "Bytes of the messages sent and received.", &labels, bytes);
            let help = "Messages that wait for a stream or for the application.";
            metrics.add("septa_channel_queued_messages", help, &labels, queued);
            metrics.add("septa_channel_queued_bytes", "Bytes of the messages that wait.", &labels, queued_bytes);
        }

        let kept = sent.unacknowledged_bytes.saturating_add(self.reports.returned_bytes());
        let help = "Bytes of the messages that wait for an acknowledgement, or to be handed back.";
        metrics.add("septa_channel_kept_bytes", help, &[channel], kept);

        let drops = DropReason::ALL.into_iter().map(|reason| (label(reason), sent.dropped.get(reason)));
        for (reason, count) in
            drops.chain([("received_too_long", received.too_long_messages), ("in_doubt", sent.in_doubt)])
        {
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
