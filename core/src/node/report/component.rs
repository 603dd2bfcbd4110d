//! Components of a node that can fail while the rest keeps running.

use core::fmt;

use crate::{Multiaddr, PeerId};

/// A component that depends on the operating system or the network; see [`Event::Failing`](crate::node::Event::Failing).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum Component {
    /// The listener on this address, which ends with the id of the node.
    Listener(Multiaddr),
    /// The storage of the address book and the bans.
    Storage,
    /// The search for peers on the local network.
    Mdns,
    /// The search for the first peers. It fails while the node reaches none.
    Bootstrap,
    /// The reservation at this relay, through which other peers reach the node.
    Relay(PeerId),
    /// The forwarding of the listeners' ports by the router, through UPnP or NAT-PMP.
    PortMapping,
    /// The certificate of the listeners on `/tls/ws`. It fails while it has expired or is not valid yet.
    Certificate,
    /// The chosen congestion control of TCP. It fails at the first socket for which the system refuses it, and does not
    /// recover. Connections work with the system's algorithm.
    Congestion,
    /// The connection to this peer. It fails for a topic or another [`Machine`](crate::machine::Machine) while the peer uses
    /// that of another process with this node's key. It recovers if the peer returns before the connection closes.
    Connection(PeerId),
}

impl fmt::Display for Component {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Listener(addr) => write!(f, "the listener on {addr}"),
            Self::Storage => f.write_str("the storage"),
            Self::Mdns => f.write_str("mDNS"),
            Self::Bootstrap => f.write_str("the search for peers"),
            Self::Relay(relay) => write!(f, "the relay {relay}"),
            Self::PortMapping => f.write_str("port mapping"),
            Self::Certificate => f.write_str("the certificate"),
            Self::Congestion => f.write_str("the chosen congestion control of TCP"),
            Self::Connection(peer) => write!(f, "the connection to {peer}"),
        }
    }
}
