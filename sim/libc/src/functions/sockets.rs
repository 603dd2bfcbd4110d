//! Sockets, name lookups and lists of interfaces.

use std::{
    ffi::{CStr, c_char, c_int, c_uint},
    ptr,
};

use libc::{addrinfo, ifaddrs, socklen_t};

use super::macros::Opaque;
use crate::{
    abi::{Answer, Errno, c_result, fail},
    kernel::Escape,
    sockets::{interfaces, lookup},
};

system_calls! {
    fn bind(fd: c_int, address: Opaque, len: socklen_t) -> c_int = SYS_bind(fd, address, len);
    fn listen(fd: c_int, backlog: c_int) -> c_int = SYS_listen(fd, backlog);
    fn accept(fd: c_int, address: Opaque, len: Opaque) -> c_int = SYS_accept(fd, address, len);
    fn accept4(fd: c_int, address: Opaque, len: Opaque, flags: c_int) -> c_int = SYS_accept4(fd, address, len, flags);
    fn connect(fd: c_int, address: Opaque, len: socklen_t) -> c_int = SYS_connect(fd, address, len);
    fn shutdown(fd: c_int, how: c_int) -> c_int = SYS_shutdown(fd, how);
    fn getsockname(fd: c_int, address: Opaque, len: Opaque) -> c_int = SYS_getsockname(fd, address, len);
    fn getpeername(fd: c_int, address: Opaque, len: Opaque) -> c_int = SYS_getpeername(fd, address, len);
    fn getsockopt(fd: c_int, level: c_int, name: c_int, value: Opaque, len: Opaque) -> c_int
        = SYS_getsockopt(fd, level, name, value, len);
    fn setsockopt(fd: c_int, level: c_int, name: c_int, value: Opaque, len: socklen_t) -> c_int
        = SYS_setsockopt(fd, level, name, value, len);

    fn send(fd: c_int, bytes: Opaque, len: usize, flags: c_int) -> isize = SYS_sendto(fd, bytes, len, flags);
    fn sendto(fd: c_int, bytes: Opaque, len: usize, flags: c_int, to: Opaque, to_len: socklen_t) -> isize
        = SYS_sendto(fd, bytes, len, flags, to, to_len);
    fn sendmsg(fd: c_int, header: Opaque, flags: c_int) -> isize = SYS_sendmsg(fd, header, flags);
    fn sendmmsg(fd: c_int, headers: Opaque, count: c_uint, flags: c_int) -> c_int
        = SYS_sendmmsg(fd, headers, count, flags);

    fn recv(fd: c_int, out: Opaque, len: usize, flags: c_int) -> isize = SYS_recvfrom(fd, out, len, flags);
    fn recvfrom(fd: c_int, out: Opaque, len: usize, flags: c_int, from: Opaque, from_len: Opaque) -> isize
        = SYS_recvfrom(fd, out, len, flags, from, from_len);
    fn recvmsg(fd: c_int, header: Opaque, flags: c_int) -> isize = SYS_recvmsg(fd, header, flags);
    fn recvmmsg(fd: c_int, headers: Opaque, count: c_uint, flags: c_int, timeout: Opaque) -> c_int
        = SYS_recvmmsg(fd, headers, count, flags, timeout);
}

replace! {
    fn socket(kernel, domain: c_int, kind: c_int, protocol: c_int) -> c_int {
        match kernel.sockets() {
            Some(sockets) => Some(or_errno(sockets.socket(domain, kind, protocol), -1)),
            None if kernel.allows(Escape::Socket) => None,
            None => Some(fail(libc::EPERM)),
        }
    }

    fn getaddrinfo(
        kernel,
        name: *const c_char,
        service: *const c_char,
        hints: *const addrinfo,
        out: *mut *mut addrinfo,
    ) -> c_int {
        match kernel.sockets() {
            // SAFETY: the caller upholds the contract, and a body runs with the real kernel.
            Some(sockets) => Some(unsafe { lookup::look_up(sockets, name, service, hints, out) }),
            None if kernel.allows(Escape::Lookup) => None,
            None => Some(libc::EAI_FAIL),
        }
    }

    fn getifaddrs(kernel, out: *mut *mut ifaddrs) -> c_int {
        // SAFETY: the caller passes room for a pointer.
        Some(c_result(unsafe { interfaces::list(kernel.sockets()?, out) }) as c_int)
    }

    fn if_nametoindex(kernel, name: *const c_char) -> c_uint {
        // SAFETY: the caller passes a C string.
        Some(or_errno(interfaces::index_of(kernel.sockets()?, unsafe { CStr::from_ptr(name) }), 0))
    }

    fn if_indextoname(kernel, index: c_uint, out: *mut c_char) -> *mut c_char {
        // SAFETY: the caller passes room for a name.
        Some(or_errno(unsafe { interfaces::name_of(kernel.sockets()?, index, out) }, ptr::null_mut()))
    }
}

/// Returns a result, or sets `errno` and returns the value by which the function reports a failure.
fn or_errno<T>(answer: Answer<T>, failure: T) -> T {
    answer.unwrap_or_else(|Errno(errno)| {
        fail(errno);
        failure
    })
}
