//! The multicast sockets of mDNS, one for each network.

use std::{
    collections::BTreeMap,
    io,
    sync::Arc,
    task::{Context, Poll},
};

use septa_core::Multiaddr;
use septa_mesh::{
    discovery::Discovery,
    mdns::{Interface, MAX_PACKET_LEN},
};

use crate::{
    machine::Running,
    node::Node,
    runtime::{InterfaceAddr, Runtime, Transmit, UdpBind, UdpSocket},
};

/// Packets that one socket delivers in a turn. Stops a flood from starving other sockets and tasks.
const BATCH: usize = 16;

pub(super) struct Sockets {
    runtime: Arc<dyn Runtime>,
    addrs: Vec<InterfaceAddr>,
    open: BTreeMap<Interface, Box<dyn UdpSocket>>,
}

impl Sockets {
    pub(super) fn new(runtime: Arc<dyn Runtime>) -> Self {
        Self { runtime, addrs: Vec::new(), open: BTreeMap::new() }
    }

    /// Passes the current interfaces to the machine, and closes the sockets that it no longer needs.
    pub(super) async fn scan(&mut self, node: &Node, machine: &Running<Discovery>) {
        let scanned = match self.runtime.interfaces().await {
            Ok(addrs) => {
                self.addrs = addrs;
                Ok(())
            }
            Err(error) => Err(error),
        };
        self.addrs.retain(|addr| !addr.is_point_to_point);

        let interfaces: Vec<Interface> = self.addrs.iter().map(interface_of).collect();
        let interfaces = scanned.map(|()| &*interfaces).map_err(|error| error.to_string());
        let listen_addrs = node.listen_addrs();
        let listeners: Vec<_> = listen_addrs.iter().filter_map(Multiaddr::socket_addr).collect();
        let needed: Vec<_> = machine.with(|machine, now| {
            machine.set_quic_listeners(&listen_addrs);
            machine.handle_interfaces(now, interfaces, &listeners);
            machine.interfaces().collect()
        });
        self.open.retain(|open, _| needed.contains(open));
    }

    /// Sends a packet, and opens the socket if necessary. An error closes it.
    pub(super) async fn send(&mut self, interface: Interface, packet: &[u8]) -> io::Result<()> {
        let socket = match self.open.remove(&interface) {
            Some(socket) => socket,
            None => {
                let addr = self.addrs.iter().find(|addr| interface_of(addr) == interface);
                let addr = addr.ok_or(io::ErrorKind::AddrNotAvailable)?.clone();
                self.runtime.bind_udp(UdpBind::multicast(interface.group(), addr)).await?
            }
        };
        match socket.try_send(&Transmit::new(interface.group(), packet)) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            // A full buffer loses the packet, as the network might.
            _ => {
                self.open.insert(interface, socket);
                Ok(())
            }
        }
    }

    /// Passes received packets to the machine.
    pub(super) fn poll_recv(&mut self, cx: &mut Context<'_>, machine: &Running<Discovery>) {
        // One more byte shows the machine that a packet is too long.
        let mut buffer = [0; MAX_PACKET_LEN + 1];
        self.open.retain(|&interface, socket| {
            for _ in 0..BATCH {
                match socket.poll_recv(cx, &mut buffer) {
                    Poll::Pending => return true,
                    Poll::Ready(Ok(meta)) => machine.with(|machine, now| {
                        machine.handle_packet(now, interface, meta.from.ip(), &buffer[..meta.len])
                    }),
                    Poll::Ready(Err(error)) => {
                        machine.with(|machine, now| machine.handle_socket_error(now, interface, error.to_string()));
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
