//! Opening, using and closing streams.

use std::ffi::{c_char, c_int, c_void};

use super::{
    arguments::{bytes, bytes_mut, place, text, user_bits},
    entry::{enter, enter_with_data, length, septa_host, status},
};

/// See [`Host::open`](crate::Host::open).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_open(
    host: *mut septa_host,
    now: u64,
    peer: *const c_char,
    protocol: *const c_char,
    user: *mut c_void,
    stream: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, the texts are terminated and `stream` is writable.
    status(unsafe {
        enter(host, |host| {
            let stream = place(stream)?;
            stream.write(host.open(now, text(peer)?, text(protocol)?, user_bits(user))?);
            Ok(())
        })
    })
}

/// See [`Host::connect_and_open`](crate::Host::connect_and_open).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_connect_and_open(
    host: *mut septa_host,
    now: u64,
    address: *const c_char,
    protocol: *const c_char,
    user: *mut c_void,
    stream: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, the texts are terminated and `stream` is writable.
    status(unsafe {
        enter(host, |host| {
            let stream = place(stream)?;
            stream.write(host.connect_and_open(now, text(address)?, text(protocol)?, user_bits(user))?);
            Ok(())
        })
    })
}

/// See [`Host::set_wait_for_ready`](crate::Host::set_wait_for_ready).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_set_wait_for_ready(host: *mut septa_host, call: u64, wait_for_ready: c_int) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.set_wait_for_ready(call, wait_for_ready != 0)) })
}

/// See [`Host::set_user`](crate::Host::set_user).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_set_user(host: *mut septa_host, stream: u64, user: *mut c_void) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.set_user(stream, user_bits(user))) })
}

/// See [`Host::read`](crate::Host::read).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_read(host: *mut septa_host, stream: u64, buffer: *mut u8, len: usize) -> isize {
    // SAFETY: by the contract, unless null, `host` is live and `buffer` has `len` bytes.
    length(unsafe { enter(host, |host| host.read(stream, bytes_mut(buffer, len)?)) })
}

/// See [`Host::write`](crate::Host::write).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_write(host: *mut septa_host, stream: u64, data: *const u8, len: usize) -> isize {
    // SAFETY: by the contract, unless null, `host` is live and `data` has `len` bytes.
    length(unsafe { enter_with_data(host, |host| host.write(stream, bytes(data, len)?)) })
}

/// See [`Host::finish`](crate::Host::finish).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_finish(host: *mut septa_host, stream: u64) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.finish(stream)) })
}

/// See [`Host::confirmed`](crate::Host::confirmed).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_confirmed(host: *mut septa_host, stream: u64) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.confirmed(stream)) })
}

/// See [`Host::is_cancelled`](crate::Host::is_cancelled).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_is_cancelled(host: *mut septa_host, stream: u64) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    match unsafe { enter(host, |host| host.is_cancelled(stream)) } {
        Ok(is_cancelled) => is_cancelled.into(),
        Err(error) => status(Err(error)),
    }
}

/// See [`Host::reset`](crate::Host::reset).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_reset(host: *mut septa_host, stream: u64, code: u32) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.reset(stream, code)) })
}

/// See [`open_retry_delay`](crate::open_retry_delay). Returns milliseconds, or 0 if the refusal is final.
#[unsafe(no_mangle)]
pub extern "C" fn septa_open_retry_ms(code: u32, waited_ms: u64) -> c_int {
    let delay = crate::open_retry_delay(code, std::time::Duration::from_millis(waited_ms)).unwrap_or_default();
    c_int::try_from(delay.as_millis()).unwrap_or(c_int::MAX)
}

/// See [`Host::reset_code`](crate::Host::reset_code).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_reset_code(host: *mut septa_host, stream: u64, code: *mut u32) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `code` is writable.
    status(unsafe {
        enter(host, |host| {
            place(code)?.write(host.reset_code(stream)?);
            Ok(())
        })
    })
}

/// See [`Host::close`](crate::Host::close).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_close(host: *mut septa_host, stream: u64) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.close(stream)) })
}
