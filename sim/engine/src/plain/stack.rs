//! The network as one host sees it.

use std::{io, net::IpAddr, sync::Arc, task::Waker};

use septa_driver::runtime::{DefaultRoute, InterfaceAddr};

use super::port::TcpPort;
use crate::{
    binding::Binding,
    current::Current,
    host::SimHost,
    interfaces,
    udp::{Filter, UdpPort},
    world::World,
};

/// The network stack of a host.
#[derive(Clone)]
pub struct Stack {
    world: Arc<World>,
    host: Arc<SimHost>,
}

impl Stack {
    /// Returns the stack of the host whose code runs on this thread.
    pub fn current() -> Option<Self> {
        let current = Current::get()?;
        let world = current.world.upgrade()?;
        let host = world.find_host(current.host)?;
        Some(Self { world, host })
    }

    /// Takes a TCP port, or a free one for 0.
    pub fn bind_tcp(&self, binding: Binding, port: u16) -> io::Result<TcpPort> {
        self.check_up()?;
        TcpPort::bind(self.world.clone(), self.host.id, binding, port)
    }

    /// Puts the port of an accepted connection into TIME_WAIT, because this end has closed it first.
    pub fn note_closed(&self, binding: Binding, port: u16) {
        let now = self.world.schedule.now();
        self.world.network.ports(|ports| ports.note_closed(self.host.id, binding, port, now));
    }

    /// Takes a UDP port, or a free one for 0.
    pub fn bind_udp(&self, filter: Filter, port: u16) -> io::Result<UdpPort> {
        self.check_up()?;
        UdpPort::bind(self.world.udp.clone(), self.host.clone(), filter, port)
    }

    /// Returns the address from which the host sends to `remote` by default.
    pub fn source_for(&self, remote: IpAddr) -> IpAddr {
        self.world.network.source_for(self.host.id, remote)
    }

    /// Returns the addresses of a name, ignoring its case.
    pub fn resolve(&self, name: &str) -> Option<Vec<IpAddr>> {
        self.world.network.addresses_of(name)
    }

    /// Returns the TXT records of a name.
    pub fn resolve_txt(&self, name: &str) -> Option<Vec<String>> {
        let network = &self.world.network;
        network.resolve_txt(name).or_else(|_| network.resolve_txt(&name.to_ascii_lowercase())).ok()
    }

    /// Returns the current addresses of the host's interfaces.
    pub fn interfaces(&self) -> Vec<InterfaceAddr> {
        interfaces::list(&self.world, self.host.id)
    }

    /// Wakes `waker` at the next change of the [interfaces](Self::interfaces).
    pub fn watch_interfaces(&self, waker: &Waker) {
        self.world.network.topology(|topology| topology.addresses.watch(self.host.id, waker));
    }

    /// Returns the default route of IPv4.
    pub fn default_route(&self) -> io::Result<DefaultRoute> {
        self.world.network.topology(|topology| topology.default_route(self.host.id))
    }

    /// A crash runs destructors, which must not reach the network.
    fn check_up(&self) -> io::Result<()> {
        if self.host.is_up() { Ok(()) } else { Err(io::ErrorKind::NetworkDown.into()) }
    }
}
