//! Reports about sockets and lookups.

use std::{
    ffi::{c_char, c_int, c_void},
    io,
};

use super::{
    arguments::{bytes, bytes_mut, place, text, user_bits, write_text},
    entry::{enter, number, septa_host, status},
};
use crate::{ErrorKind, Result, parse_ip};

/// See [`Host::accepted`](crate::Host::accepted).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_accepted(
    host: *mut septa_host,
    now: u64,
    ip: *const c_char,
    port: u16,
    socket: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `ip` is terminated and `socket` is writable.
    status(unsafe {
        enter(host, |host| {
            let socket = place(socket)?;
            socket.write(host.accepted(now, (parse_ip(text(ip)?)?, port).into())?);
            Ok(())
        })
    })
}

/// See [`Host::accepted_at`](crate::Host::accepted_at).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_accepted_at(
    host: *mut septa_host,
    now: u64,
    ip: *const c_char,
    port: u16,
    local_ip: *const c_char,
    local_port: u16,
    socket: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, the texts are terminated and `socket` is writable.
    status(unsafe {
        enter(host, |host| {
            let (socket, local) = (place(socket)?, (parse_ip(text(local_ip)?)?, local_port).into());
            socket.write(host.accepted_at(now, (parse_ip(text(ip)?)?, port).into(), local)?);
            Ok(())
        })
    })
}

/// See [`Host::local_ports`](crate::Host::local_ports).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_local_port(host: *mut septa_host, socket: u64, index: usize) -> c_int {
    let ended = || ErrorKind::Unknown.because("the socket has no further port");
    // SAFETY: by the contract, unless null, `host` is live.
    number(unsafe { enter(host, |host| Ok(c_int::from(*host.local_ports(socket)?.get(index).ok_or_else(ended)?))) })
}

/// See [`Host::unsent_limit`](crate::Host::unsent_limit).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_unsent_limit(host: *mut septa_host, socket: u64) -> c_int {
    let to_int = |limit: u32| c_int::try_from(limit).unwrap_or(c_int::MAX);
    // SAFETY: by the contract, unless null, `host` is live.
    number(unsafe { enter(host, |host| Ok(host.unsent_limit(socket)?.map_or(0, to_int))) })
}

/// See [`Host::connected_from`](crate::Host::connected_from).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_connected_from(
    host: *mut septa_host,
    now: u64,
    socket: u64,
    local_ip: *const c_char,
    local_port: u16,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `local_ip` is terminated.
    status(unsafe {
        enter(host, |host| host.connected_from(now, socket, (parse_ip(text(local_ip)?)?, local_port).into()))
    })
}

/// See [`Host::connected`](crate::Host::connected).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_connected(host: *mut septa_host, now: u64, socket: u64) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.connected(now, socket)) })
}

/// See [`Host::failed`](crate::Host::failed).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_failed(host: *mut septa_host, now: u64, socket: u64, error: c_int) -> c_int {
    let error = match error {
        0 => io::Error::other("the socket failed"),
        // io_uring and libuv report errno negated.
        errno => io::Error::from_raw_os_error(errno.saturating_abs()),
    };
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.failed(now, socket, &error)) })
}

/// See [`Host::interfaces`](crate::Host::interfaces).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_interfaces(host: *mut septa_host, now: u64, ips: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `ips` is terminated.
    status(unsafe {
        enter(host, |host| {
            let ips = text(ips)?.split_whitespace().map(parse_ip).collect::<Result<Vec<_>>>()?;
            host.interfaces(now, &ips)
        })
    })
}

/// See [`Host::wake`](crate::Host::wake).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_wake(host: *mut septa_host, now: u64) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.wake(now)) })
}

/// See [`Host::resolved`](crate::Host::resolved).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_resolved(host: *mut septa_host, now: u64, lookup: u64, ips: *const c_char) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `ips` is terminated.
    status(unsafe {
        enter(host, |host| {
            let ips = text(ips)?.split_whitespace().map(parse_ip).collect::<Result<Vec<_>>>()?;
            host.resolved(now, lookup, &ips)
        })
    })
}

/// See [`Host::recv`](crate::Host::recv).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_recv(host: *mut septa_host, now: u64, socket: u64, data: *mut u8, len: usize) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `data` has `len` bytes.
    status(unsafe { enter(host, |host| host.recv(now, socket, bytes_mut(data, len)?)) })
}

/// See [`Host::sent`](crate::Host::sent).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_sent(
    host: *mut septa_host,
    now: u64,
    socket: u64,
    rest: *const u8,
    len: usize,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `rest` has `len` bytes.
    status(unsafe { enter(host, |host| host.sent(now, socket, bytes(rest, len)?)) })
}

/// See [`Host::writable`](crate::Host::writable).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_writable(host: *mut septa_host, now: u64, socket: u64) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.writable(now, socket)) })
}

/// See [`Host::set_socket_user`](crate::Host::set_socket_user).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_set_socket_user(host: *mut septa_host, socket: u64, user: *mut c_void) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.set_socket_user(socket, user_bits(user))) })
}

/// See [`Host::udp_socket`](crate::Host::udp_socket).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_udp_socket(
    host: *mut septa_host,
    ip: *const c_char,
    port: u16,
    listens: c_int,
    socket: *mut u64,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `ip` is terminated and `socket` is writable.
    status(unsafe {
        enter(host, |host| {
            let socket = place(socket)?;
            socket.write(host.udp_socket((parse_ip(text(ip)?)?, port).into(), listens != 0)?);
            Ok(())
        })
    })
}

/// See [`Host::udp_recv`](crate::Host::udp_recv).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_udp_recv(
    host: *mut septa_host,
    now: u64,
    socket: u64,
    ip: *const c_char,
    port: u16,
    data: *const u8,
    len: usize,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, `ip` is terminated and `data` has `len` bytes.
    status(unsafe {
        enter(host, |host| host.udp_recv(now, socket, (parse_ip(text(ip)?)?, port).into(), bytes(data, len)?))
    })
}

/// See [`Host::udp_recv_at`](crate::Host::udp_recv_at).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_udp_recv_at(
    host: *mut septa_host,
    now: u64,
    socket: u64,
    ip: *const c_char,
    port: u16,
    local_ip: *const c_char,
    data: *const u8,
    len: usize,
) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live, both IPs are terminated and `data` has `len` bytes.
    status(unsafe {
        enter(host, |host| {
            let from = (parse_ip(text(ip)?)?, port).into();
            host.udp_recv_at(now, socket, from, Some(parse_ip(text(local_ip)?)?), bytes(data, len)?)
        })
    })
}

/// See [`Host::udp_source`](crate::Host::udp_source).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_udp_source(host: *mut septa_host, out: *mut c_char, len: usize) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live and `out` has `len` bytes.
    number(unsafe {
        enter(host, |host| write_text(out, len, &host.udp_source()?.map(|ip| ip.to_string()).unwrap_or_default()))
    })
}

/// See [`Host::udp_may_fragment`](crate::Host::udp_may_fragment).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn septa_udp_may_fragment(host: *mut septa_host, may_fragment: c_int) -> c_int {
    // SAFETY: by the contract, unless null, `host` is live.
    status(unsafe { enter(host, |host| host.udp_may_fragment(may_fragment != 0)) })
}
