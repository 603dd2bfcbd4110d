//! Relays, and the ways to find peers.

use std::ffi::{c_char, c_int};

use super::{
    arguments::{bytes, check_buffer, text, write_text},
    entry::{enter, number, septa_host, status},
};
use crate::parse_ip;

/// See [`Host::relays`](crate::Host::relays).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_relays(host: *mut septa_host, addresses: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `addresses` is terminated.
    status(unsafe { enter(host, |host| host.relays(text(addresses)?.split_whitespace())) })
}

/// See [`Host::relay_addresses`](crate::Host::relay_addresses).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_relay_addresses(host: *mut septa_host, out: *mut c_char, len: usize) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `out` has `len` bytes.
    number(unsafe {
        enter(host, |host| {
            check_buffer(out.cast(), len)?;
            let addresses: Vec<_> = host.relay_addresses()?.iter().map(ToString::to_string).collect();
            write_text(out, len, &addresses.join(" "))
        })
    })
}

/// See [`Host::bootstrap`](crate::Host::bootstrap).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_bootstrap(host: *mut septa_host, addresses: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `addresses` is terminated.
    status(unsafe { enter(host, |host| host.bootstrap(text(addresses)?.split_whitespace())) })
}

/// See [`Host::mdns`](crate::Host::mdns).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_mdns(host: *mut septa_host, interfaces: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `interfaces` is terminated.
    status(unsafe { enter(host, |host| host.mdns(text(interfaces)?.split_whitespace())) })
}

/// See [`Host::multicast_recv`](crate::Host::multicast_recv).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_multicast_recv(
    host: *mut septa_host,
    now: u64,
    local: *const c_char,
    ip: *const c_char,
    data: *const u8,
    len: usize,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, the texts are terminated and `data` has `len` bytes.
    status(unsafe {
        enter(host, |host| host.multicast_recv(now, text(local)?, parse_ip(text(ip)?)?, bytes(data, len)?))
    })
}
