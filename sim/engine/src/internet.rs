//! Places the hosts of a simulation on the Internet, or behind routers.

use std::net::IpAddr;

use crate::{
    Simulation,
    nat::{NatOptions, Router},
};

impl Simulation {
    /// Puts a host on the Internet, and returns its public address. Call it before the host uses the network.
    pub fn make_public(&self, host: u32) -> IpAddr {
        self.network().topology(|topology| topology.make_public(host))
    }

    /// Puts hosts into one home behind a new router. They keep their private addresses, which only they can reach.
    ///
    /// # Panics
    /// Panics if there are already 65,536 routers.
    pub fn add_router(&self, options: NatOptions, hosts: &[u32]) -> Router {
        self.network().topology(|topology| topology.add_router(options, hosts))
    }

    /// Sets whether a router forwards the ports that its hosts ask for by NAT-PMP. A new router does.
    pub fn set_port_mapping(&self, router: Router, is_enabled: bool) {
        self.network().topology(|topology| topology.set_port_mapping(router, is_enabled));
    }

    /// Restarts a router. It forgets its mappings, so the connections through it die silently.
    pub fn restart_router(&self, router: Router) {
        self.network().restart_router(router);
    }
}
