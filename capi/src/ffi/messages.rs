//! Channels, topics and requests.

use std::{
    ffi::{c_char, c_int},
    time::Duration,
};

use super::{
    arguments::{bytes, check_buffer, place, saturated, text, write_bytes, write_text},
    constants::SEPTA_PEER_SIZE,
    entry::{enter, enter_with_data, number, septa_host, status},
};
use crate::{ErrorKind, Host, Result};

/// A result of [`septa_receive`].
#[allow(missing_docs, reason = "the header documents the fields")]
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub struct septa_message {
    pub request: u64,
    pub len: usize,
    pub peer: [c_char; SEPTA_PEER_SIZE],
}

impl septa_message {
    /// Stores the length of the data, and fails if a buffer of `capacity` bytes is too short for it.
    fn set_len(&mut self, len: usize, capacity: usize) -> Result<()> {
        self.len = len;
        if len > capacity {
            Err(ErrorKind::Limit.because(format_args!("the buffer needs {len} bytes")))
        } else {
            Ok(())
        }
    }
}

/// Stores the handle that `open` returns. The arguments must satisfy the [contract](super#safety).
pub(super) unsafe fn store_handle(
    host: *mut septa_host,
    handle: *mut u64,
    open: impl FnOnce(&mut Host) -> Result<u64>,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `handle` is writable.
    status(unsafe {
        enter(host, |host| {
            let handle = place(handle)?;
            handle.write(open(host)?);
            Ok(())
        })
    })
}

/// See [`Host::channel`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_channel(
    host: *mut septa_host,
    now: u64,
    name: *const c_char,
    channel: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `name` is terminated and `channel` is writable.
    unsafe { store_handle(host, channel, |host| host.channel(now, text(name)?)) }
}

/// See [`Host::send`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_send(
    host: *mut septa_host,
    now: u64,
    channel: u64,
    peer: *const c_char,
    data: *const u8,
    len: usize,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `peer` is terminated and `data` has `len` bytes.
    status(unsafe { enter_with_data(host, |host| host.send(now, channel, text(peer)?, bytes(data, len)?)) })
}

/// See [`Host::flush`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_flush(
    host: *mut septa_host,
    channel: u64,
    peer: *const c_char,
    flush: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `peer` is terminated and `flush` is writable.
    status(unsafe {
        enter(host, |host| {
            let flush = place(flush)?;
            flush.write(host.flush(channel, text(peer)?)?);
            Ok(())
        })
    })
}

/// See [`Host::take_returned`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_take_returned(
    host: *mut septa_host,
    channel: u64,
    buffer: *mut u8,
    len: usize,
    message: *mut septa_message,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `buffer` has `len` bytes and `message` is writable.
    number(unsafe {
        enter(host, |host| {
            check_buffer(buffer, len)?;
            let message = place(message)?.write(septa_message { request: 0, len: 0, peer: [0; SEPTA_PEER_SIZE] });
            message.set_len(host.next_returned(channel)?.as_ref().map_or(0, |next| next.body.len()), len)?;
            let next = host.take_returned(channel)?;
            write_text(message.peer.as_mut_ptr(), SEPTA_PEER_SIZE, &next.peer.to_string())?;
            write_bytes(buffer, len, &next.body)?;
            Ok(c_int::from(next.is_in_doubt))
        })
    })
}

/// See [`Host::set_at_least_once`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_set_at_least_once(host: *mut septa_host, channel: u64, enabled: c_int) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.set_at_least_once(channel, enabled != 0)) })
}

/// See [`Host::subscribe`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_subscribe(
    host: *mut septa_host,
    now: u64,
    name: *const c_char,
    topic: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `name` is terminated and `topic` is writable.
    unsafe { store_handle(host, topic, |host| host.subscribe(now, text(name)?)) }
}

/// See [`Host::publish`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_publish(
    host: *mut septa_host,
    now: u64,
    topic: u64,
    data: *const u8,
    len: usize,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `data` has `len` bytes.
    number(unsafe { enter_with_data(host, |host| host.publish(now, topic, bytes(data, len)?).map(saturated)) })
}

/// See [`Host::subscribers`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_subscribers(host: *mut septa_host, topic: u64, at_least: usize) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    number(unsafe { enter(host, |host| Ok(saturated(host.subscribers(topic, at_least)?.len()))) })
}

/// See [`Host::requests`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_requests(
    host: *mut septa_host,
    now: u64,
    name: *const c_char,
    requests: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `name` is terminated and `requests` is writable.
    unsafe { store_handle(host, requests, |host| host.requests(now, text(name)?)) }
}

/// See [`Host::set_max_handlers`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_set_max_handlers(host: *mut septa_host, requests: u64, max: usize) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.set_max_handlers(requests, max)) })
}

/// See [`Host::set_serving`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_set_serving(host: *mut septa_host, requests: u64, serving: c_int) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.set_serving(requests, serving != 0)) })
}

/// See [`Host::request`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_request(
    host: *mut septa_host,
    now: u64,
    requests: u64,
    peer: *const c_char,
    data: *const u8,
    len: usize,
    ms: u64,
    request: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `peer` is terminated, `data` has `len` bytes and `request`
    // is writable.
    status(unsafe {
        enter(host, |host| {
            let request = place(request)?;
            request.write(host.request(now, requests, text(peer)?, bytes(data, len)?, Duration::from_millis(ms))?);
            Ok(())
        })
    })
}

/// See [`Host::respond`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_respond(host: *mut septa_host, request: u64, data: *const u8, len: usize) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `data` has `len` bytes.
    status(unsafe { enter_with_data(host, |host| host.respond(request, bytes(data, len)?)) })
}

/// See [`Host::refuse`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_refuse(host: *mut septa_host, request: u64, reason: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `reason` is terminated.
    status(unsafe { enter(host, |host| host.refuse(request, text(reason)?)) })
}

/// See [`Host::receive`].
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_receive(
    host: *mut septa_host,
    handle: u64,
    buffer: *mut u8,
    len: usize,
    message: *mut septa_message,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `buffer` has `len` bytes and `message` is writable.
    status(unsafe {
        enter(host, |host| {
            check_buffer(buffer, len)?;
            let message = place(message)?.write(septa_message { request: 0, len: 0, peer: [0; SEPTA_PEER_SIZE] });
            message.set_len(host.next_len(handle)?, len)?;
            let next = host.receive(handle)?;
            message.request = next.request;
            write_text(message.peer.as_mut_ptr(), SEPTA_PEER_SIZE, &next.peer.to_string())?;
            write_bytes(buffer, len, &next.data)
        })
    })
}
