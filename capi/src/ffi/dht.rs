//! The DHT.

use std::ffi::{c_char, c_int};

use super::{
    arguments::{bytes, text},
    constants::{SEPTA_DHT_CLIENT, SEPTA_DHT_NO_VALUES, SEPTA_DHT_SERVER},
    entry::{enter, septa_host, status},
    messages::store_handle,
};
#[cfg(doc)]
use crate::Host;
use crate::{DhtMode, ErrorKind, Result};

fn parse_mode(mode: c_int) -> Result<DhtMode> {
    match mode {
        SEPTA_DHT_SERVER => Ok(DhtMode::Server),
        SEPTA_DHT_NO_VALUES => Ok(DhtMode::NoValues),
        SEPTA_DHT_CLIENT => Ok(DhtMode::Client),
        _ => Err(ErrorKind::Invalid.because("the mode is SEPTA_DHT_SERVER, SEPTA_DHT_NO_VALUES or SEPTA_DHT_CLIENT")),
    }
}

/// See [`Host::dht`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_dht(
    host: *mut septa_host,
    now: u64,
    network: *const c_char,
    mode: c_int,
    dht: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `network` is terminated and `dht` is writable.
    unsafe { store_handle(host, dht, |host| host.dht(now, text(network)?, parse_mode(mode)?)) }
}

/// See [`Host::dht_put`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_dht_put(
    host: *mut septa_host,
    now: u64,
    dht: u64,
    key: *const u8,
    key_len: usize,
    value: *const u8,
    len: usize,
    quorum: usize,
    query: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, the buffers have their lengths and `query` is writable.
    unsafe {
        store_handle(host, query, |host| host.dht_put(now, dht, bytes(key, key_len)?, bytes(value, len)?, quorum))
    }
}

/// See [`Host::dht_get`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_dht_get(
    host: *mut septa_host,
    now: u64,
    dht: u64,
    key: *const u8,
    key_len: usize,
    quorum: usize,
    query: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `key` has `key_len` bytes and `query` is writable.
    unsafe { store_handle(host, query, |host| host.dht_get(now, dht, bytes(key, key_len)?, quorum)) }
}

/// See [`Host::dht_provide`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_dht_provide(
    host: *mut septa_host,
    now: u64,
    dht: u64,
    key: *const u8,
    key_len: usize,
    query: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `key` has `key_len` bytes and `query` is writable.
    unsafe { store_handle(host, query, |host| host.dht_provide(now, dht, bytes(key, key_len)?)) }
}

/// See [`Host::dht_find_providers`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_dht_find_providers(
    host: *mut septa_host,
    now: u64,
    dht: u64,
    key: *const u8,
    key_len: usize,
    enough: usize,
    query: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `key` has `key_len` bytes and `query` is writable.
    unsafe { store_handle(host, query, |host| host.dht_find_providers(now, dht, bytes(key, key_len)?, enough)) }
}

/// See [`Host::dht_find_peer`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_dht_find_peer(
    host: *mut septa_host,
    now: u64,
    dht: u64,
    peer: *const c_char,
    query: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `peer` is terminated and `query` is writable.
    unsafe { store_handle(host, query, |host| host.dht_find_peer(now, dht, text(peer)?)) }
}

/// See [`Host::dht_withdraw`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_dht_withdraw(host: *mut septa_host, dht: u64, key: *const u8, key_len: usize) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `key` has `key_len` bytes.
    status(unsafe { enter(host, |host| host.dht_withdraw(dht, bytes(key, key_len)?)) })
}
