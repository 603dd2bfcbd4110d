//! Sockets that the library keeps.

use std::ffi::{c_char, c_int};

use super::{
    arguments::{check_buffer, place, text, write_text},
    entry::{enter, number, septa_host},
    event::{Fields, septa_event},
};

/// See [`Host::open_sockets`](crate::Host::open_sockets).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_open_sockets(host: *mut septa_host) -> c_int {
    // SAFETY: by the contract, `host` is null or live.
    number(unsafe { enter(host, |host| host.open_sockets()) })
}

/// See [`Host::listen`](crate::Host::listen).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_listen(
    host: *mut septa_host,
    address: *const c_char,
    out: *mut c_char,
    len: usize,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `address` is terminated and `out` has `len` bytes.
    number(unsafe {
        enter(host, |host| {
            check_buffer(out.cast(), len)?;
            write_text(out, len, &host.listen(text(address)?)?.to_string())
        })
    })
}

/// See [`Host::pump`](crate::Host::pump).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_pump(host: *mut septa_host, now: u64, event: *mut septa_event) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `event` is writable.
    number(unsafe {
        enter(host, |host| {
            let event = place(event)?;
            host.pump(now)?.map_or_else(Fields::default, Fields::from).store(event)
        })
    })
}
