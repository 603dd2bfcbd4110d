//! The messages of DCUtR.

use alloc::vec::Vec;
use core::net::SocketAddr;

use bytes::Bytes;
use septa_core::{Multiaddr, machine::Violation, protobuf::Writer};

use crate::fields::read;

/// Maximum length of a message, as in all implementations.
pub const MAX_LEN: usize = 4096;
/// Maximum number of TCP addresses that are read of a message; the rest is ignored.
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
        let mut out = Vec::new();
        let mut writer = Writer::new(&mut out);
        match self {
            Self::Connect(addrs) => {
                writer.uint64(1, CONNECT);
                addrs.iter().for_each(|addr| _ = writer.bytes(2, Multiaddr::from_socket_addr(*addr).as_bytes()));
            }
            Self::Sync => _ = writer.uint64(1, SYNC),
        }
        out.into()
    }

    /// Decodes a message.
    ///
    /// # Errors
    /// It is too long, malformed or of no known type.
    pub fn decode(message: &[u8]) -> Result<Self, Violation> {
        let (mut kind, mut addrs) = (0, Vec::new());
        read(message, MAX_LEN, |field, value| {
            match field {
                1 => kind = value.uint64().ok()?,
                2 if addrs.len() < MAX_ADDRS => {
                    addrs.extend(Multiaddr::from_bytes(value.bytes().ok()?).ok().and_then(|addr| addr.socket_addr()));
                }
                _ => {}
            }
            Some(())
        })?;
        match kind {
            CONNECT => Ok(Self::Connect(addrs)),
            SYNC => Ok(Self::Sync),
            _ => Err(Violation),
        }
    }
}
