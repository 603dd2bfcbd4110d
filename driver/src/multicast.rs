//! The multicast sockets of mDNS, one for each network.

use std::{
    collections::BTreeMap,
    io,
    net::IpAddr,
    task::{Context, Poll},
};

use septa_mesh::mdns::{Interface, MAX_PACKET_LEN};

use crate::runtime::{BoxFuture, InterfaceAddr, Runtime, Transmit, UdpBind, UdpSocket};

/// Packets that one socket delivers in a turn. Stops a flood from starving other sockets and tasks.
const BATCH: usize = 16;

#[derive(Default)]
pub(crate) struct Multicast {
    addrs: Vec<InterfaceAddr>,
    open: BTreeMap<Interface, Box<dyn UdpSocket>>,
}

impl Multicast {
    /// Records a listing of the interfaces, and returns it as the answer to a scan.
    pub(crate) fn set_interfaces(&mut self, listed: io::Result<Vec<InterfaceAddr>>) -> Result<Vec<Interface>, String> {
        self.addrs = listed.map_err(|error| error.to_string())?;
        self.addrs.retain(|addr| !addr.is_point_to_point);
        Ok(self.addrs.iter().map(interface_of).collect())
    }

    /// Closes the sockets that are no longer needed.
    pub(crate) fn retain(&mut self, needed: &[Interface]) {
        self.open.retain(|open, _| needed.contains(open));
    }

    /// Returns the socket of an interface for [`send`](Self::send), and opens it if necessary.
    pub(crate) fn take_or_open(
        &mut self,
        runtime: &dyn Runtime,
        interface: Interface,
    ) -> BoxFuture<'static, io::Result<Box<dyn UdpSocket>>> {
        if let Some(socket) = self.open.remove(&interface) {
            return Box::pin(async { Ok(socket) });
        }
        match self.addrs.iter().find(|addr| interface_of(addr) == interface) {
            Some(addr) => runtime.bind_udp(UdpBind::multicast(interface.group(), addr.clone())),
            None => Box::pin(async { Err(io::ErrorKind::AddrNotAvailable.into()) }),
        }
    }

    /// Sends a packet, and keeps the socket. An error closes it.
    pub(crate) fn send(&mut self, interface: Interface, socket: Box<dyn UdpSocket>, packet: &[u8]) -> io::Result<()> {
        match socket.try_send(&Transmit::new(interface.group(), packet)) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            // A full buffer loses the packet, as the network might.
            _ => {
                self.open.insert(interface, socket);
                Ok(())
            }
        }
    }

    /// Passes each received packet with its sender to `handle`. An error closes its socket.
    pub(crate) fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        mut handle: impl FnMut(Interface, io::Result<(IpAddr, &[u8])>),
    ) {
        if self.open.is_empty() {
            return;
        }

        // One more byte shows the machine that a packet is too long.
        let mut buffer = [0; MAX_PACKET_LEN + 1];
        self.open.retain(|&interface, socket| {
            for _ in 0..BATCH {
                match socket.poll_recv(cx, &mut buffer) {
                    Poll::Pending => return true,
                    Poll::Ready(Ok(meta)) => handle(interface, Ok((meta.from.ip(), &buffer[..meta.len]))),
                    Poll::Ready(Err(error)) => {
                        handle(interface, Err(error));
                        return false;
                    }
                }
            }
            cx.waker().wake_by_ref();
            true
        });
    }
}

fn interface_of(addr: &InterfaceAddr) -> Interface {
    Interface { index: addr.index, ip: addr.ip, prefix_len: addr.prefix_len }
}
