//! Streams that the application has released and the remote has not finished.

use alloc::{boxed::Box, vec::Vec};
use core::time::Duration;

use super::{
    StreamId,
    delivery::{Activity, Delivery, DeliveryStatus},
    keep_alive::Pinger,
    scheduler::Streams,
};
use crate::{Instant, collections::OrdMap};

/// Maximum number of bytes received and discarded for a stream after it was finished and released.
///
/// Beyond it, the stream is reset. Enough for what a peer writes before it has read our end of the stream; little
/// enough to end a download without a reader soon.
pub const MAX_DISCARDED: u64 = 16 * 1024 * 1024;

/// For how many [linger timeouts](super::Config::linger_timeout) the application's unsent data waits for a reader that
/// pauses. Stops a peer that never reads from filling the connection with such streams.
pub(crate) const MAX_PAUSED_CHECKS: u8 = 15;
/// The same for a stream of the peer, if the peer needs its place for a new one.
const MIN_PAUSED_CHECKS: u8 = 2;

/// When each lingering stream is checked next. Bounded by [`Config::max_streams`](super::Config::max_streams), as they
/// are live streams. Takes one word while there are none, which is the usual case.
#[derive(Debug, Default)]
pub(super) struct Lingering(Option<Box<Table>>);

#[derive(Debug)]
struct Table {
    streams: OrdMap<StreamId, Lingerer>,
    /// No stream is due before this. Can be earlier than the first due time, because streams also leave.
    next: Instant,
}

#[derive(Clone, Copy, Debug)]
struct Lingerer {
    due: Instant,
    /// Frames that the stream had sent by the last check.
    frames_sent: u64,
    /// Checks since then at which tracked data was queued.
    paused_checks: u8,
    /// Whether the remote has received them.
    delivery: Delivery,
    /// Total of bytes that the stream can receive before it is reset.
    max_received: u64,
}

impl Lingering {
    pub(super) fn insert(&mut self, id: StreamId, due: Instant, frames_sent: u64, max_received: u64) {
        let table = self.0.get_or_insert_with(|| Box::new(Table { streams: OrdMap::new(), next: due }));
        table
            .streams
            .insert(id, Lingerer { due, frames_sent, paused_checks: 0, delivery: Delivery::Sent, max_received });
        table.next = table.next.min(due);
    }

    pub(super) fn remove(&mut self, id: StreamId) {
        if let Some(table) = &mut self.0 {
            table.streams.remove(&id);
            self.0.take_if(|table| table.streams.is_empty());
        }
    }

    pub(super) fn next(&self) -> Option<Instant> {
        self.0.as_ref().map(|table| table.next)
    }

    /// Whether the stream has received more than its limit since it was released.
    pub(super) fn is_flooded(&self, id: StreamId, bytes_received: u64) -> bool {
        self.0
            .as_ref()
            .and_then(|table| table.streams.get(&id))
            .is_some_and(|stream| bytes_received > stream.max_received)
    }

    /// Returns a stream of the end that has opened `new`, if that end has stopped reading it.
    pub(super) fn find_unread(&self, new: StreamId, streams: &Streams) -> Option<StreamId> {
        let is_unread = |id: &StreamId, stream: &Lingerer| {
            id.is_dialer_initiated() == new.is_dialer_initiated()
                && stream.paused_checks >= MIN_PAUSED_CHECKS
                && streams.get(id).is_some_and(|live| live.stats.frames_sent == stream.frames_sent)
        };
        self.0.as_ref()?.streams.iter().find(|(id, stream)| is_unread(id, stream)).map(|(id, _)| *id)
    }

    /// Removes and returns the streams that have made no progress for `timeout` after the remote received what they
    /// sent.
    ///
    /// While frames are in flight, on a slow or stalled transport, a reset would destroy them.
    pub(super) fn take_stuck(
        &mut self,
        now: Instant,
        timeout: Duration,
        pinger: &mut Pinger,
        activity: Activity,
        streams: &Streams,
        is_closing: bool,
    ) -> Vec<StreamId> {
        let mut stuck = Vec::new();
        let Some(table) = self.0.as_mut().filter(|table| table.next <= now) else { return stuck };
        table.streams.retain(|id, stream| {
            if stream.due > now {
                return true;
            }
            let Some(live) = streams.get(id) else { return false };
            let sent = live.stats.frames_sent;
            if sent != stream.frames_sent {
                stream.frames_sent = sent;
                stream.delivery = Delivery::Sent;
                stream.paused_checks = 0;
                stream.due = now.saturating_add(timeout);
                return true;
            }

            // A close has its own limits.
            let is_awaited = is_closing && (live.has_tracked_queue() || live.purpose.is_of_application());
            if is_awaited || (live.has_tracked_queue() && stream.paused_checks < MAX_PAUSED_CHECKS) {
                stream.paused_checks = stream.paused_checks.saturating_add(1);
                stream.due = now.saturating_add(timeout);
                return true;
            }

            match stream.delivery.check(pinger, activity, now) {
                DeliveryStatus::Arrived => stream.due = now.saturating_add(timeout),
                DeliveryStatus::Again(at) => stream.due = at,
                DeliveryStatus::Over => {
                    stuck.push(*id);
                    return false;
                }
            }
            true
        });

        match table.streams.values().map(|stream| stream.due).min() {
            Some(next) => table.next = next,
            None => self.0 = None,
        }
        stuck
    }
}
