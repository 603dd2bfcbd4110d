//! The multicast sockets of mDNS, one for each network.

use std::{
    collections::BTreeMap,
    io,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll},
};

use septa_mesh::mdns::{Interface, MAX_PACKET_LEN, Mdns};

use crate::runtime::{InterfaceAddr, Runtime, Transmit, UdpBind, UdpSocket};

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
    pub(super) async fn scan(&mut self, mdns: &mut Mdns, listeners: &[SocketAddr]) -> io::Result<()> {
        self.addrs = self.runtime.interfaces().await?;
        self.addrs.retain(|addr| !addr.is_point_to_point);
        let interfaces: Vec<Interface> = self.addrs.iter().map(interface_of).collect();
        mdns.handle_interfaces(self.runtime.now(), &interfaces, listeners);
        self.open.retain(|open, _| mdns.interfaces().any(|needed| needed == *open));
        Ok(())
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

    /// Passes received packets to the machine. Ready if it got any input.
    pub(super) fn poll_recv(&mut self, cx: &mut Context<'_>, mdns: &mut Mdns) -> Poll<()> {
        // One more byte shows the machine that a packet is too long.
        let mut buffer = [0; MAX_PACKET_LEN + 1];
        let (now, mut progress) = (self.runtime.now(), Poll::Pending);
        self.open.retain(|interface, socket| {
            for _ in 0..BATCH {
                let Poll::Ready(received) = socket.poll_recv(cx, &mut buffer) else { break };
                progress = Poll::Ready(());
                match received {
                    Ok(meta) => mdns.handle_packet(now, *interface, meta.from.ip(), &buffer[..meta.len]),
                    Err(error) => {
                        mdns.handle_io(now, *interface, Err(error.to_string()));
                        return false;
                    }
                }
            }
            true
        });
        progress
    }
}

fn interface_of(addr: &InterfaceAddr) -> Interface {
    Interface { index: addr.index, ip: addr.ip, prefix_len: addr.prefix_len }
}
