//! `getifaddrs`, and the names of interfaces.

use std::{
    ffi::{CStr, c_char},
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use libc::{IF_NAMESIZE, ifaddrs};

use super::{
    address::encode,
    calls::{Address, Interface, SocketCalls},
};
use crate::abi::{Answer, Errno, slice_at};

/// Room for a `sockaddr_in6`, which keeps the next field aligned.
type Room = [u8; 32];

/// An item of the list, with everything that it points to.
#[repr(C)]
struct Entry {
    header: ifaddrs,
    address: Room,
    netmask: Room,
    broadcast: Room,
    name: [u8; IF_NAMESIZE],
}

/// Builds the list in one allocation, because glibc's `freeifaddrs` is `free`.
///
/// # Safety
/// `out` must point to room for a pointer.
pub(crate) unsafe fn list(sockets: &dyn SocketCalls, out: *mut *mut ifaddrs) -> Answer {
    let interfaces = sockets.interfaces()?;
    // SAFETY: the allocation has an entry for each interface, and zeros are a valid one.
    let entries =
        unsafe { slice_at::<Entry>(libc::calloc(interfaces.len(), size_of::<Entry>()).cast(), interfaces.len()) }?;

    let mut next = std::ptr::null_mut();
    for (entry, interface) in entries.iter_mut().zip(&interfaces).rev() {
        entry.fill(interface);
        entry.header.ifa_next = next;
        next = &raw mut entry.header;
    }
    // SAFETY: see above.
    unsafe { out.write(next) };
    Ok(0)
}

impl Entry {
    fn fill(&mut self, interface: &Interface) {
        self.name = c_name(interface);
        self.header.ifa_name = self.name.as_mut_ptr().cast();
        self.header.ifa_flags = interface.flags;
        self.header.ifa_addr = store(&mut self.address, interface.ip);

        let mask = !u128::MAX.unbounded_shr(interface.prefix_len.into());
        match interface.ip {
            IpAddr::V4(ip) => {
                let mask = Ipv4Addr::from((mask >> 96) as u32);
                self.header.ifa_netmask = store(&mut self.netmask, mask.into());
                self.header.ifa_ifu = store(&mut self.broadcast, (ip | !mask).into());
            }
            IpAddr::V6(_) => self.header.ifa_netmask = store(&mut self.netmask, Ipv6Addr::from(mask).into()),
        }
    }
}

fn store(room: &mut Room, ip: IpAddr) -> *mut libc::sockaddr {
    let bytes = encode(&Address::Ip((ip, 0).into()));
    room[..bytes.len()].copy_from_slice(&bytes);
    room.as_mut_ptr().cast()
}

fn c_name(interface: &Interface) -> [u8; IF_NAMESIZE] {
    let mut name = [0; IF_NAMESIZE];
    let len = interface.name.len().min(IF_NAMESIZE - 1);
    name[..len].copy_from_slice(&interface.name.as_bytes()[..len]);
    name
}

pub(crate) fn index_of(sockets: &dyn SocketCalls, name: &CStr) -> Answer<u32> {
    let interface = sockets.interfaces()?.into_iter().find(|interface| interface.name.as_bytes() == name.to_bytes());
    Ok(interface.ok_or(Errno(libc::ENODEV))?.index)
}

/// # Safety
/// `out` must point to room for `IF_NAMESIZE` bytes.
pub(crate) unsafe fn name_of(sockets: &dyn SocketCalls, index: u32, out: *mut c_char) -> Answer<*mut c_char> {
    let interface = sockets.interfaces()?.into_iter().find(|interface| interface.index == index);
    let name = c_name(&interface.ok_or(Errno(libc::ENXIO))?);
    // SAFETY: see above.
    unsafe { slice_at(out.cast(), IF_NAMESIZE) }?.copy_from_slice(&name);
    Ok(out)
}
