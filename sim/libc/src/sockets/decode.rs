//! Turns system calls into [`SocketCalls`].
//!
//! Each unsafe function here needs a valid call of the kind that it is named after.

use std::net::Shutdown;

use libc::socklen_t;

use super::{
    address,
    calls::{Address, Route, SocketCalls},
    messages,
};
use crate::abi::{Answer, Errno, Syscall, bytes_at, is_virtual, slice_at};

/// Answers the calls that create a socket or use a virtual one.
///
/// # Safety
/// The call must be valid.
pub(crate) unsafe fn decode(sockets: &dyn SocketCalls, call: &Syscall) -> Option<Answer> {
    if call.number == libc::SYS_socket {
        return Some(sockets.socket(call.int(0), call.int(1), call.int(2)).map(|fd| fd as usize));
    }
    if call.number == libc::SYS_socketpair {
        let pair = sockets.socket_pair(call.int(0), call.int(1));
        // SAFETY: the last argument is room for two descriptors.
        return Some(pair.and_then(|pair| unsafe { call.write(3, pair) }).map(|()| 0));
    }
    let fd = call.int(0);
    if !is_virtual(fd) {
        return None;
    }

    // SAFETY: each arm takes the arguments of the call that it matches.
    Some(unsafe {
        match call.number {
            libc::SYS_sendto => send_to(sockets, call),
            libc::SYS_recvfrom => receive_from(sockets, call),
            libc::SYS_sendmsg => messages::send(sockets, fd, call.pointer(1), call.int(2)),
            libc::SYS_recvmsg => messages::receive(sockets, fd, call.pointer(1), call.int(2)),
            libc::SYS_sendmmsg => messages::send_many(sockets, call),
            libc::SYS_recvmmsg => messages::receive_many(sockets, call),
            libc::SYS_bind => address_at(call, 1).and_then(|address| sockets.bind(fd, &address)).map(|()| 0),
            libc::SYS_connect => address_at(call, 1).and_then(|address| sockets.connect(fd, &address)).map(|()| 0),
            libc::SYS_listen => sockets.listen(fd).map(|()| 0),
            libc::SYS_accept | libc::SYS_accept4 => accept(sockets, call),
            libc::SYS_shutdown => shutdown(sockets, call),
            libc::SYS_getsockname => sockets.local_address(fd).and_then(|address| return_address(call, &address)),
            libc::SYS_getpeername => sockets.peer_address(fd).and_then(|address| return_address(call, &address)),
            libc::SYS_getsockopt => get_option(sockets, call),
            libc::SYS_setsockopt => set_option(sockets, call),
            _ => return None,
        }
    })
}

/// # Safety
/// The arguments from `index` on must be an address and its length.
unsafe fn address_at(call: &Syscall, index: usize) -> Answer<Address> {
    // SAFETY: see above.
    unsafe { address::read(call.pointer(index), call.int(index + 1).cast_unsigned()) }
}

/// # Safety
/// The arguments after the descriptor must be those of `getsockname`.
unsafe fn return_address(call: &Syscall, address: &Address) -> Answer {
    // SAFETY: see above.
    unsafe { address::write(Some(address), call.pointer(1), call.pointer(2)) }.map(|()| 0)
}

unsafe fn send_to(sockets: &dyn SocketCalls, call: &Syscall) -> Answer {
    // SAFETY: `sendto` takes bytes, and an address that can be null.
    unsafe {
        let to = if call.size(4) == 0 { None } else { Some(address_at(call, 4)?) };
        sockets.send(call.int(0), call.bytes(1, 2)?, &Route { to, source: None }, call.int(3))
    }
}

unsafe fn receive_from(sockets: &dyn SocketCalls, call: &Syscall) -> Answer {
    // SAFETY: `recvfrom` takes a buffer, and room for an address that can be null.
    unsafe {
        let incoming = sockets.receive(call.int(0), call.buffer(1, 2)?, call.int(3))?;
        address::write(incoming.from.as_ref(), call.pointer(4), call.pointer(5))?;
        Ok(messages::reported_len(&incoming, call.int(3)))
    }
}

unsafe fn accept(sockets: &dyn SocketCalls, call: &Syscall) -> Answer {
    let flags = if call.number == libc::SYS_accept4 { call.int(3) } else { 0 };
    let (fd, peer) = sockets.accept(call.int(0), flags)?;
    // SAFETY: `accept` returns its address as `getsockname` does.
    unsafe { return_address(call, &peer) }?;
    Ok(fd as usize)
}

fn shutdown(sockets: &dyn SocketCalls, call: &Syscall) -> Answer {
    let how = match call.int(1) {
        libc::SHUT_RD => Shutdown::Read,
        libc::SHUT_WR => Shutdown::Write,
        libc::SHUT_RDWR => Shutdown::Both,
        _ => return Err(Errno(libc::EINVAL)),
    };
    sockets.shutdown(call.int(0), how).map(|()| 0)
}

unsafe fn get_option(sockets: &dyn SocketCalls, call: &Syscall) -> Answer {
    let value = sockets.option(call.int(0), call.int(1), call.int(2))?;
    // SAFETY: the last argument points to the size of the room for the value.
    unsafe {
        let len = value.len().min(call.read::<socklen_t>(4)? as usize);
        slice_at(call.pointer(3), len)?.copy_from_slice(&value[..len]);
        call.write(4, len as socklen_t)?;
    }
    Ok(0)
}

unsafe fn set_option(sockets: &dyn SocketCalls, call: &Syscall) -> Answer {
    let len = usize::try_from(call.int(4)).map_err(|_| Errno(libc::EINVAL))?;
    // SAFETY: the last argument is the length of the value.
    let value = unsafe { bytes_at(call.pointer(3), len) }?;
    sockets.set_option(call.int(0), call.int(1), call.int(2), value).map(|()| 0)
}
