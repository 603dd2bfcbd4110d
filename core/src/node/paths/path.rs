//! The path of a connection: direct, or through a relay.

use core::{fmt, time::Duration};

use crate::{
    PeerId,
    node::{Endpoints, Scope},
};

/// How a connection reaches its peer.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
pub enum Path {
    /// The transport connects both ends.
    #[default]
    Direct,
    /// A relay forwards the encrypted bytes.
    Relayed(Circuit),
}

/// A relay's pipe between two peers (circuit relay v2).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Circuit {
    /// The relay.
    pub relay: PeerId,
    /// When the relay cuts the circuit; `None` if it does not.
    pub limit: Option<CircuitLimit>,
    /// Whether this end uses the circuit only for ping, identify and hole punching. Its peer is then
    /// [connected](crate::node::PeerState::Connected), but not established.
    pub is_restricted: bool,
    /// The narrowest scope of the addresses that the peer can make this node dial.
    pub scope: Scope,
}

/// The limit that a relay sets on a circuit. Both parts are `None` if the relay may have one and has not named it.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct CircuitLimit {
    /// How long the circuit lasts.
    pub duration: Option<Duration>,
    /// Bytes that it carries in each direction.
    pub bytes: Option<u64>,
}

impl Circuit {
    /// The addresses of a connection on the circuit, given those of the connection to its relay.
    #[doc(hidden)]
    pub fn endpoints(&self, to_relay: &Endpoints) -> Endpoints {
        let remote = to_relay.remote.clone().with_peer(self.relay).ok().and_then(|relay| relay.to_circuit());
        Endpoints { local: to_relay.local.clone(), remote: remote.unwrap_or_else(|| to_relay.remote.clone()) }
    }

    /// Why the stream of a circuit has failed.
    #[doc(hidden)]
    pub fn cause_of_failure(is_relay_lost: bool) -> &'static str {
        if is_relay_lost {
            "the connection to the relay was lost"
        } else {
            "the relay has cut the circuit, because its limit is reached, it is shutting down or the peer has gone"
        }
    }
}

impl Path {
    /// Returns the circuit of a relayed connection.
    pub fn circuit(&self) -> Option<&Circuit> {
        match self {
            Self::Direct => None,
            Self::Relayed(circuit) => Some(circuit),
        }
    }
}

/// Writes `direct` or `relayed`.
impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Direct { "direct" } else { "relayed" })
    }
}
