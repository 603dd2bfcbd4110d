//! Stops sending requests to a peer that does not answer.

use core::time::Duration;

use super::error::RequestError;
use crate::{Instant, PeerId, collections::OrdMap, log};

/// Maximum number of peers whose timeouts are remembered. Stops an application that asks every peer it meets from
/// filling memory. At the limit, the peer with the lowest id gets a fresh start.
const MAX_PEERS: usize = 4096;

/// Makes requests to a peer fail at once after repeated timeouts.
///
/// After each `pause`, one request is sent as a probe. Any response or refusal of the peer closes the circuit again.
/// Only the timeout of a request counts; cancelling the request does not.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CircuitBreaker {
    /// Timeouts in a row that open the circuit; 0 counts as 1. A peer that was not connected in time counts too.
    /// Lowering it lets a short stall fail more requests. Default: 5.
    pub timeouts: u32,
    /// Time between two probes. Raising it delays the return of a peer that has recovered. Default: 5 s.
    pub pause: Duration,
}

impl Default for CircuitBreaker {
    fn default() -> Self {
        Self { timeouts: 5, pause: Duration::from_secs(5) }
    }
}

pub(super) struct Breakers {
    config: CircuitBreaker,
    /// The peers whose latest result was a timeout.
    peers: OrdMap<PeerId, Circuit>,
}

#[derive(Default)]
struct Circuit {
    timeouts: u32,
    /// Set while the circuit is open.
    next_probe: Option<Instant>,
}

impl Breakers {
    pub(super) fn new(config: CircuitBreaker) -> Self {
        Self { config, peers: OrdMap::new() }
    }

    /// Checks whether a request can be sent. If the circuit is open, that request is the probe.
    pub(super) fn check(&mut self, now: Instant, peer: PeerId) -> Result<(), RequestError> {
        let Some(Circuit { next_probe: Some(at), .. }) = self.peers.get_mut(&peer) else { return Ok(()) };
        if now < *at {
            return Err(RequestError::CircuitOpen { peer, retry_in: at.saturating_duration_since(now) });
        }
        *at = now.saturating_add(self.config.pause);
        Ok(())
    }

    pub(super) fn handle_result(&mut self, now: Instant, peer: PeerId, error: Option<&RequestError>) {
        match error {
            None | Some(RequestError::Refused { .. } | RequestError::Unsupported { .. }) => {
                if self.peers.remove(&peer).is_some_and(|circuit| circuit.next_probe.is_some()) {
                    log!(INFO, "a peer answers requests again", peer = peer);
                }
            }
            Some(error) if error.is_at_deadline() => {
                if self.peers.len() >= MAX_PEERS && !self.peers.contains_key(&peer) {
                    self.peers.pop_first();
                }
                let circuit = self.peers.entry(peer).or_default();
                circuit.timeouts = circuit.timeouts.saturating_add(1);
                if circuit.timeouts >= self.config.timeouts && circuit.next_probe.is_none() {
                    circuit.next_probe = Some(now.saturating_add(self.config.pause));
                    log!(WARN, "a peer does not answer, so requests to it fail at once", peer = peer);
                }
            }
            Some(_) => {}
        }
    }

    /// The number of peers whose circuit is open.
    pub(super) fn open(&self) -> usize {
        self.peers.values().filter(|circuit| circuit.next_probe.is_some()).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::swarm::peer_id;

    #[test]
    fn a_bounded_number_of_circuits_is_kept() {
        let mut breakers = Breakers::new(CircuitBreaker { timeouts: 0, ..CircuitBreaker::default() });
        for peer in (0..=MAX_PEERS).map(peer_id) {
            breakers.handle_result(Instant::EPOCH, peer, Some(&RequestError::TimedOut { peer }));
        }
        assert_eq!(breakers.open(), MAX_PEERS);
    }
}
