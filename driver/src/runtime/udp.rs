//! UDP sockets, and the network interfaces that multicast needs.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    task::{Context, Poll},
};

use septa_core::host::Datagrams;

/// A bound UDP socket. Dropping it closes it.
///
/// Tasks can share it. Each direction wakes only its last caller, so one task receives, one waits to send, and the
/// others use [`try_send`](Self::try_send). It stays usable after an error.
pub trait UdpSocket: Send + Sync {
    /// Sends one datagram, or waits for room in the send buffer. Success does not mean that it arrives.
    fn poll_send(&self, cx: &mut Context<'_>, transmit: &Transmit<'_>) -> Poll<io::Result<()>>;

    /// Sends one datagram, or fails with [`WouldBlock`](io::ErrorKind::WouldBlock) if the send buffer is full.
    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()>;

    /// Receives one datagram, which can be empty. One that exceeds `buffer` is cut off, or is an error on Windows.
    fn poll_recv(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<RecvMeta>>;

    /// The address that it is bound to, with the actual port.
    fn local_addr(&self) -> io::Result<SocketAddr>;

    /// The most datagrams that one [`Transmit`] can hold. It can fall after a send has failed. The default is 1.
    fn max_segments(&self) -> usize {
        1
    }

    /// Whether the system may fragment its datagrams, which turns off QUIC's MTU discovery. The default is true.
    fn may_fragment(&self) -> bool {
        true
    }
}

impl dyn UdpSocket {
    /// Sends the datagrams at the front of `buffer`. What a full socket does not take is lost, as on the network.
    pub(crate) fn send_datagrams(&self, datagrams: &Datagrams, buffer: &[u8]) -> io::Result<()> {
        let Datagrams { remote: to, len, segment_len, local_ip: from, ecn, .. } = *datagrams;
        let batch_len = segment_len.saturating_mul(self.max_segments()).max(1);
        buffer[..len].chunks(batch_len).try_for_each(|data| {
            let segment_len = Some(segment_len).filter(|len| *len < data.len());
            match self.try_send(&Transmit { to, data, segment_len, from, ecn }) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
                sent => sent,
            }
        })
    }
}

/// A datagram to send.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Transmit<'a> {
    /// The receiver, or a multicast group.
    pub to: SocketAddr,
    /// The payload.
    pub data: &'a [u8],
    /// If set, the payload is cut into datagrams of this length; see [`UdpSocket::max_segments`].
    pub segment_len: Option<usize>,
    /// The IP to send from, on a socket that is bound to every address. A runtime can ignore it.
    pub from: Option<IpAddr>,
    /// The two ECN bits of the IP header. A runtime can ignore them.
    pub ecn: u8,
}

impl<'a> Transmit<'a> {
    /// Describes a datagram.
    pub fn new(to: SocketAddr, data: &'a [u8]) -> Self {
        Self { to, data, segment_len: None, from: None, ecn: 0 }
    }
}

/// The description of a received datagram.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct RecvMeta {
    /// The source address, which a sender can forge.
    pub from: SocketAddr,
    /// The number of bytes that were written to the buffer.
    pub len: usize,
    /// Less than `len` if the buffer holds several datagrams of this length; see [`UdpBind::offloads`].
    pub segment_len: usize,
    /// The IP at which it has arrived, if the runtime knows.
    pub to: Option<IpAddr>,
    /// The two ECN bits of the IP header. 0 if the runtime does not know them.
    pub ecn: u8,
}

impl RecvMeta {
    /// Describes a datagram.
    pub fn new(from: SocketAddr, len: usize) -> Self {
        Self { from, len, segment_len: len, to: None, ecn: 0 }
    }

    /// Describes it for QUIC, as it has arrived at the socket that is bound to `socket`.
    pub(crate) fn at(self, socket: SocketAddr) -> Datagrams {
        let mut datagrams = Datagrams::new(socket, self.from, self.len);
        datagrams.segment_len = self.segment_len;
        datagrams.local_ip = self.to;
        datagrams.ecn = self.ecn;
        datagrams
    }
}

/// The socket that [`Runtime::bind_udp`](super::Runtime::bind_udp) creates.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct UdpBind {
    /// The local address, or the multicast group, with the port.
    pub addr: SocketAddr,
    /// The interface on which to join the group. `None` for unicast.
    pub interface: Option<InterfaceAddr>,
    /// Whether the socket should use GSO, GRO and ECN, and forbid fragments. Its receiver has a buffer of 64 KiB.
    pub offloads: bool,
}

impl UdpBind {
    /// A socket that has its port to itself. Port 0 selects a free port. An IPv6 socket receives no IPv4.
    pub fn unicast(addr: SocketAddr) -> Self {
        Self { addr, interface: None, offloads: false }
    }

    /// A socket for QUIC.
    pub(crate) fn quic(addr: SocketAddr) -> Self {
        Self { offloads: true, ..Self::unicast(addr) }
    }

    /// A member of `group` on one interface, whose address must be of the group's family.
    ///
    /// It shares the port with other members, including those of other processes. Its datagrams to the group leave by
    /// that interface, and also reach the members on this machine, itself included. It may not receive unicast.
    pub fn multicast(group: SocketAddr, interface: InterfaceAddr) -> Self {
        Self { addr: group, interface: Some(interface), offloads: false }
    }
}

/// One address of a network interface.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct InterfaceAddr {
    /// The name of the interface, such as `eth0`.
    pub name: String,
    /// The system's number of the interface.
    pub index: u32,
    /// The address.
    pub ip: IpAddr,
    /// The number of leading bits that the addresses of its subnet share.
    pub prefix_len: u8,
    /// Whether the interface is a tunnel or another link with a single peer.
    pub is_point_to_point: bool,
}

impl InterfaceAddr {
    /// Describes an address of an interface that is not point-to-point.
    pub fn new(name: impl Into<String>, index: u32, ip: IpAddr, prefix_len: u8) -> Self {
        Self { name: name.into(), index, ip, prefix_len, is_point_to_point: false }
    }
}
