//! The server's messages of AutoNAT v1. go-libp2p learns only from this version whether it needs a relay.

use alloc::vec::Vec;
use core::net::SocketAddr;

use bytes::Bytes;
use septa_core::{Multiaddr, ProtocolId, machine::Violation, protobuf::Writer};

use super::wire::{MAX_ADDRS, MAX_LEN};
use crate::fields::read;

pub(crate) const PROTOCOL: ProtocolId = ProtocolId::from_static("/libp2p/autonat/1.0.0");

pub(super) const OK: u64 = 0;
/// Clients conclude from this that they are behind a NAT.
pub(super) const DIAL_ERROR: u64 = 100;
/// Clients conclude nothing, and ask another server.
pub(super) const DIAL_REFUSED: u64 = 101;

/// Returns the address to dial for a request of the client at `observed`.
///
/// This version has no payment, so only the observed IP is dialed. A client behind a NAT needs a failed dial, although
/// it lists only private addresses or, like go-libp2p, none.
pub(super) fn choose(request: &[u8], observed: SocketAddr) -> Result<SocketAddr, Violation> {
    let mut addrs = Vec::new();
    read(field(field(request, 2)?, 1)?, MAX_LEN, |number, value| {
        if number == 2 && addrs.len() < MAX_ADDRS {
            addrs.extend(Multiaddr::from_bytes(value.bytes().ok()?).ok().and_then(|addr| addr.socket_addr()));
        }
        Some(())
    })?;
    addrs.retain(|addr| addr.port() != 0);
    let likeliest = |addr: &&SocketAddr| (addr.ip() != observed.ip(), addr.is_ipv4() != observed.is_ipv4());
    Ok(addrs.iter().min_by_key(likeliest).map_or(observed, |addr| SocketAddr::new(observed.ip(), addr.port())))
}

/// Returns a nested message, which is empty if it is absent.
fn field(message: &[u8], wanted: u32) -> Result<&[u8], Violation> {
    let mut found: &[u8] = &[];
    read(message, MAX_LEN, |number, value| {
        if number == wanted {
            found = value.bytes().ok()?;
        }
        Some(())
    })?;
    Ok(found)
}

/// Encodes a response, with the address that was reached.
pub(super) fn response(status: u64, reached: Option<SocketAddr>) -> Bytes {
    let mut body = Vec::new();
    let mut out = Vec::new();
    let mut writer = Writer::new(&mut body);
    writer.uint64(1, status);
    if let Some(addr) = reached {
        writer.bytes(3, Multiaddr::from_socket_addr(addr).as_bytes());
    }
    Writer::new(&mut out).uint64(1, 1).bytes(3, &body);
    out.into()
}

/// Encodes a client's request.
#[cfg(any(test, feature = "testing"))]
pub(crate) fn request(addrs: &[Multiaddr]) -> Bytes {
    let mut info = Vec::new();
    let mut dial = Vec::new();
    let mut out = Vec::new();
    for addr in addrs {
        Writer::new(&mut info).bytes(2, addr.as_bytes());
    }
    Writer::new(&mut dial).bytes(1, &info);
    Writer::new(&mut out).uint64(1, 0).bytes(2, &dial);
    out.into()
}
