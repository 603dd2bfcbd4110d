//! The messages of NAT-PMP (RFC 6886, section 3).

use alloc::vec::Vec;
use core::time::Duration;

use super::message::{LEASE_SECONDS, Request, Response};

pub(crate) const PORT: u16 = 5351;

const VERSION: u8 = 0;
/// Set in the opcode of a response.
const RESPONSE: u8 = 128;
/// The result with which a router responds that has only PCP, the successor.
const UNSUPPORTED_VERSION: u16 = 1;
pub(super) const NOT_AUTHORIZED: u16 = 2;

/// Encodes a request. A check is sent as a renewal.
pub(super) fn encode(request: Request) -> Vec<u8> {
    let mut message = Vec::from([VERSION, opcode(request)]);
    let (internal, external, lease) = match request {
        Request::ExternalIp => return message,
        Request::Add(mapping) | Request::Check(mapping, _) => (mapping.internal, mapping.external, LEASE_SECONDS),
        Request::Remove(mapping) => (mapping.internal, 0, 0),
    };

    message.extend([0, 0]);
    message.extend(internal.addr.port().to_be_bytes());
    message.extend(external.to_be_bytes());
    message.extend(lease.to_be_bytes());
    message
}

/// Returns `None` unless `message` is a valid response to `request`.
pub(crate) fn decode(request: Request, mut message: &[u8]) -> Option<Response> {
    if take(&mut message)? != [VERSION, RESPONSE | opcode(request)] {
        return None;
    }
    match u16::from_be_bytes(take(&mut message)?) {
        0 => {}
        UNSUPPORTED_VERSION => return None,
        code => return Some(Response::Refused(code)),
    }

    // The router's uptime, which `decode_uptime` reads.
    take::<4>(&mut message)?;
    let (Request::Add(mapping) | Request::Check(mapping, _) | Request::Remove(mapping)) = request else {
        return Some(Response::ExternalIp(take::<4>(&mut message)?.into()));
    };

    let internal = u16::from_be_bytes(take(&mut message)?);
    let external = u16::from_be_bytes(take(&mut message)?);
    let lease = Duration::from_secs(u32::from_be_bytes(take(&mut message)?).into());
    let is_held = external != 0 && !lease.is_zero();
    let response = if is_held { Response::Held { external, lease: Some(lease) } } else { Response::Absent };
    (internal == mapping.internal.addr.port()).then_some(response)
}

/// Returns the time since the router last lost its mappings.
pub(super) fn decode_uptime(mut response: &[u8]) -> Option<Duration> {
    take::<4>(&mut response)?;
    Some(Duration::from_secs(u32::from_be_bytes(take(&mut response)?).into()))
}

fn opcode(request: Request) -> u8 {
    match request {
        Request::ExternalIp => 0,
        Request::Add(mapping) | Request::Check(mapping, _) | Request::Remove(mapping) if mapping.internal.is_udp => 1,
        _ => 2,
    }
}

fn take<const N: usize>(message: &mut &[u8]) -> Option<[u8; N]> {
    let (field, rest) = message.split_first_chunk()?;
    *message = rest;
    Some(*field)
}
