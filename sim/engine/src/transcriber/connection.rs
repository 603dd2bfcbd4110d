//! Follows one connection: which messages each end sends, and whether the other end reads them.

use std::{
    collections::{BTreeMap, VecDeque},
    io::ErrorKind,
};

use septa_core::Instant;

use super::{
    plain::Plain,
    protocols::Payload,
    rows::{RowId, Rows},
    stream::Stream,
    websocket::Unframer,
};
use crate::{
    export::{Frame, Listener, Sealed, Wire},
    report::transcript::Delivery,
};

/// Maximum number of open streams that are followed on a connection.
pub(super) const MAX_STREAMS: usize = 4_096;
/// Number of unread messages of one end at which those without a row are forgotten. There are fewer rows than this.
pub(super) const MAX_UNREAD: usize = 16_384;

/// The protocol of a stream that carries a relayed connection, whose messages are encrypted once more.
const CIRCUIT: &str = "/libp2p/circuit/relay/0.2.0/stop";

/// End 0 is the dialer.
pub(super) struct Connection {
    pub(super) hosts: [usize; 2],
    /// By the end that sends.
    directions: [Direction; 2],
    streams: Streams,
    plain: Option<Plain>,
    /// A plain socket has reported an error, so its close needs no line.
    pub(super) has_failed: bool,
}

struct Direction {
    unframer: Unframer,
    wire: Wire,
    sent: u64,
    read: u64,
    /// The offset of the first byte that a fault has changed. No record can be decrypted from there on.
    damaged_at: Option<u64>,
    /// Each unread message, after the offset at which its record ends.
    unread: VecDeque<(u64, RowId)>,
    /// The stream and the row of the last message.
    last: Option<(u32, RowId)>,
    has_receiver: bool,
    has_failed: bool,
}

#[derive(Default)]
pub(super) struct Streams {
    /// Each with the end that has opened it.
    open: BTreeMap<u32, (usize, Stream)>,
    pub(super) is_incomplete: bool,
}

/// Collects the frames of each record, with the number of bytes that follow the record.
#[derive(Default)]
struct Records {
    complete: Vec<(Frame, usize)>,
    current: Vec<Frame>,
}

impl Connection {
    pub(super) fn new(hosts: [usize; 2], plain_port: Option<u16>) -> Self {
        Self {
            hosts,
            directions: [Wire::dialer(), Wire::listener()].map(Direction::new),
            streams: Streams::default(),
            plain: plain_port.map(Plain::new),
            has_failed: false,
        }
    }

    /// Describes how an end of a plain connection was closed, or why it has failed.
    pub(super) fn describe_plain_end(&self, end: usize, error: Option<ErrorKind>) -> Option<String> {
        let port = self.plain.as_ref()?.port;
        let side = ["dialer", "listener"][end];
        let how = match error {
            None => format!("closed by the {side}"),
            Some(ErrorKind::NetworkDown) => format!("the {side} has lost power, and its peer is not told"),
            Some(error) => format!("{error} at the {side}"),
        };
        let [there, back] = self.directions.each_ref().map(|direction| direction.sent);
        Some(format!("tcp/{port} {how}, after {there} bytes to the listener and {back} back"))
    }

    fn may_be_libp2p(&self, end: usize) -> bool {
        self.plain.as_ref().is_none_or(|plain| plain.may_be_libp2p(end))
    }

    /// Notes that a fault replaces the next bytes that an end sends.
    pub(super) fn tamper(&mut self, end: usize, bytes: &[u8], tampered: &[u8]) {
        let direction = &mut self.directions[end];
        let intact = bytes.iter().zip(tampered).take_while(|(one, other)| one == other).count();
        if bytes != tampered {
            direction.damaged_at.get_or_insert(direction.sent + intact as u64);
        }
    }

    pub(super) fn send(&mut self, now: Instant, end: usize, mut bytes: &[u8], sealed: &Sealed, rows: &mut Rows) {
        let hosts = [self.hosts[end], self.hosts[1 - end]];
        let direction = &mut self.directions[end];
        direction.sent += bytes.len() as u64;
        if let Some(plain) = &mut self.plain
            && let Some(row) = plain.send(now, end, hosts, bytes, rows)
        {
            // Without encryption, changed bytes are read like any others.
            direction.damaged_at = None;
            return direction.await_read(direction.sent, row, rows);
        }

        while let Some(unframed) = direction.unframer.next_payload(&mut bytes) {
            let mut records = Records::default();
            direction.wire.take(&unframed, sealed, &mut records);
            for (frame, following) in records.complete {
                let offset = direction.sent - (bytes.len() + following) as u64;
                for payload in self.streams.take(end, &frame) {
                    let last = direction.last.filter(|(stream, _)| *stream == frame.stream);
                    let row = rows.add_message(now, hosts, payload, last.map(|(_, row)| row));
                    direction.last = Some((frame.stream, row));
                    direction.await_read(offset, row, rows);
                }
            }
        }
    }

    /// Shows the messages of a failed write as lost. The end can try the same bytes again, so only the first counts.
    pub(super) fn fail_to_send(&mut self, now: Instant, end: usize, bytes: &[u8], sealed: &Sealed, rows: &mut Rows) {
        if !self.may_be_libp2p(end) {
            return;
        }
        let direction = &mut self.directions[end];
        if direction.has_failed || bytes.is_empty() {
            return;
        }
        direction.has_failed = true;
        self.send(now, end, bytes, sealed, rows);
    }

    pub(super) fn read(&mut self, now: Instant, end: usize, count: usize, rows: &mut Rows) {
        let direction = &mut self.directions[1 - end];
        direction.read += count as u64;
        let readable = direction.read.min(direction.damaged_at.unwrap_or(u64::MAX));
        while let Some(&(offset, row)) = direction.unread.front()
            && offset <= readable
        {
            direction.unread.pop_front();
            rows.settle(row, Delivery::Arrived(now));
        }
    }

    /// Notes that an end reads no more.
    pub(super) fn close(&mut self, end: usize, rows: &mut Rows) {
        let direction = &mut self.directions[1 - end];
        direction.has_receiver = false;
        for (_, row) in direction.unread.drain(..) {
            rows.settle(row, Delivery::Lost);
        }
    }

    pub(super) fn open_ends(&self) -> usize {
        self.directions.iter().filter(|direction| direction.has_receiver).count()
    }

    pub(super) fn is_opaque(&self) -> bool {
        self.streams.is_incomplete || self.directions.iter().any(|direction| direction.wire.is_opaque())
    }
}

impl Direction {
    fn new(wire: Wire) -> Self {
        Self {
            unframer: Unframer::default(),
            wire,
            sent: 0,
            read: 0,
            damaged_at: None,
            unread: VecDeque::new(),
            last: None,
            has_receiver: true,
            has_failed: false,
        }
    }

    fn await_read(&mut self, offset: u64, row: RowId, rows: &mut Rows) {
        // A long write arrives with its last frame.
        if self.unread.back().is_some_and(|(_, last)| *last == row) {
            self.unread.pop_back();
        }
        if !self.has_receiver || self.has_failed {
            return rows.settle(row, Delivery::Lost);
        }
        if self.unread.len() >= MAX_UNREAD {
            self.unread.retain(|(_, row)| rows.contains(*row));
        }
        self.unread.push_back((offset, row));
    }
}

impl Streams {
    pub(super) fn take(&mut self, end: usize, frame: &Frame) -> Vec<Payload> {
        if frame.flags & Frame::SYN != 0 {
            if self.open.len() < MAX_STREAMS {
                self.open.insert(frame.stream, (end, Stream::default()));
            } else {
                self.is_incomplete = true;
            }
        }
        let Some((opener, stream)) = self.open.get_mut(&frame.stream) else { return Vec::new() };
        let is_opener = *opener == end;

        let mut payloads = stream.take(is_opener, &frame.body);
        self.is_incomplete |= payloads.iter().any(|payload| payload.protocol == CIRCUIT);
        if frame.flags & Frame::RST != 0 {
            payloads.extend(stream.reset());
            self.open.remove(&frame.stream);
        } else if frame.flags & Frame::FIN != 0 && stream.finish(is_opener) {
            self.open.remove(&frame.stream);
        }
        payloads
    }
}

impl Listener for Records {
    fn frame(&mut self, frame: Frame) {
        self.current.push(frame);
    }

    fn end_of_record(&mut self, following: usize) {
        self.complete.extend(self.current.drain(..).map(|frame| (frame, following)));
    }
}
