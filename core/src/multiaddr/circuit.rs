//! Addresses that lead through a relay: `RELAY_ADDRESS/p2p/RELAY/p2p-circuit`, and optionally `/p2p/TARGET`.

use super::{Multiaddr, Protocol};

impl Multiaddr {
    /// Whether the address leads through a relay.
    pub fn is_circuit(&self) -> bool {
        self.protocols().any(|protocol| protocol == Protocol::P2pCircuit)
    }

    /// Returns the address of the relay that this address leads through, which ends in the relay's id.
    ///
    /// `None` unless there is exactly one relay, with an address and an id, and at most a peer id follows it.
    pub fn relay_addr(&self) -> Option<Self> {
        let mut protocols = self.protocols();
        let relay = Self::from_protocols(protocols.by_ref().take_while(|next| *next != Protocol::P2pCircuit)).ok()?;
        let is_complete = relay != *self && relay.peer_id().is_some() && relay.without_peer().is_some();
        (is_complete && matches!(protocols.next(), None | Some(Protocol::P2p(_))) && protocols.next().is_none())
            .then_some(relay)
    }

    /// Returns the address of a circuit through the relay at this address.
    ///
    /// `None` if this address does not end in a peer id, is a circuit itself, or gets too long.
    pub fn to_circuit(&self) -> Option<Self> {
        let circuit = Self::from_protocols(self.protocols().chain([Protocol::P2pCircuit])).ok()?;
        circuit.relay_addr().map(|_| circuit)
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;
    use crate::testing::identity;

    #[test]
    fn only_one_complete_relay_makes_a_circuit() {
        let (id, target) = (identity(1).peer_id(), identity(2).peer_id());
        let addr = |text: &str| text.parse::<Multiaddr>().unwrap();
        let relay = addr(&format!("/dns4/relay.example/tcp/1/p2p/{id}"));
        let circuit = relay.to_circuit().unwrap();
        assert_eq!(circuit, addr(&format!("{relay}/p2p-circuit")));
        assert_eq!(circuit.relay_addr().as_ref(), Some(&relay));
        assert_eq!(circuit.with_peer(target).unwrap().relay_addr().as_ref(), Some(&relay));
        assert_eq!((relay.relay_addr(), circuit.to_circuit()), (None, None));
        for incomplete in [
            format!("/p2p-circuit/p2p/{target}"),
            format!("/p2p/{id}/p2p-circuit"),
            format!("/ip4/10.0.0.1/tcp/1/p2p-circuit/p2p/{target}"),
            format!("{circuit}/p2p/{target}/p2p-circuit"),
            format!("{circuit}/ip4/10.0.0.1/tcp/1"),
        ] {
            assert!(addr(&incomplete).is_circuit() && addr(&incomplete).relay_addr().is_none(), "{incomplete}");
        }
    }
}
