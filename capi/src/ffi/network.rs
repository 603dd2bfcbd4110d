//! The key and the names of a host's network.

use std::ffi::{c_char, c_int};

use super::{
    arguments::{bytes, text},
    entry::{enter, septa_host, status},
};

/// See [`Host::swarm_key`](crate::Host::swarm_key).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_swarm_key(host: *mut septa_host, content: *const u8, len: usize) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `content` has `len` bytes.
    status(unsafe { enter(host, |host| host.swarm_key(bytes(content, len)?)) })
}

/// See [`Host::noise_protocol`](crate::Host::noise_protocol).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_noise_protocol(host: *mut septa_host, name: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `name` is terminated.
    status(unsafe { enter(host, |host| host.noise_protocol(text(name)?)) })
}

/// See [`Host::protocol_version`](crate::Host::protocol_version).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_protocol_version(host: *mut septa_host, version: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `version` is terminated.
    status(unsafe { enter(host, |host| host.protocol_version(text(version)?)) })
}
