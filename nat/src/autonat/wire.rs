//! The messages of AutoNAT v2.

use alloc::vec::Vec;
use core::net::SocketAddr;

use bytes::Bytes;
use septa_core::{
    Multiaddr,
    machine::Violation,
    multiaddr::Transport,
    protobuf::{Value, Writer},
};

use crate::{fields::read, socket::Socket};

/// Maximum length of a message, as in go-libp2p.
pub const MAX_LEN: usize = 8192;
/// Maximum number of addresses that are read of a request; the rest is ignored.
pub const MAX_ADDRS: usize = 50;

/// The code of success, of a response and of its dial.
pub const OK: u64 = 200;
/// The status of a response if the server has too many requests.
pub const REQUEST_REJECTED: u64 = 100;
/// The status of a response if the server dials none of the addresses.
pub const DIAL_REFUSED: u64 = 101;
/// The status of a dial that made no connection.
pub const DIAL_ERROR: u64 = 100;
/// The status of a dial whose nonce was not delivered.
pub const DIAL_BACK_ERROR: u64 = 101;

/// A message of the request protocol.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Message {
    /// Asks the server to dial the first address that it can.
    Request {
        /// The addresses; `None` stands for one that is not TCP to an IP.
        addrs: Vec<Option<SocketAddr>>,
        /// The secret that the server must deliver.
        nonce: u64,
    },
    /// The result.
    Response {
        /// Whether the server has dialed.
        status: u64,
        /// The position of the address in the request.
        index: u64,
        /// The result of the dial.
        dial_status: u64,
    },
    /// Asks the client to pay for the dial, so that the server cannot amplify an attack.
    DataRequest {
        /// The position of the address in the request.
        index: u64,
        /// The number of bytes to send.
        bytes: u64,
    },
    /// This many bytes of the payment.
    Data(usize),
}

impl Message {
    /// Encodes the message, without its length.
    pub fn encode(&self) -> Bytes {
        let mut body = Vec::new();
        let mut out = Vec::new();
        let mut writer = Writer::new(&mut body);
        let mut numbers = |numbers: &[u64]| {
            for (field, number) in (1..).zip(numbers).filter(|(_, number)| **number != 0) {
                writer.uint64(field, *number);
            }
        };

        let field = match self {
            Self::Request { addrs, nonce } => {
                return encode_request(addrs.iter().map(|it| it.map(Socket::tcp)), *nonce);
            }
            Self::Response { status, index, dial_status } => {
                numbers(&[*status, *index, *dial_status]);
                2
            }
            Self::DataRequest { index, bytes } => {
                numbers(&[*index, *bytes]);
                3
            }
            Self::Data(len) => {
                writer.bytes(1, &alloc::vec![0; *len]);
                4
            }
        };
        Writer::new(&mut out).bytes(field, &body);
        out.into()
    }

    /// Decodes a message.
    ///
    /// # Errors
    /// It is too long, malformed or of no known kind.
    pub fn decode(message: &[u8]) -> Result<Self, Violation> {
        Ok(Self::decode_with_addrs(message)?.0)
    }

    /// Also returns the addresses of a request for all transports.
    pub(super) fn decode_with_addrs(message: &[u8]) -> Result<(Self, Vec<Option<Socket>>), Violation> {
        let mut chosen = None;
        read(message, MAX_LEN, |field, value| {
            if field <= 4 {
                chosen = Some((field, value.bytes().ok()?));
            }
            Some(())
        })?;

        let (kind, body) = chosen.ok_or(Violation)?;
        let mut addrs = Vec::new();
        let mut nonce = 0;
        let mut numbers = [0; 3];
        let mut len = 0;

        read(body, MAX_LEN, |field, value| {
            match (kind, field) {
                (1, 1) if addrs.len() >= MAX_ADDRS => {}
                (1, 1) => addrs.push(Socket::decode(value.bytes().ok()?)),
                (1, 2) => nonce = fixed64(value)?,
                (2, 1..=3) | (3, 1..=2) => *numbers.get_mut(field.saturating_sub(1) as usize)? = value.uint64().ok()?,
                (4, 1) => len = value.bytes().ok()?.len(),
                _ => {}
            }
            Some(())
        })?;

        let message = match (kind, numbers) {
            (1, _) => Self::Request { addrs: addrs.iter().map(|addr| (*addr)?.only(Transport::Tcp)).collect(), nonce },
            (2, [status, index, dial_status]) => Self::Response { status, index, dial_status },
            (3, [index, bytes, _]) => Self::DataRequest { index, bytes },
            _ => Self::Data(len),
        };
        Ok((message, addrs))
    }
}

pub(super) fn encode_request(addrs: impl IntoIterator<Item = Option<Socket>>, nonce: u64) -> Bytes {
    let mut body = Vec::new();
    let mut out = Vec::new();
    let mut writer = Writer::new(&mut body);
    for addr in addrs.into_iter().map(|addr| addr.map(Socket::to_multiaddr)) {
        writer.bytes(1, addr.as_ref().map_or(&[], Multiaddr::as_bytes));
    }
    writer.fixed64(2, nonce);
    Writer::new(&mut out).bytes(1, &body);
    out.into()
}

/// Encodes the message that delivers a nonce, without its length. The answer to it is an empty message.
pub fn encode_dial_back(nonce: u64) -> Bytes {
    let mut out = Vec::new();
    Writer::new(&mut out).fixed64(1, nonce);
    out.into()
}

/// Decodes the message that delivers a nonce.
///
/// # Errors
/// It is too long or malformed.
pub fn decode_dial_back(message: &[u8]) -> Result<u64, Violation> {
    let mut nonce = 0;
    read(message, MAX_LEN, |field, value| {
        if field == 1 {
            nonce = fixed64(value)?;
        }
        Some(())
    })?;
    Ok(nonce)
}

fn fixed64(value: Value<'_>) -> Option<u64> {
    if let Value::Fixed64(number) = value { Some(number) } else { None }
}
