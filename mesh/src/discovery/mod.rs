//! [Bootstrap](crate::bootstrap), [peer exchange](crate::exchange) and [mDNS](crate::mdns) as one machine.
//!
//! It dials the peers that it finds and updates the address book. Its caller makes TXT lookups and keeps the multicast
//! sockets. A [`Mesh`](crate::topics::Mesh) on a host includes it.

mod local;
mod machine;

use alloc::{string::String, vec::Vec};

pub use machine::Discovery;
use septa_core::{Multiaddr, node::Component};

use crate::{
    bootstrap::{self, LookupId},
    exchange,
    mdns::{self, Interface},
};

/// The ways in which a node finds peers.
#[derive(Clone, Debug)]
pub struct Config {
    /// Addresses to dial while the node has few connections. They can be names or `/dnsaddr` lists. At an address
    /// without `/p2p`, any peer is accepted. Default: none.
    pub bootstrap: Vec<Multiaddr>,
    /// When the book and the given addresses are dialed. Default: [`bootstrap::Config::default`].
    pub bootstrap_config: bootstrap::Config,
    /// Whether the node asks its peers for further peers, and tells them its own. Default: true.
    pub exchange: bool,
    /// Which peers the node asks for, and how often. Default: [`exchange::Config::default`].
    pub exchange_config: exchange::Config,
    /// Whether the node announces itself on the local network and dials the peers there. Default: false.
    pub mdns: bool,
    /// The limits of mDNS. Default: [`mdns::Config::default`].
    pub mdns_config: mdns::Config,
    /// The name under which mDNS looks for peers. Default: `_p2p._udp.local`.
    pub mdns_service: mdns::Service,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            bootstrap: Vec::new(),
            bootstrap_config: bootstrap::Config::default(),
            exchange: true,
            exchange_config: exchange::Config::default(),
            mdns: false,
            mdns_config: mdns::Config::default(),
            mdns_service: mdns::Service::default(),
        }
    }
}

/// The output of a [`Discovery`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// Look up the TXT records of a name, and pass the result to [`Discovery::handle_txt`].
    Lookup {
        /// The lookup.
        id: LookupId,
        /// The DNS name.
        name: String,
    },
    /// Pass the current network interfaces to [`Discovery::handle_interfaces`]. Repeated 2 s after each answer.
    Scan,
    /// Send a packet to the [group](Interface::group) of an interface. Open its socket first if necessary.
    Packet {
        /// The interface.
        interface: Interface,
        /// The payload.
        packet: Vec<u8>,
    },
    /// Bootstrap or mDNS has begun to fail.
    Failing {
        /// Which of them.
        component: Component,
        /// The cause and what to try, for people.
        cause: String,
    },
    /// Bootstrap or mDNS works again.
    Recovered {
        /// Which of them.
        component: Component,
    },
}
