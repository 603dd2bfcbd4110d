//! UDP sockets with the same options on every runtime.

use std::{
    io,
    net::{self, IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6},
    task::{Context, Poll, ready},
};

use socket2::{Domain, Protocol, SockRef, Socket, Type};

use super::offload::UdpIo;
use crate::runtime::{InterfaceAddr, RecvMeta, Transmit, UdpBind, UdpSocket};

/// The hop limit of multicast. Some receivers of mDNS drop packets with a lower one (RFC 6762, section 11).
const HOPS: u32 = 255;

/// Binds a non-blocking UDP socket, which an adapter passes to its runtime.
///
/// # Errors
/// The address or the interface does not belong to this machine, the port is in use, or the group is unsuitable.
pub fn bind_udp(bind: &UdpBind) -> io::Result<net::UdpSocket> {
    let socket = Socket::new(Domain::for_address(bind.addr), Type::DGRAM, Some(Protocol::UDP))?;
    if bind.addr.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.set_nonblocking(true)?;
    match &bind.interface {
        Some(interface) => join(&socket, bind.addr, interface)?,
        None => socket.bind(&bind.addr.into())?,
    }
    Ok(socket.into())
}

fn join(socket: &Socket, group: SocketAddr, interface: &InterfaceAddr) -> io::Result<()> {
    socket.set_reuse_address(true)?;
    // The BSDs need this to share the port. Linux does not, and with it would hand the packets of one interface to the
    // sockets of others, by a hash of the sender.
    #[cfg(any(target_vendor = "apple", target_os = "freebsd", target_os = "netbsd", target_os = "openbsd"))]
    socket.set_reuse_port(true)?;
    socket.bind(&member_addr(group, interface.index).into())?;
    match (group.ip(), interface.ip) {
        (IpAddr::V4(group), IpAddr::V4(local)) => {
            #[cfg(target_os = "linux")]
            {
                // Otherwise the socket receives from every interface on which any socket has joined.
                socket.set_multicast_all_v4(false)?;
                socket.join_multicast_v4_n(&group, &socket2::InterfaceIndexOrAddress::Index(interface.index))?;
            }
            #[cfg(not(target_os = "linux"))]
            socket.join_multicast_v4(&group, &local)?;
            socket.set_multicast_if_v4(&local)?;
            socket.set_multicast_ttl_v4(HOPS)
        }
        (IpAddr::V6(group), IpAddr::V6(_)) => {
            socket.join_multicast_v6(&group, interface.index)?;
            socket.set_multicast_if_v6(interface.index)?;
            socket.set_multicast_hops_v6(HOPS)
        }
        _ => Err(io::Error::new(io::ErrorKind::InvalidInput, "the group and the interface differ in their IP version")),
    }
}

/// The address that a member of `group` binds.
///
/// Binding the group keeps out unicast, which can come from anywhere or be meant for another program on the port. Its
/// scope keeps out IPv6 from other interfaces. Only Linux is relied on to send from such a socket.
fn member_addr(group: SocketAddr, index: u32) -> SocketAddr {
    match (group, cfg!(target_os = "linux")) {
        (SocketAddr::V4(_), true) => group,
        (SocketAddr::V6(group), true) => SocketAddrV6::new(*group.ip(), group.port(), 0, index).into(),
        (SocketAddr::V4(_), false) => (Ipv4Addr::UNSPECIFIED, group.port()).into(),
        (SocketAddr::V6(_), false) => (Ipv6Addr::UNSPECIFIED, group.port()).into(),
    }
}

type PollReady<S> = fn(&S, &mut Context<'_>) -> Poll<io::Result<()>>;

/// Wraps a socket whose reactor reports readiness. Each function is called only after an operation would have blocked.
pub fn udp_socket<S>(socket: S, poll_readable: PollReady<S>, poll_writable: PollReady<S>) -> Box<dyn UdpSocket>
where
    S: AsRef<net::UdpSocket> + Send + Sync + 'static,
{
    Box::new(Registered { socket, io: UdpIo::default(), poll_readable, poll_writable })
}

/// Works like [`udp_socket`], and [offloads](UdpBind::offloads) if `bind` asks for that.
///
/// # Errors
/// The system has refused an option.
pub fn udp_socket_for<S>(
    bind: &UdpBind,
    socket: S,
    poll_readable: PollReady<S>,
    poll_writable: PollReady<S>,
) -> io::Result<Box<dyn UdpSocket>>
where
    S: AsRef<net::UdpSocket> + Send + Sync + 'static,
{
    let io = UdpIo::new(&SockRef::from(socket.as_ref()), bind)?;
    Ok(Box::new(Registered { socket, io, poll_readable, poll_writable }))
}

struct Registered<S> {
    socket: S,
    io: UdpIo,
    poll_readable: PollReady<S>,
    poll_writable: PollReady<S>,
}

impl<S> Registered<S> {
    fn poll_io<T>(
        &self,
        cx: &mut Context<'_>,
        poll_ready: PollReady<S>,
        mut operation: impl FnMut() -> io::Result<T>,
    ) -> Poll<io::Result<T>> {
        loop {
            match operation() {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => ready!(poll_ready(&self.socket, cx))?,
                done => return Poll::Ready(done),
            }
        }
    }
}

impl<S: AsRef<net::UdpSocket> + Send + Sync> UdpSocket for Registered<S> {
    fn poll_send(&self, cx: &mut Context<'_>, transmit: &Transmit<'_>) -> Poll<io::Result<()>> {
        self.poll_io(cx, self.poll_writable, || self.try_send(transmit))
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        self.io.send(&SockRef::from(self.socket.as_ref()), transmit)
    }

    fn poll_recv(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<RecvMeta>> {
        let socket = self.socket.as_ref();
        self.poll_io(cx, self.poll_readable, || match self.io.if_offloading() {
            Some(io) => io.recv(&SockRef::from(socket), buffer),
            None => socket.recv_from(buffer).map(|(len, from)| RecvMeta::new(from, len)),
        })
    }

    fn may_fragment(&self) -> bool {
        self.io.may_fragment()
    }

    fn max_segments(&self) -> usize {
        self.io.max_segments()
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.as_ref().local_addr()
    }
}
