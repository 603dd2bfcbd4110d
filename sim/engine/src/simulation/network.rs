//! Changes the network of a simulation by hand, without a plan.

use std::{
    io,
    net::{IpAddr, SocketAddr},
};

use super::Simulation;
use crate::link::LinkOptions;

impl Simulation {
    /// Sets the behaviour of future connections, and the latency and jitter of future datagrams.
    pub fn set_link(&self, options: LinkOptions) {
        self.world.network.set_options(options);
    }

    /// Makes `name` resolve to `addrs`. Names that were not added do not resolve.
    pub fn add_name(&self, name: &str, addrs: Vec<IpAddr>) {
        self.world.network.add_name(name, addrs);
    }

    /// Sets the TXT records of `name`. Names that were not added have none.
    pub fn add_txt(&self, name: &str, records: Vec<String>) {
        self.world.network.add_txt(name, records);
    }

    /// Makes a host a process: no port is forwarded to it, and its peers are not told of a power loss.
    #[doc(hidden)]
    pub fn mark_process(&self, host: u32) {
        self.world.network.ports(|ports| ports.processes.insert(host));
    }

    /// Whether the forwarded port has led a dial to a listener that a real network could not reach.
    #[doc(hidden)]
    pub fn was_reached_on_loopback(&self, host: u32) -> bool {
        self.world.network.ports(|ports| ports.reached_on_loopback.contains(&host))
    }

    /// Whether the forwarded port has led to a listener whose port had changed, and which a real peer would have missed.
    #[doc(hidden)]
    pub fn was_reached_at_new_port(&self, host: u32) -> bool {
        self.world.network.ports(|ports| ports.reached_at_new_port.contains(&host))
    }

    /// Whether a host has waited for peers, but has had no connection and no datagram.
    #[doc(hidden)]
    pub fn was_never_reached(&self, host: u32) -> bool {
        self.world.network.ports(|ports| ports.servers.contains(&host) && !ports.reached.contains(&host))
    }

    /// Keeps back the datagrams of plain sockets, or sends them. Unlike QUIC, a program need not repeat its first one.
    #[doc(hidden)]
    pub fn hold_plain_datagrams(&self, is_holding: bool) {
        self.world.udp.hold(is_holding);
    }

    /// Silently stops delivery on all connections. Dials hang. Datagrams are lost.
    pub fn cut_network(&self) {
        self.world.network.set_cut(true);
    }

    /// Ends [`cut_network`](Self::cut_network), and delivers the data that was written meanwhile.
    pub fn heal_network(&self) {
        self.world.network.set_cut(false);
    }

    /// Resets every connection.
    pub fn reset_connections(&self) {
        self.world.network.reset_all();
    }

    /// Makes the next `count` accepts of the listener at `addr` fail with `kind`.
    ///
    /// `addr` must be a host's own address. Returns false and changes nothing if it has no listener.
    pub fn fail_accepts(&self, addr: SocketAddr, kind: io::ErrorKind, count: usize) -> bool {
        self.world.network.fail_accepts(addr, kind, count)
    }
}
