//! Creating, configuring and ending a host.

use std::{
    ffi::{c_char, c_int},
    ptr,
    time::Duration,
};

use super::{
    arguments::{bytes, place, saturated, text, write_bytes, write_text},
    constants::{SEPTA_OK, SEPTA_SEED_SIZE, SEPTA_VERSION},
    entry::{State, enter, number, septa_host, status, with_state},
    warning::warn_of_losses,
};
use crate::{ErrorKind, Guard, Host, guard::catch};

/// Returns the version of the library.
#[unsafe(no_mangle)]
pub extern "C" fn septa_version() -> *const c_char {
    SEPTA_VERSION.as_ptr()
}

/// Describes an error.
#[unsafe(no_mangle)]
pub extern "C" fn septa_strerror(error: c_int) -> *const c_char {
    match ErrorKind::ALL.iter().find(|kind| **kind as c_int == error) {
        Some(kind) => kind.text().as_ptr(),
        None if error >= SEPTA_OK => c"no error".as_ptr(),
        None => c"unknown error".as_ptr(),
    }
}

/// See [`Host::new`]. `seed` is null or has [`SEPTA_SEED_SIZE`] readable bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_new(
    key: *const u8,
    key_len: usize,
    seed: *const u8,
    host: *mut *mut septa_host,
) -> c_int {
    status(catch(|| {
        // SAFETY: by the contract, `host` is null or writable.
        let host = unsafe { place(host) }?.write(ptr::null_mut());
        // SAFETY: by the contract, unless null, `key` has `key_len` bytes and `seed` its fixed size. Bytes need no alignment.
        let (stored, seed) = unsafe { (bytes(key, key_len)?, seed.cast::<[u8; SEPTA_SEED_SIZE]>().as_ref()) };
        // An empty key file is an error: a new key would silently change the peer id.
        let created = Host::new((!key.is_null()).then_some(stored), seed.copied())?;
        let state = State { host: created, last_error: None, unconfirmed: None };
        *host = Box::into_raw(Box::new(septa_host(Guard::new(state)?)));
        Ok(())
    }))
}

/// Frees a host, and warns of data that is lost with it. No other call on it may run at the same time or later.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_free(host: *mut septa_host) {
    if !host.is_null() {
        // SAFETY: it is a box of `septa_new`, and the caller promises that this is its last and only use.
        let host = unsafe { Box::from_raw(host) };
        // This fails for a broken host, whose calls have reported that, and in a child, whose parent still has the data.
        let losses = host.0.with(|state| state.host.abandon_with_losses()).unwrap_or_default();
        let _ = catch(|| {
            drop(host);
            warn_of_losses(&losses);
            Ok(())
        });
    }
}

/// Writes the cause of the host's latest error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_last_error(host: *mut septa_host, out: *mut c_char, len: usize) -> c_int {
    number(catch(|| {
        // SAFETY: by the contract, `host` is null or live.
        let last = unsafe { with_state(host, |state| Ok(state.last_error.clone())) };
        let cause = match &last {
            Ok(Some(error)) | Err(error) => error.to_string(),
            Ok(None) => String::new(),
        };
        // SAFETY: by the contract, `out` is null or has `len` bytes.
        last.and(unsafe { write_text(out, len, &cause) })
    }))
}

/// See [`Host::key`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_key(host: *mut septa_host, out: *mut u8, len: usize) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `out` has `len` bytes.
    number(unsafe {
        enter(host, |host| {
            let key = host.key();
            write_bytes(out, len, &key)?;
            Ok(saturated(key.len()))
        })
    })
}

/// See [`Host::peer_id`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_peer_id(host: *mut septa_host, out: *mut c_char, len: usize) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `out` has `len` bytes.
    number(unsafe { enter(host, |host| write_text(out, len, &host.peer_id().to_string())) })
}

/// See [`Host::set`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_set(host: *mut septa_host, name: *const c_char, value: u64) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `name` is terminated.
    status(unsafe { enter(host, |host| host.set(text(name)?, value)) })
}

/// See [`Host::serve`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_serve(host: *mut septa_host, protocol: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `protocol` is terminated.
    number(unsafe { enter(host, |host| host.serve(text(protocol)?).map(saturated)) })
}

/// See [`Host::announce`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_announce(host: *mut septa_host, addresses: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `addresses` is terminated.
    status(unsafe { enter(host, |host| host.announce(text(addresses)?.split_whitespace())) })
}

/// See [`Host::websocket`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_websocket(
    host: *mut septa_host,
    listeners: *const c_char,
    origins: *const c_char,
    proxies: *const c_char,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and the texts are terminated.
    status(unsafe {
        let list = |words| text(words).map(|words| Vec::from_iter(words.split_whitespace()));
        enter(host, |host| host.websocket(&list(listeners)?, &list(origins)?, &list(proxies)?))
    })
}

/// See [`Host::start`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_start(host: *mut septa_host, now: u64) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.start(now)) })
}

/// See [`Host::shutdown_gracefully`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_shutdown_gracefully(host: *mut septa_host, now: u64, ms: u64) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.shutdown_gracefully(now, Duration::from_millis(ms))) })
}

/// See [`Host::metrics`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_metrics(host: *mut septa_host, now: u64, out: *mut c_char, len: usize) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `out` has `len` bytes.
    number(unsafe { enter(host, |host| write_text(out, len, &host.metrics(now)?)) })
}

/// Panics inside the guard, so that tests can see a broken host. Not in the header.
#[cfg(feature = "test-panic")]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_test_panic(host: *mut septa_host) -> c_int {
    // SAFETY: by the contract, `host` is null or live.
    status(unsafe { enter(host, |_| panic!("septa_test_panic was called")) })
}
