//! The messages of DCUtR.

use alloc::vec::Vec;
use core::net::SocketAddr;

use bytes::Bytes;
use septa_core::{machine::Violation, multiaddr::Transport, protobuf::Writer};

use crate::{fields::read, socket::Socket};

/// Maximum length of a message, as in all implementations.
pub const MAX_LEN: usize = 4096;
/// Maximum number of usable addresses that are read of a message; the rest is ignored.
pub const MAX_ADDRS: usize = 32;

const CONNECT: u64 = 100;
const SYNC: u64 = 300;

/// A message of DCUtR.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Message {
    /// Names the sender's addresses. Those of other transports than TCP are left out.
    Connect(Vec<SocketAddr>),
    /// Tells the receiver to dial now.
    Sync,
}

impl Message {
    /// Encodes the message, without its length.
    pub fn encode(&self) -> Bytes {
        match self {
            Self::Connect(addrs) => encode_connect(addrs.iter().copied().map(Socket::tcp)),
            Self::Sync => {
                let mut out = Vec::new();
                Writer::new(&mut out).uint64(1, SYNC);
                out.into()
            }
        }
    }

    /// Decodes a message.
    ///
    /// # Errors
    /// It is too long, malformed or of no known type.
    pub fn decode(message: &[u8]) -> Result<Self, Violation> {
        let addrs = decode(message, |transport| transport == Transport::Tcp)?;
        Ok(addrs.map_or(Self::Sync, |addrs| Self::Connect(addrs.into_iter().map(|addr| addr.addr).collect())))
    }
}

pub(super) fn encode_connect(addrs: impl IntoIterator<Item = Socket>) -> Bytes {
    let mut out = Vec::new();
    let mut writer = Writer::new(&mut out);
    writer.uint64(1, CONNECT);
    for addr in addrs {
        writer.bytes(2, addr.to_multiaddr().as_bytes());
    }
    out.into()
}

/// Returns the addresses of a CONNECT whose transport is `wanted`, or `None` for a SYNC.
pub(super) fn decode(message: &[u8], wanted: impl Fn(Transport) -> bool) -> Result<Option<Vec<Socket>>, Violation> {
    let mut kind = 0;
    let mut addrs = Vec::new();
    read(message, MAX_LEN, |field, value| {
        match field {
            1 => kind = value.uint64().ok()?,
            2 if addrs.len() < MAX_ADDRS => {
                addrs.extend(Socket::decode(value.bytes().ok()?).filter(|addr| wanted(addr.transport)));
            }
            _ => {}
        }
        Some(())
    })?;

    match kind {
        CONNECT => Ok(Some(addrs)),
        SYNC => Ok(None),
        _ => Err(Violation),
    }
}
