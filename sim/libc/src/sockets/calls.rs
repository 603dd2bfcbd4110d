//! The safe form of the calls on sockets.

use std::{
    ffi::c_int,
    net::{IpAddr, Shutdown, SocketAddr},
    os::fd::RawFd,
};

use crate::abi::{Answer, Errno};

/// The address of a socket.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Address {
    /// `AF_UNSPEC`, which disconnects a datagram socket.
    Unspecified,
    /// `AF_INET` or `AF_INET6`.
    Ip(SocketAddr),
    /// A path, or an abstract name after a zero byte. It is empty for an unnamed socket.
    Unix(Vec<u8>),
    /// The multicast groups of a netlink socket.
    Netlink(u32),
}

/// The addresses that a send names.
#[derive(Default, Debug)]
pub struct Route {
    /// The destination.
    pub to: Option<Address>,
    /// The source, from `IP_PKTINFO` or `IPV6_PKTINFO`.
    pub source: Option<IpAddr>,
}

/// The result of a receive.
#[derive(Default, Debug)]
pub struct Incoming {
    /// The number of bytes in the buffer.
    pub len: usize,
    /// The number of bytes of a datagram that did not fit.
    pub truncated: usize,
    /// The sender of a datagram.
    pub from: Option<Address>,
    /// The destination and the index of its interface, if the socket has asked for them.
    pub to: Option<(IpAddr, u32)>,
}

/// One address of a network interface.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Interface {
    /// The name of the interface.
    pub name: String,
    /// The index of the interface.
    pub index: u32,
    /// The `IFF_` flags of the interface.
    pub flags: u32,
    /// The address.
    pub ip: IpAddr,
    /// The length of the subnet's prefix, in bits.
    pub prefix_len: u8,
}

/// Answers the calls on sockets.
pub trait SocketCalls {
    /// Works like socket(2).
    fn socket(&self, domain: c_int, kind: c_int, protocol: c_int) -> Answer<RawFd>;
    /// Works like socketpair(2).
    fn socket_pair(&self, domain: c_int, kind: c_int) -> Answer<[RawFd; 2]>;
    /// Works like bind(2).
    fn bind(&self, fd: RawFd, address: &Address) -> Answer<()>;
    /// Works like listen(2).
    fn listen(&self, fd: RawFd) -> Answer<()>;
    /// Works like accept4(2).
    fn accept(&self, fd: RawFd, flags: c_int) -> Answer<(RawFd, Address)>;
    /// Works like connect(2).
    fn connect(&self, fd: RawFd, address: &Address) -> Answer<()>;
    /// Works like shutdown(2).
    fn shutdown(&self, fd: RawFd, how: Shutdown) -> Answer<()>;
    /// Works like getsockname(2).
    fn local_address(&self, fd: RawFd) -> Answer<Address>;
    /// Works like getpeername(2).
    fn peer_address(&self, fd: RawFd) -> Answer<Address>;
    /// Works like getsockopt(2).
    fn option(&self, fd: RawFd, level: c_int, name: c_int) -> Answer<Vec<u8>>;
    /// Works like setsockopt(2).
    fn set_option(&self, fd: RawFd, level: c_int, name: c_int, value: &[u8]) -> Answer<()>;
    /// Works like sendmsg(2).
    fn send(&self, fd: RawFd, bytes: &[u8], route: &Route, flags: c_int) -> Answer;
    /// Works like recvmsg(2).
    fn receive(&self, fd: RawFd, buffer: &mut [u8], flags: c_int) -> Answer<Incoming>;
    /// Returns the addresses of a name, or none if it is unknown.
    fn resolve(&self, name: &str) -> Vec<IpAddr>;
    /// Lists the addresses of the current host.
    fn interfaces(&self) -> Answer<Vec<Interface>>;
    /// Fails the run, because the current host has done something that is not simulated.
    fn refuse(&self, deed: &str) -> Errno;
}
