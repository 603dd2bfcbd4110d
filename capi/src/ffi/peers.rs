//! Commands and queries about peers.

use std::{
    ffi::{c_char, c_int},
    time::Duration,
};

use super::{
    arguments::{text, write_text},
    constants::*,
    entry::{enter, number, septa_host, status},
};
use crate::{ErrorKind, InfoField, Result};

/// See [`Host::connect`](crate::Host::connect).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_connect(host: *mut septa_host, now: u64, address: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `address` is terminated.
    number(unsafe { enter(host, |host| host.connect(now, text(address)?).map(c_int::from)) })
}

/// See [`Host::keep`](crate::Host::keep).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_keep(host: *mut septa_host, now: u64, address: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `address` is terminated.
    status(unsafe { enter(host, |host| host.keep(now, text(address)?)) })
}

/// See [`Host::disconnect`](crate::Host::disconnect).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_disconnect(host: *mut septa_host, now: u64, peer: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `peer` is terminated.
    status(unsafe { enter(host, |host| host.disconnect(now, text(peer)?)) })
}

/// See [`Host::ban`](crate::Host::ban).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_ban(host: *mut septa_host, now: u64, peer: *const c_char, ms: u64) -> c_int {
    let length = (ms > 0).then(|| Duration::from_millis(ms));
    // SAFETY: by the contract, unless null, `host` is live and `peer` is terminated.
    status(unsafe { enter(host, |host| host.ban(now, text(peer)?, length)) })
}

/// See [`Host::unban`](crate::Host::unban).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_unban(host: *mut septa_host, now: u64, peer: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `peer` is terminated.
    status(unsafe { enter(host, |host| host.unban(now, text(peer)?)) })
}

/// See [`Host::ping`](crate::Host::ping).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_ping(host: *mut septa_host, now: u64, peer: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `peer` is terminated.
    status(unsafe { enter(host, |host| host.ping(now, text(peer)?)) })
}

/// See [`Host::peer_info`](crate::Host::peer_info).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_peer_info(
    host: *mut septa_host,
    socket: u64,
    field: c_int,
    index: usize,
    out: *mut c_char,
    len: usize,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `out` has `len` bytes.
    number(unsafe {
        enter(host, |host| {
            let item = host.peer_info(socket, info_field(field)?, index)?.ok_or(ErrorKind::Unknown)?;
            write_text(out, len, &item)
        })
    })
}

fn info_field(field: c_int) -> Result<InfoField> {
    Ok(match field {
        SEPTA_INFO_AGENT => InfoField::Agent,
        SEPTA_INFO_PROTOCOL_VERSION => InfoField::ProtocolVersion,
        SEPTA_INFO_OBSERVED_ADDRESS => InfoField::ObservedAddress,
        SEPTA_INFO_LISTEN_ADDRESS => InfoField::ListenAddress,
        SEPTA_INFO_PROTOCOL => InfoField::Protocol,
        _ => return Err(ErrorKind::Invalid.because("the field is not a SEPTA_INFO_ constant")),
    })
}
