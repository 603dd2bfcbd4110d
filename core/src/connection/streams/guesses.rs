//! How `shutdown`, `shutdown_checked` and `shutdown_within` guess which streams are in use.
//!
//! Releases have documented these guesses, so they stay as they are. Add none: `shutdown_gracefully` is the answer to a
//! wrong one.

use alloc::vec::Vec;
use core::{mem, time::Duration};

use super::{Entry, Streams};
use crate::{
    Instant, Role,
    connection::{
        Connection, ReadError, Stream, Tracking,
        codes::stream::{NO_ERROR, RESOURCE_LIMIT},
        event::Wake,
        negotiation::READS,
        phase::Phase,
    },
    yamux::{StreamId, WriteError},
};

/// How long a stream can carry nothing before it counts as idle. Stops idle peers from delaying a shutdown.
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// Longest response in bytes, which is 256 stream ids. Stops either end from filling the other's memory.
const MAX_RESPONSE_LEN: usize = 1024;
/// Time between two queries.
const INTERVAL: Duration = Duration::from_millis(250);
/// How long a response holds while the next query is unanswered.
const MAX_AGE: Duration = Duration::from_secs(2);

impl Connection {
    /// Returns until when a shutdown waits for the inbound streams that `is_work` selects.
    #[doc(hidden)]
    pub fn busy_until(&mut self, now: Instant, is_work: &dyn Fn(StreamId) -> bool) -> Instant {
        let Phase::Open(streams) = &mut self.phase else { return Instant::EPOCH };
        streams.inbound_busy_until(now, self.role, is_work)
    }
}

impl Stream<'_> {
    /// Returns until when a shutdown waits for the handler of this stream, unless more input comes.
    #[doc(hidden)]
    pub fn busy_until(&mut self, now: Instant, awaits_input: bool) -> Instant {
        self.connection.any_streams().map_or(Instant::NEVER, |streams| streams.busy_until(self.id, now, awaits_input))
    }

    /// Makes [`Host::shutdown_within`](crate::Host::shutdown_within) wait for an upload on this stream, even if it pauses.
    ///
    /// The stream then counts as work while you have read input since your last write. Without this, it is idle once you
    /// have waited 2 s for more.
    pub fn set_draining(&mut self) {
        if let Some((_, entry)) = self.connection.any_streams().and_then(|streams| streams.held(self.id)) {
            entry.delays_shutdown = true;
        }
    }
}

impl Entry {
    /// Counts a write as work, although a read is pending. Writes are not told the time, so it is filled in later.
    #[inline]
    pub(in crate::connection) fn note_write(&mut self) {
        if is_blocked(self.readable) {
            self.active_at = Instant::NEVER;
        }
    }

    fn busy_until(&mut self, now: Instant, awaits_input: bool) -> Instant {
        // A quiet one-way feed looks like an upload that has paused, so only the application can tell them apart.
        let is_paused_call = self.delays_shutdown && self.has_read_since_write;
        // The peer's time runs only while the application waits for it.
        self.active_at = if awaits_input && !is_paused_call { self.active_at.min(now) } else { Instant::NEVER };
        self.active_at.saturating_add(MAX_PAUSE)
    }
}

fn is_blocked(wake: Wake) -> bool {
    matches!(wake, Wake::Armed | Wake::Overtaken)
}

impl Streams {
    /// Gives the [writes](Entry::note_write) since the last call their time. Looks at every stream.
    pub(in crate::connection) fn date_writes(&mut self, now: Instant) {
        for entry in self.entries.values_mut() {
            entry.active_at = entry.active_at.min(now);
        }
    }

    /// Returns until when a stream counts as work, unless more input comes.
    pub(in crate::connection) fn busy_until(&mut self, id: StreamId, now: Instant, awaits_input: bool) -> Instant {
        self.entries.get_mut(&id).map_or(Instant::NEVER, |entry| entry.busy_until(now, awaits_input))
    }

    /// Returns the latest such time of the unfinished inbound streams that `is_work` selects.
    pub(in crate::connection) fn inbound_busy_until(
        &mut self,
        now: Instant,
        role: Role,
        is_work: &dyn Fn(StreamId) -> bool,
    ) -> Instant {
        let mut latest = Instant::EPOCH;
        for (id, entry) in &mut self.entries {
            let is_inbound = id.is_dialer_initiated() != (role == Role::Dialer);
            let is_taken = is_inbound && entry.is_held() && entry.is_work && is_work(*id);
            if !is_taken || entry.finished || self.session.lost(*id) != WriteError::Blocked {
                continue;
            }

            let awaits_input =
                is_blocked(entry.readable) && !is_blocked(entry.writable) && self.session.is_receiving(*id);
            latest = latest.max(entry.busy_until(now, awaits_input));
        }
        latest
    }

    /// Answers a [query](PeerReads) with the ids of the own streams on which a read waits.
    #[cold]
    pub(super) fn tell_reads(&mut self, query: StreamId, role: Role) {
        let own = self.entries.iter().filter(|(id, _)| id.is_dialer_initiated() == (role == Role::Dialer));
        let waiting = own.filter(|(_, entry)| entry.is_held() && entry.is_read_blocked);
        let ids: Vec<u8> = waiting.flat_map(|(id, _)| id.get().to_be_bytes()).take(MAX_RESPONSE_LEN + 1).collect();

        if ids.len() > MAX_RESPONSE_LEN || (!ids.is_empty() && self.session.write(query, &ids) != Ok(ids.len())) {
            return self.reset_internal(query, RESOURCE_LIMIT);
        }
        let _ = self.session.finish(query);
        self.release_internal(query);
    }
}

/// Asks the peer which of its streams wait for data from this end.
///
/// A shutdown cannot see whether its caller is done with an unfinished stream. If the peer waits, a close cuts off a call.
#[derive(Clone, Default, Debug)]
#[doc(hidden)]
pub struct PeerReads {
    query: Option<StreamId>,
    received: Vec<u8>,
    response: Option<Vec<u8>>,
    asked_at: Option<Instant>,
}

impl PeerReads {
    /// Reads what has arrived of a response, and asks again if that is due. Call it regularly.
    pub fn update(&mut self, connection: &mut Connection, now: Instant) {
        if let Some(query) = self.query {
            if self.asked_at.is_some_and(|at| at.saturating_add(MAX_AGE) <= now) {
                self.response = None;
            }
            return self.read(connection, query);
        }

        let can_answer = connection.secured.as_ref().is_some_and(|secured| secured.takes_receipts);
        if can_answer && self.asked_at.is_none_or(|at| at.saturating_add(INTERVAL) <= now) {
            self.asked_at = Some(now);
            self.query = connection.open(now, &[READS]).ok();
            if let Some(query) = self.query {
                connection.stream(query).set_tracking(Tracking::Untracked);
            }
        }
    }

    /// False only if the peer has said that it does not wait for a stream that it has opened.
    pub fn may_await(&self, stream: StreamId) -> bool {
        let id = stream.get().to_be_bytes();
        self.response.as_ref().is_none_or(|ids| ids.chunks(id.len()).any(|other| other == id))
    }

    fn read(&mut self, connection: &mut Connection, query: StreamId) {
        let mut stream = connection.stream(query);
        let is_whole = loop {
            match stream.read_chunk(MAX_RESPONSE_LEN) {
                Ok(Some(chunk)) if self.received.len().saturating_add(chunk.len()) <= MAX_RESPONSE_LEN => {
                    self.received.extend_from_slice(&chunk);
                }
                Err(ReadError::Blocked) => return,
                end => break matches!(end, Ok(None)),
            }
        };
        stream.reset(NO_ERROR);

        let received = mem::take(&mut self.received);
        self.query = None;
        self.response = is_whole.then_some(received);
    }
}
