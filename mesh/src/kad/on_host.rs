//! Runs the machine on a host.

use alloc::boxed::Box;

use septa_core::{
    Host, Instant,
    host::{Event, Running, traversal::Companion},
    machine::{AcceptError, Carrier},
};

use super::{Config, Kademlia, Values};

impl Config {
    /// Joins the network with a host, through any server that it connects to.
    ///
    /// Keys are provided with the addresses that the host [announces](Host::announce), or that NAT traversal has
    /// chosen. An [`Outcome`](super::Outcome) collects the events of a query. From now on, the host looks up the peers
    /// that it has no working address for.
    ///
    /// # Errors
    /// The host already serves this network, or runs no machines.
    pub fn run_on(self, host: &mut Host, now: Instant) -> Result<Running<Kademlia>, AcceptError> {
        self.run_with_values(host, now, Values::default())
    }

    /// Works like [`run_on`](Self::run_on), with validators and other settings for values.
    ///
    /// # Errors
    /// The host already serves this network, or runs no machines.
    pub fn run_with_values(
        self,
        host: &mut Host,
        now: Instant,
        values: Values,
    ) -> Result<Running<Kademlia>, AcceptError> {
        let (local, seed) = host.id_and_seed()?;
        let machine = Kademlia::new(self, local, seed).with_values(values);
        let running = host.run_with(now, machine, Some(Box::new(OwnAddrs)))?;
        host.node_mut().add_finder();
        Ok(running)
    }
}

/// Tells the machine the addresses and transports of its host.
struct OwnAddrs;

impl Companion<Kademlia> for OwnAddrs {
    fn handle(&mut self, _: &mut Kademlia, event: Event) -> Option<Event> {
        Some(event)
    }

    fn drive(&mut self, now: Instant, carrier: &mut Carrier<Kademlia>, host: &mut Host) -> bool {
        carrier.machine_mut().set_transports(host.node().transports());
        carrier.machine_mut().set_addrs(now, &host.announced_addrs());
        false
    }

    fn stop(&mut self, now: Instant, _: &mut Kademlia, host: &mut Host) {
        host.node_mut().remove_finder(now);
    }

    fn poll_timeout(&self) -> Option<Instant> {
        None
    }
}
