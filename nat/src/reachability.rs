//! Whether other peers can dial this node.

use alloc::vec::Vec;
use core::fmt;

use septa_core::Multiaddr;

/// Whether other peers can dial this node, and where. Addresses end in the node's id.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(alias = "NatStatus")]
pub enum Reachability {
    /// Any peer on the Internet can dial the node.
    Public {
        /// Its public addresses.
        addrs: Vec<Multiaddr>,
        /// The evidence.
        reason: Reason,
    },
    /// Peers outside the node's network need a relay.
    BehindNat {
        /// The node's addresses through the relays at which it has a reservation.
        relays: Vec<Multiaddr>,
        /// Whether the NAT uses another port for each destination, which makes most punches fail. It takes two relays
        /// to find that out.
        symmetric: bool,
        /// The evidence.
        reason: Reason,
    },
    /// No peer has told the node how it is seen.
    Unknown,
}

/// The evidence for a [`Reachability`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Reason {
    /// The user has named the addresses.
    Announced,
    /// AutoNAT servers have reached the addresses.
    DialedBack,
    /// A network interface has a public address, and no test says otherwise.
    PublicInterface,
    /// AutoNAT servers have failed to reach the node.
    DialBackFailed,
    /// The node has only private addresses, and no server has confirmed a public one.
    PrivateAddresses,
    /// The node has no listener.
    NotListening,
    /// The router has mapped a port, and no test says otherwise.
    PortMapped,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Announced => "the addresses were configured",
            Self::DialedBack => "other peers have dialed it",
            Self::PublicInterface => "it has a public IP address",
            Self::DialBackFailed => "other peers have failed to dial it",
            Self::PrivateAddresses => "it has only private IP addresses",
            Self::NotListening => "it does not listen",
            Self::PortMapped => "its router forwards a port to it",
        })
    }
}

impl fmt::Display for Reachability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Public { reason, .. } => write!(f, "public: {reason}"),
            Self::BehindNat { symmetric: true, reason, .. } => write!(f, "behind a symmetric NAT: {reason}"),
            Self::BehindNat { reason, .. } => write!(f, "behind a NAT or firewall: {reason}"),
            Self::Unknown => f.write_str("unknown: no peer has seen it yet"),
        }
    }
}
