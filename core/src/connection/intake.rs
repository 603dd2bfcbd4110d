//! The input of a connection whose host has a bounded heap.
//!
//! A record must be whole before any of it can be trusted, so it needs a buffer of its full length. Its plaintext then
//! stays in that buffer, and moves to the streams in small pieces while there is room. That way no record is held twice.

use alloc::vec::Vec;
use core::{mem, time::Duration};

use super::{
    CloseReason, Connection, codes,
    phase::{Muxer, Phase},
    records::Records,
};
use crate::{
    Instant,
    crypto::TAG_LEN,
    heap::{self, Scale},
    noise::{RECORD_HEADER_LEN, RECORD_OVERHEAD},
    yamux::{Piece, Session},
};

/// The state of a connection without its streams and buffers, in the host and the node, in bytes.
const CONNECTION_COST: usize = heap::by_target(4096, 2560);
/// The state of a stream without its queues, in bytes.
const STREAM_COST: usize = heap::by_target(512, 384);
/// The entries of a stream in lists that keep their capacity after it has ended, in bytes.
const LISTED_COST: usize = 128;
/// Streams that each connection has room for. Before it is open, its handshake has that room.
const MIN_STREAMS: usize = 2;

/// Bytes that a connection always takes beyond the end of a record.
const READ_AHEAD: usize = 256;
/// Most bytes that a peer can send before the handshake is done. A 4096-bit RSA key needs 1.3 KiB. Stops a stranger from
/// filling the buffer of the handshake.
const MAX_HANDSHAKE_LEN: u64 = 2000;
/// How long input can wait for room without any progress. Ends a deadlock in which an unread stream blocks the one that
/// its reader waits for.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// Reports the end of the input to a connection.
pub(crate) type End = fn(&mut Connection, Instant);

/// The input that a connection has not processed yet, in the order of the fields.
#[derive(Debug)]
pub(crate) struct Intake {
    scale: Scale,
    /// An opened record, of which `fed` bytes are done.
    record: Vec<u8>,
    fed: usize,
    /// The length of the incomplete record, once there is room for it. Otherwise 0.
    granted: usize,
    /// Input that is still encrypted.
    waiting: Vec<u8>,
    end: Option<End>,
    /// Since when no input has found room.
    stalled_at: Option<Instant>,
    /// The most streams that were allowed at once.
    peak_streams: usize,
}

/// The heap that a connection can use, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct Allowance {
    /// Beside the other connections.
    pub(crate) now: usize,
    /// If it were the only one.
    pub(crate) alone: usize,
}

/// The parts of a connection that can grow. Each has a minimum that is always reserved, with which a Septa peer works.
#[derive(Clone, Copy, Default)]
struct Usage {
    streams: usize,
    peak_streams: usize,
    record: usize,
    unread: usize,
    waiting: usize,
}

impl Usage {
    fn cost(self, scale: Scale) -> usize {
        let window = scale.window();
        let streams = self.streams.max(MIN_STREAMS);
        heap::sum(&[
            (1, CONNECTION_COST),
            // Half a window beyond the send quota covers the list of blocks, or a long proposal.
            (streams, heap::sum(&[(1, STREAM_COST), (3, window / 2)])),
            (streams.max(self.peak_streams), LISTED_COST),
            (1, self.record.max(window.saturating_add(RECORD_OVERHEAD))),
            (1, self.unread.max(window.saturating_mul(2))),
            (1, self.waiting.max(READ_AHEAD)),
            // The tail of a transmission that the socket did not take.
            (1, window),
        ])
    }
}

impl Intake {
    pub(crate) fn new(scale: Scale) -> Self {
        Self {
            scale,
            record: Vec::new(),
            fed: 0,
            granted: 0,
            waiting: Vec::new(),
            end: None,
            stalled_at: None,
            peak_streams: 0,
        }
    }

    /// The heap that a connection needs for this many streams and no long record, in bytes.
    pub(crate) fn min_cost(scale: Scale, streams: usize) -> usize {
        Usage { streams, ..Usage::default() }.cost(scale)
    }

    /// The most heap that the connection can use without asking, in bytes.
    pub(crate) fn cost(&self, connection: &Connection) -> usize {
        self.usage(connection).cost(self.scale)
    }

    /// The number of bytes that [`handle_recv`](Self::handle_recv) is sure to take.
    pub(crate) fn room(&self, connection: &Connection) -> usize {
        match self.stalled_at {
            Some(_) => 0,
            None => self.granted.saturating_sub(connection.records.partial_len()).saturating_add(READ_AHEAD),
        }
    }

    /// Processes input as far as there is room, and keeps the rest. Closes the connection if that does not fit either.
    pub(crate) fn handle_recv(
        &mut self,
        connection: &mut Connection,
        now: Instant,
        allowance: Allowance,
        data: &mut [u8],
    ) {
        connection.advance(now);
        let rest = if self.waiting.is_empty() { self.process(connection, allowance, data) } else { data };
        if rest.is_empty() {
            return;
        }

        // The old buffer and the new one exist together for a moment.
        let waiting = heap::sum(&[(2, self.waiting.len()), (1, rest.len())]);
        if self.fits(Usage { waiting, ..self.usage(connection) }, allowance.now) {
            self.waiting = [&self.waiting, &*rest].concat();
        } else {
            connection.close_for_heap("more was passed to handle_recv than recv_room allowed");
        }
    }

    /// Makes the end of the input wait for the input before it. False if there is none.
    pub(crate) fn defer_end(&mut self, end: End) -> bool {
        if self.stalled_at.is_some() {
            self.end.get_or_insert(end);
        }
        self.stalled_at.is_some()
    }

    /// Continues with the input and the `open` that have waited for room. True if anything has changed.
    pub(crate) fn resume(&mut self, connection: &mut Connection, now: Instant, allowance: Allowance) -> bool {
        connection.advance(now);
        let cost = self.cost(connection);
        match connection.open_session() {
            Some(session) if session.is_open_blocked() => self.allow_stream(connection, allowance),
            Some(session) => session.allow_stream(false),
            None => {}
        }

        // The event about an `open` comes first, or the peer could take that stream.
        connection.may_have_event()
            || (self.stalled_at.is_some() && self.resume_input(connection, allowance))
            || self.cost(connection) < cost
    }

    /// Lets either end open another stream if there is room for it.
    pub(crate) fn allow_stream(&mut self, connection: &mut Connection, allowance: Allowance) {
        let usage = self.usage(connection);
        if let Some(session) = connection.open_session() {
            let streams = session.stream_count().saturating_add(1);
            let fits = self.fits(Usage { streams, ..usage }, allowance.now);
            session.allow_stream(fits);
            self.peak_streams = self.peak_streams.max(session.stream_slots());
        }
    }

    /// Keeps the peer from counting as silent while this end does not read. Call it before a timeout.
    pub(crate) fn excuse_silence(&self, connection: &mut Connection, now: Instant) {
        if self.stalled_at.is_some()
            && let Some(session) = connection.open_session()
        {
            session.handle_partial_input(now);
        }
    }

    fn resume_input(&mut self, connection: &mut Connection, allowance: Allowance) -> bool {
        let before = (self.fed, self.granted, self.waiting.len(), connection.counters.records_received);

        // The buffer counts until it is freed.
        let mut waiting = mem::take(&mut self.waiting);
        let beside = waiting.capacity().saturating_sub(READ_AHEAD);
        let allowance = Allowance { now: allowance.now.saturating_sub(beside), ..allowance };
        let left = self.process(connection, allowance, &mut waiting).len();
        if left > 0 {
            waiting.drain(..waiting.len().saturating_sub(left));
            self.waiting = waiting;
        }

        let Some(stalled_at) = self.stalled_at else {
            if let Some(end) = self.end.take() {
                end(connection, connection.now);
            }
            return true;
        };
        if connection.now.saturating_duration_since(stalled_at) >= MAX_WAIT {
            connection.close_for_heap("the peer's data found no room for 60 s");
            return true;
        }
        before != (self.fed, self.granted, self.waiting.len(), connection.counters.records_received)
    }

    /// Processes the opened record and then `data`. Returns the part of `data` for which there is no room.
    fn process<'d>(&mut self, connection: &mut Connection, allowance: Allowance, data: &'d mut [u8]) -> &'d mut [u8] {
        let mut rest = data;
        loop {
            let len = match &connection.phase {
                Phase::Negotiating(_) | Phase::Handshaking(_) => {
                    // Byte by byte, because a record can follow the last one.
                    let Some((byte, _)) = rest.split_at_mut_checked(1) else { break };
                    connection.recv_handshake_byte(byte);
                    Some(1)
                }
                Phase::Secured(_) | Phase::Open(_) if !self.record.is_empty() => {
                    self.feed(connection, allowance).then_some(0)
                }
                Phase::Secured(_) | Phase::Open(_) => match connection.records.announced_len() {
                    Some(record) if self.granted == 0 => self.grant(connection, allowance, record).then_some(0),
                    _ if rest.is_empty() => break,
                    _ => Some(self.assemble(connection, rest)),
                },
                Phase::QuicHandshake(_) | Phase::Lingering(_) | Phase::Closed(_) => {
                    self.record = Vec::new();
                    self.granted = 0;
                    for piece in rest.chunks_mut(super::MAX_RECV) {
                        // It only counts the bytes.
                        let _ = connection.handle_recv(connection.now, piece);
                    }
                    break;
                }
            };
            let Some(len) = len else {
                self.stalled_at.get_or_insert(connection.now);
                return rest;
            };
            self.stalled_at = None;
            rest = rest.get_mut(len..).unwrap_or_default();
        }
        self.stalled_at = None;
        &mut []
    }

    /// Reserves room for a record whose header has arrived, or closes the connection. False if it has to wait.
    fn grant(&mut self, connection: &mut Connection, allowance: Allowance, record: usize) -> bool {
        // A fragmented heap can lack one long block although the bytes are free. One may form as other data is read.
        let fits = self.fits(Usage { record, ..self.usage(connection) }, allowance.now);
        if fits && connection.records.try_reserve(record) {
            self.granted = record;
            return true;
        }
        let is_too_long = !self.fits(Usage { record, ..Usage::default() }, allowance.alone);
        if is_too_long {
            connection.close_for_heap("the peer sent a record that is too long");
        }
        is_too_long
    }

    /// Adds the front of `data` to the incomplete record, and returns the number of bytes.
    fn assemble(&mut self, connection: &mut Connection, data: &mut [u8]) -> usize {
        // The header comes byte by byte, so that the opener allocates nothing before the grant.
        let len = self.granted.saturating_sub(connection.records.partial_len()).max(1).min(data.len());
        connection.count_received(len);
        connection.heard(len);

        if let (Records::Attached { sides, .. }, Some(piece)) = (&mut connection.records, data.get_mut(..len)) {
            match sides.1.open(piece).into_assembled() {
                Ok(record) if record.is_empty() => {}
                Ok(mut record) => {
                    connection.counters.records_received = connection.counters.records_received.saturating_add(1);
                    record.truncate(record.len().saturating_sub(TAG_LEN));
                    self.record = record;
                    self.fed = RECORD_HEADER_LEN;
                    self.granted = 0;
                }
                Err(end) => connection.records_ended(&end),
            }
        }
        len
    }

    /// Passes the next piece of the opened record on. False if it has to wait.
    fn feed(&mut self, connection: &mut Connection, allowance: Allowance) -> bool {
        if self.fed >= self.record.len() {
            self.record = Vec::new();
            return true;
        }

        let len = match connection.open_session().map(|session| session.next_piece()) {
            Some(Piece::Header(len)) => {
                self.allow_stream(connection, allowance);
                len
            }
            Some(Piece::Body { len, cost }) => {
                let mut usage = self.usage(connection);
                usage.unread = usage.unread.saturating_add(cost);
                if !self.fits(usage, allowance.now) {
                    return false;
                }
                len
            }
            // Byte by byte, because frames can follow the last one. They wait here for the admission.
            None if connection.opens_on_input() => 1,
            Some(Piece::Wait) | None => return false,
        };

        let rest = self.record.get(self.fed..).unwrap_or_default();
        let piece = rest.get(..len).unwrap_or(rest);
        connection.recv_plaintext(piece);
        connection.after_input();
        self.fed = self.fed.saturating_add(piece.len());
        if let Some(session) = connection.open_session().filter(|session| !session.is_open_blocked()) {
            session.allow_stream(false);
        }
        true
    }

    fn usage(&self, connection: &Connection) -> Usage {
        let streams = connection.streams();
        let session = streams.and_then(|streams| streams.session.yamux());
        Usage {
            streams: session.map_or(0, Session::stream_slots),
            peak_streams: self.peak_streams,
            record: self.granted.max(self.record.capacity()).max(connection.records.memory_used()),
            unread: session.map_or(0, Session::unread_cost),
            waiting: self.waiting.capacity(),
        }
    }

    fn fits(&self, usage: Usage, allowance: usize) -> bool {
        usage.cost(self.scale) <= allowance
    }
}

impl Connection {
    /// Ends the connection at once, and tells the peer that a limit was reached.
    pub(crate) fn close_for_heap(&mut self, cause: &'static str) {
        if !self.is_lost() {
            self.send_go_away(codes::connection::RESOURCE_LIMIT, CloseReason::HeapLimit { cause });
        }
    }

    /// Whether the transport carries Noise directly, which is the only input that an [`Intake`] can cut.
    pub(crate) fn is_plain_byte_stream(&self) -> bool {
        self.websocket.is_none() && matches!(self.phase, Phase::Negotiating(_))
    }

    fn recv_handshake_byte(&mut self, byte: &mut [u8]) {
        if self.counters.bytes_received < MAX_HANDSHAKE_LEN {
            // These phases always have room.
            let _ = self.handle_recv(self.now, byte);
        } else {
            self.close_for_heap("the peer's handshake is too long");
        }
    }

    fn opens_on_input(&self) -> bool {
        let Phase::Secured(upgrade) = &self.phase else { return false };
        matches!(upgrade.muxer, Muxer::Negotiating(_)) || upgrade.listener_checks.is_some()
    }

    fn open_session(&mut self) -> Option<&mut Session> {
        if let Phase::Open(streams) = &mut self.phase { streams.session.yamux_mut() } else { None }
    }
}
