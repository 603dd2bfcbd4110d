//! Runs a channel on a carrier.

use core::mem;

use super::{Channel, Event, sender::Turn, streams::report_too_long};
use crate::{
    ConnectionId, Instant, PeerId, ProtocolId,
    channel::Epoch,
    heap::Scale,
    machine::{AsUnmanaged, Carrier, Io, Protocol, Runnable, Unmanaged},
    metrics::Metrics,
    node,
    stream_id::StreamId,
    time::earlier,
};

impl Runnable<AsUnmanaged> for Channel {
    fn into_carrier(self) -> Carrier<Self> {
        Carrier::unmanaged(self)
    }
}

impl Protocol for Channel {
    type Event = Event;

    fn protocols(&self) -> &[ProtocolId] {
        &self.setup.proposed
    }

    fn served(&self) -> &[ProtocolId] {
        &self.setup.served
    }

    fn drop_banned(&mut self, node: &node::Node) {
        self.streams.drop_banned(node);
    }

    #[inline]
    fn poll_event(&mut self) -> Option<Event> {
        if self.streams.readers.is_readable && !mem::replace(&mut self.is_readable_reported, true) {
            return Some(Event::Readable);
        }
        if !self.senders.events.is_empty() {
            return self.senders.events.pop_first();
        }
        if self.reports.has_returned() && mem::take(&mut self.awaits_returned) {
            return Some(Event::Returned);
        }
        let is_done = self.is_settled() && self.streams.is_empty();
        (is_done && !mem::replace(&mut self.is_closed_reported, true)).then_some(Event::Closed)
    }

    #[inline]
    fn poll_timeout(&self) -> Option<Instant> {
        let is_due = self.streams.is_due() || !self.too_long.is_empty() || !self.undecodable.is_empty();
        if is_due { Some(Instant::EPOCH) } else { earlier(self.senders.poll_timeout(), self.streams.poll_timeout()) }
    }

    fn collect_metrics(&self, now: Instant, metrics: &mut Metrics) {
        self.add_metrics(now, metrics);
    }
}

impl Unmanaged for Channel {
    fn has_event(&self) -> bool {
        (self.streams.readers.is_readable && !self.is_readable_reported)
            || !self.senders.events.is_empty()
            || (self.reports.has_returned() && self.awaits_returned)
            || (self.is_settled() && self.streams.is_empty() && !self.is_closed_reported)
    }

    fn handle_accepted(&mut self, io: &mut Io<'_>, peer: PeerId, stream: StreamId) {
        if self.streams.accept(io, &self.setup, peer, stream)
            && self.senders.wake(peer).is_some_and(|sender| sender.handle_inbound(io.now, stream.connection))
        {
            self.report_unread(peer, stream.connection);
        }
    }

    fn handle_ready(&mut self, stream: StreamId) -> bool {
        let Some((peer, is_sent_on)) = self.streams.handle_ready(stream) else { return false };
        if is_sent_on {
            self.senders.wake(peer);
        }
        true
    }

    fn handle_node_event(&mut self, peer: PeerId, event: &node::Event) {
        if let Some(sender) = self.senders.wake(peer) {
            sender.redial.handle_event(event);
        }
    }

    fn handle_change(&mut self, peer: Option<PeerId>) {
        match peer {
            Some(peer) => {
                if let Some(sender) = self.senders.wake(peer) {
                    sender.is_changed = true;
                }
            }
            None => self.senders.wake_all(|sender| sender.is_changed = true),
        }
    }

    fn drive(&mut self, io: &mut Io<'_>) {
        while let Some(from) = self.too_long.pop_first() {
            report_too_long(io, &self.setup, from);
        }
        while let Some(((_, peer, connection), error)) = self.undecodable.pop_first() {
            io.report_each_undecodable((peer, connection), &self.setup.protocol, error);
        }
        self.streams.schedule_receipts(io);
        for _ in 0..self.streams.readers.due.len() {
            let Some(stream) = self.streams.readers.due.pop() else { break };
            let Some(end) = self.streams.read(io, &self.setup, stream) else { continue };
            // The stream to send on may have changed.
            let sender = self.senders.wake(end.peer);
            if !end.was_reset_unanswered {
                continue;
            }
            if self.streams.inboxes.has_remote_stream(&end.peer, stream.connection) {
                self.report_unread(end.peer, stream.connection);
            } else if let Some(sender) = sender {
                sender.handle_unanswered_reset(io.now, stream.connection);
            }
        }
        self.senders.drive(&mut Turn {
            io,
            setup: &self.setup,
            streams: &mut self.streams,
            reports: &mut self.reports,
        });
        self.report_to_node(io);
    }

    fn close(&mut self) {
        self.close();
    }

    fn bound_heap(&mut self, scale: Scale) -> usize {
        self.lower_limits(scale)
    }

    fn backlog(&self) -> usize {
        self.senders.backlog()
    }

    fn has_undelivered(&self) -> bool {
        self.senders.has_messages()
    }

    fn release_all(&mut self, io: &mut Io<'_>) {
        self.abandon();
        self.report_to_node(io);
        self.streams.release_all(io);
    }
}

impl Channel {
    fn report_to_node(&mut self, io: &mut Io<'_>) {
        for report in mem::take(&mut self.reports.pending) {
            io.report_undelivered(report);
        }
    }

    /// Reports that both ends opened a stream at once, and that the peer uses its own and has not read the other.
    fn report_unread(&mut self, peer: PeerId, connection: ConnectionId) {
        self.streams.inboxes.report_lost(peer, Epoch::of(connection), &mut self.streams.readers);
    }
}
