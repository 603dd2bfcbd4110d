//! Describes Yamux frames for the tables of attacks.

use septa_core::ProtocolId;
pub(super) use septa_core::yamux::raw::{
    ACK, DATA, FIN, GO_AWAY, NONE, PING, RST, SYN, WINDOW_UPDATE, data as data_frame, header,
};

use super::super::exchange::{self, EXCHANGE};

/// A protocol that every node serves, and that no invariant looks at.
pub(super) const ECHO: ProtocolId = ProtocolId::from_static("/ipfs/ping/1.0.0");
/// A protocol whose streams the victims accept and do not read.
pub(super) const UNREAD: ProtocolId = ProtocolId::from_static("/septa/sim/unread/1");
/// The key of the exchanges that attackers send.
const KEY: u64 = 5;
/// Body bytes of a frame that [begins an exchange](begins).
pub(super) const BEGINNING: u32 = 59;

/// Names a stream in a table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stream {
    /// The session itself.
    Session,
    /// A stream ID of the attacker, by index.
    Own(u32),
    /// A stream ID of the victim, by index.
    Others(u32),
    /// A new stream ID of the attacker in each round of a flood, by index within the round.
    Each(u32),
}

/// The body of a frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Body {
    /// No body, regardless of the length field.
    Missing,
    /// Zeros of the declared length.
    Zeros,
    /// A protocol proposal, optionally with the start of an exchange of this length.
    Proposal { of_exchange: Option<u64> },
}

/// One frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Frame {
    version: u8,
    kind: u8,
    flags: u16,
    stream: Stream,
    length: u32,
    body: Body,
}

const fn frame(kind: u8, flags: u16, stream: Stream, length: u32) -> Frame {
    Frame { version: 0, kind, flags, stream, length, body: Body::Missing }
}

pub(super) const fn window(flags: u16, stream: Stream, delta: u32) -> Frame {
    frame(WINDOW_UPDATE, flags, stream, delta)
}

pub(super) const fn ping(flags: u16, stream: Stream, value: u32) -> Frame {
    frame(PING, flags, stream, value)
}

pub(super) const fn go_away(stream: Stream, code: u32) -> Frame {
    frame(GO_AWAY, NONE, stream, code)
}

/// A data frame of zeros.
pub(super) const fn data(flags: u16, stream: Stream, length: u32) -> Frame {
    Frame { body: Body::Zeros, ..frame(DATA, flags, stream, length) }
}

/// The header of a data frame whose body never comes.
pub(super) const fn claim(flags: u16, stream: Stream, length: u32) -> Frame {
    frame(DATA, flags, stream, length)
}

/// Opens a stream for an exchange that never completes. Uses [`BEGINNING`] bytes of credit.
pub(super) const fn begins(stream: Stream) -> Frame {
    Frame { body: Body::Proposal { of_exchange: Some(1 << 30) }, ..frame(DATA, SYN, stream, 0) }
}

/// Opens a stream for pings, which may end at any time.
pub(super) const fn proposes(flags: u16, stream: Stream) -> Frame {
    Frame { body: Body::Proposal { of_exchange: None }, ..frame(DATA, flags, stream, 0) }
}

pub(super) const fn of_version(version: u8) -> Frame {
    Frame { version, ..ping(SYN, Stream::Session, 0) }
}

pub(super) const fn of_kind(kind: u8) -> Frame {
    frame(kind, NONE, Stream::Session, 0)
}

impl Frame {
    /// Encodes the frame with the stream IDs of a connection and round.
    pub(super) fn encode(&self, place: Place) -> Vec<u8> {
        let body = match self.body {
            Body::Missing => Vec::new(),
            Body::Zeros => vec![0; self.length as usize],
            Body::Proposal { of_exchange: Some(length) } => beginning(length),
            Body::Proposal { of_exchange: None } => proposal(&ECHO),
        };
        let length = match self.body {
            Body::Proposal { .. } => u32::try_from(body.len()).unwrap_or(u32::MAX),
            Body::Missing | Body::Zeros => self.length,
        };
        let mut bytes = header(self.kind, self.flags, place.id(self.stream), length).to_vec();
        bytes[0] = self.version;
        bytes.extend_from_slice(&body);
        bytes
    }
}

/// Maps the streams of a table to IDs.
#[derive(Clone, Copy)]
pub(super) struct Place {
    /// The attacker's first stream ID.
    pub(super) first: u32,
    /// The round of a flood, and the number of streams per round.
    pub(super) round: u32,
    pub(super) streams: u32,
}

impl Place {
    pub(super) fn id(self, stream: Stream) -> u32 {
        match stream {
            Stream::Session => 0,
            Stream::Own(index) => self.first + 2 * index,
            // Ids of dialers are odd and begin with 1, the others with 2.
            Stream::Others(index) => 3 - self.first + 2 * index,
            // Above the IDs that `Own` uses.
            Stream::Each(index) => self.first + 2 * (100 + self.round * self.streams + index),
        }
    }
}

/// Encodes the multistream-select proposal of a protocol.
pub(super) fn proposal(protocol: &ProtocolId) -> Vec<u8> {
    let line = |text: &str| [&[u8::try_from(text.len() + 1).unwrap_or(0)], text.as_bytes(), b"\n"].concat();
    [line("/multistream/1.0.0"), line(protocol.as_str())].concat()
}

/// Encodes the start of an exchange of `length` bytes.
pub(super) fn beginning(length: u64) -> Vec<u8> {
    [&proposal(&EXCHANGE)[..], &KEY.to_be_bytes(), &length.to_be_bytes()].concat()
}

/// Encodes the opener's side of a whole exchange of `length` bytes.
pub(super) fn exchange(length: usize) -> Vec<u8> {
    let mut bytes = beginning(length as u64);
    let begin = bytes.len();
    bytes.resize(begin + length, 0);
    exchange::fill(KEY, 0, &mut bytes[begin..]);
    bytes
}

/// Encodes the expected answer to that exchange.
pub(super) fn answer(length: usize) -> Vec<u8> {
    [&proposal(&EXCHANGE)[..], &(length as u64).to_be_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use septa_core::yamux::HEADER_LEN;

    use super::*;

    #[test]
    fn a_beginning_takes_as_much_credit_as_the_tables_say() {
        assert_eq!(beginning(0).len(), BEGINNING as usize);
        let frame = begins(Stream::Own(1)).encode(Place { first: 2, round: 0, streams: 1 });
        assert_eq!(frame[..HEADER_LEN], header(DATA, SYN, 4, BEGINNING));
    }
}
