//! The messages of circuit relay v2.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use septa_core::{
    Multiaddr, PeerId,
    machine::Violation,
    node::CircuitLimit,
    protobuf::{Value, Writer},
};

/// Maximum length of a message, as in all implementations.
pub const MAX_LEN: usize = 4096;
/// Maximum number of addresses that are read of a reservation or a peer; the rest is ignored.
pub const MAX_ADDRS: usize = 16;

/// The answer to a request. Unknown codes are refusals.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Status(pub u64);

impl Status {
    /// The request is granted.
    pub const OK: Self = Self(100);
    /// The relay has no room for the reservation.
    pub const RESERVATION_REFUSED: Self = Self(200);
    /// There are too many circuits.
    pub const RESOURCE_LIMIT_EXCEEDED: Self = Self(201);
    /// The sender is not allowed to ask.
    pub const PERMISSION_DENIED: Self = Self(202);
    /// The target has not accepted the circuit.
    pub const CONNECTION_FAILED: Self = Self(203);
    /// The target has no reservation.
    pub const NO_RESERVATION: Self = Self(204);
    /// The request cannot be decoded.
    pub const MALFORMED_MESSAGE: Self = Self(400);
    /// The message is no request.
    pub const UNEXPECTED_MESSAGE: Self = Self(401);
}

/// One end of a circuit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Peer {
    /// Its id.
    pub id: PeerId,
    /// Never dialed. A Septa relay puts the address here at which it sees the peer, if the other end is near it.
    pub addrs: Vec<Multiaddr>,
}

/// A granted reservation. Its voucher is optional and proves nothing that a client needs, so it is ignored.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Reservation {
    /// Its end on the relay's clock, in seconds since 1970.
    pub expire: u64,
    /// The addresses of the relay.
    pub addrs: Vec<Multiaddr>,
}

/// The content of a STATUS message of the hop protocol.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(alias = "Response")]
pub struct Answer {
    /// The result.
    pub status: Status,
    /// The target of a circuit.
    pub peer: Option<Peer>,
    /// The reservation, if one was asked for.
    pub reservation: Option<Reservation>,
    /// The limit of the relay's circuits.
    pub limit: Option<CircuitLimit>,
}

impl From<Status> for Answer {
    fn from(status: Status) -> Self {
        Self { status, peer: None, reservation: None, limit: None }
    }
}

/// A message of the hop protocol.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Hop {
    /// Asks for a reservation.
    Reserve,
    /// Asks for a circuit to this peer.
    Connect(PeerId),
    /// Answers either.
    Status(Answer),
}

/// A message of the stop protocol.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Stop {
    /// Offers a circuit from this peer.
    Connect(Peer, Option<CircuitLimit>),
    /// Answers it.
    Status(Status),
}

impl Hop {
    /// Encodes the message, without its length. The type is written even if it is zero, as rust-libp2p requires.
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        let mut writer = Writer::new(&mut out);
        match self {
            Self::Reserve => _ = writer.uint64(1, 0),
            Self::Connect(id) => _ = writer.uint64(1, 1).bytes(2, &Peer { id: *id, addrs: Vec::new() }.encode()),
            Self::Status(Answer { status, peer, reservation, limit }) => {
                writer.uint64(1, 2);
                if let Some(peer) = peer {
                    writer.bytes(2, &peer.encode());
                }
                if let Some(reservation) = reservation {
                    writer.bytes(3, &reservation.encode());
                }
                if let Some(limit) = limit {
                    writer.bytes(4, &encode_limit(limit));
                }
                writer.uint64(5, status.0);
            }
        }
        out.into()
    }

    /// Decodes a message.
    ///
    /// # Errors
    /// It is too long or malformed, or lacks a field that its type requires.
    pub fn decode(message: &[u8]) -> Result<Self, Violation> {
        let mut kind = 0;
        let mut answer = Answer::from(Status(0));
        read(message, |field, value| {
            match field {
                1 => kind = value.uint64().ok()?,
                2 => answer.peer = Some(Peer::decode(value.bytes().ok()?)?),
                3 => answer.reservation = Some(Reservation::decode(value.bytes().ok()?)?),
                4 => answer.limit = decode_limit(value.bytes().ok()?)?,
                5 => answer.status = Status(value.uint64().ok()?),
                _ => {}
            }
            Some(())
        })?;

        match kind {
            0 => Ok(Self::Reserve),
            1 => Ok(Self::Connect(answer.peer.ok_or(Violation)?.id)),
            2 => Ok(Self::Status(answer)),
            _ => Err(Violation),
        }
    }
}

impl Stop {
    /// Encodes the message, without its length.
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        let mut writer = Writer::new(&mut out);
        match self {
            Self::Connect(peer, limit) => {
                writer.uint64(1, 0).bytes(2, &peer.encode());
                if let Some(limit) = limit {
                    writer.bytes(3, &encode_limit(limit));
                }
            }
            Self::Status(status) => _ = writer.uint64(1, 1).uint64(4, status.0),
        }
        out.into()
    }

    /// Decodes a message.
    ///
    /// # Errors
    /// It is too long or malformed, or lacks a field that its type requires.
    pub fn decode(message: &[u8]) -> Result<Self, Violation> {
        let mut kind = 0;
        let mut peer = None;
        let mut limit = None;
        let mut status = 0;

        read(message, |field, value| {
            match field {
                1 => kind = value.uint64().ok()?,
                2 => peer = Some(Peer::decode(value.bytes().ok()?)?),
                3 => limit = decode_limit(value.bytes().ok()?)?,
                4 => status = value.uint64().ok()?,
                _ => {}
            }
            Some(())
        })?;

        match kind {
            0 => Ok(Self::Connect(peer.ok_or(Violation)?, limit)),
            1 => Ok(Self::Status(Status(status))),
            _ => Err(Violation),
        }
    }
}

impl Peer {
    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        write_addrs(Writer::new(&mut out).bytes(1, self.id.as_bytes()), &self.addrs);
        out
    }

    fn decode(message: &[u8]) -> Option<Self> {
        let mut id = None;
        let mut addrs = Vec::new();
        read(message, |field, value| match field {
            1 => {
                id = Some(PeerId::from_bytes(value.bytes().ok()?).ok()?);
                Some(())
            }
            2 => read_addr(value, &mut addrs),
            _ => Some(()),
        })
        .ok()?;
        Some(Self { id: id?, addrs })
    }
}

impl Reservation {
    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        write_addrs(Writer::new(&mut out).uint64(1, self.expire), &self.addrs);
        out
    }

    fn decode(message: &[u8]) -> Option<Self> {
        let mut reservation = Self::default();
        read(message, |field, value| match field {
            1 => {
                reservation.expire = value.uint64().ok()?;
                Some(())
            }
            2 => read_addr(value, &mut reservation.addrs),
            _ => Some(()),
        })
        .ok()?;
        Some(reservation)
    }
}

/// Zero means unlimited on the wire, so a smaller limit is written as one.
fn encode_limit(limit: &CircuitLimit) -> Vec<u8> {
    let mut out = Vec::new();
    let mut writer = Writer::new(&mut out);
    if let Some(duration) = &limit.duration {
        writer.uint64(1, duration.as_secs().clamp(1, u32::MAX.into()));
    }
    if let Some(bytes) = &limit.bytes {
        writer.uint64(2, (*bytes).max(1));
    }
    out
}

/// The outer `None` is a malformed limit, the inner one none at all.
fn decode_limit(message: &[u8]) -> Option<Option<CircuitLimit>> {
    let mut limit = CircuitLimit::default();
    read(message, |field, value| {
        let number = || value.uint64().ok().map(|number| Some(number).filter(|number| *number > 0));
        match field {
            1 => limit.duration = number()?.map(|seconds| Duration::from_secs(seconds.min(u32::MAX.into()))),
            2 => limit.bytes = number()?,
            _ => {}
        }
        Some(())
    })
    .ok()?;
    Some(Some(limit).filter(|limit| *limit != CircuitLimit::default()))
}

fn write_addrs(writer: &mut Writer<'_>, addrs: &[Multiaddr]) {
    for addr in addrs {
        writer.bytes(2, addr.as_bytes());
    }
}

/// Skips an address that cannot be parsed, because it may be of a newer transport.
fn read_addr(value: Value<'_>, addrs: &mut Vec<Multiaddr>) -> Option<()> {
    let bytes = value.bytes().ok()?;
    if addrs.len() < MAX_ADDRS {
        addrs.extend(Multiaddr::from_bytes(bytes));
    }
    Some(())
}

fn read<'m>(message: &'m [u8], take: impl FnMut(u32, Value<'m>) -> Option<()>) -> Result<(), Violation> {
    crate::fields::read(message, MAX_LEN, take)
}
