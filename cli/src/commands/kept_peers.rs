//! The peers that `septa listen` keeps connected, and the output about them.

use std::collections::BTreeMap;

use septa_core::{Instant, Multiaddr, PeerId};
use septa_driver::{
    Node,
    node::{Event, FailedAttempt, Intent, PeerState},
};
use serde_json::{Value, json};

use crate::{args::address::how_to_name, failure::Failure, output::Output};

/// The kept peers, each with its last reported state.
pub(super) struct KeptPeers {
    node: Node,
    output: Output,
    peers: BTreeMap<PeerId, Told>,
}

struct Told {
    state: PeerState,
    /// The failure of the last dial. Printed with the change of state that follows.
    failure: Option<Failed>,
}

struct Failed {
    retry_at: Option<Instant>,
    attempts: Vec<FailedAttempt>,
}

impl KeptPeers {
    /// Starts with the persistent peers from the node's address book.
    pub(super) fn remembered(node: &Node, output: Output) -> Self {
        let mut kept = Self { node: node.clone(), output, peers: BTreeMap::new() };
        for peer in node.known_peers() {
            if node.peer_info(&peer).is_some_and(|info| info.intent == Intent::Persistent) {
                kept.watch(peer);
                kept.tell(peer, node.state(&peer));
            }
        }
        kept
    }

    /// Keeps the peers that the addresses name. The first dial of each knows all of its addresses.
    pub(super) fn add(&mut self, addresses: &[Multiaddr]) -> Result<(), Failure> {
        addresses.iter().try_for_each(|address| {
            let peer = named_peer(address)?;
            let own = Vec::from_iter(addresses.iter().filter(|other| other.peer_id() == Some(peer)).cloned());
            self.watch(peer);
            self.node.add_peer(peer, &own, Intent::Persistent).map_err(|error| {
                Failure::new(format_args!("cannot keep {peer}: {error}"), "give the address of another peer")
            })
        })
    }

    fn watch(&mut self, peer: PeerId) {
        self.peers.entry(peer).or_insert(Told { state: PeerState::Disconnected, failure: None });
    }

    pub(super) fn contains(&self, peer: &PeerId) -> bool {
        self.peers.contains_key(peer)
    }

    /// Prints what an event means for a kept peer.
    pub(super) fn hear(&mut self, event: &Event) {
        match event {
            Event::State { peer, state } => self.tell(*peer, *state),
            Event::DialFailed { peer, retry_at, attempts, .. } => {
                if let Some(told) = self.peers.get_mut(peer) {
                    told.failure = Some(Failed { retry_at: *retry_at, attempts: attempts.clone() });
                }
            }
            _ => {}
        }
    }

    fn tell(&mut self, peer: PeerId, state: PeerState) {
        let Some(told) = self.peers.get_mut(&peer).filter(|told| told.state != state) else { return };
        told.state = state;
        let mut line = json!({ "event": "state", "peer": peer.to_string(), "state": state });
        let mut text = format!("{peer}: {}", line["state"].as_str().unwrap_or_default());
        if matches!(state, PeerState::Backoff | PeerState::Cooldown) {
            let failure = told.failure.take();
            let at = failure.as_ref().and_then(|failure| failure.retry_at);
            let retry_in = match at {
                Some(at) => at.saturating_duration_since(self.node.runtime().now()),
                // Zero if the delay has already passed.
                None => self.node.peer_info(&peer).and_then(|info| info.retry_in).unwrap_or_default(),
            };
            let attempts = failure.map(|failure| failure.attempts).unwrap_or_default();
            line["retry_in_ms"] = json!(retry_in.as_nanos().div_ceil(1_000_000) as u64);
            line["failed"] = attempts.iter().map(failed).collect();
            text = format!("{peer}: {}next attempt in {:.1} s", causes(&attempts), retry_in.as_secs_f64());
        }
        if self.output.is_for_people() {
            self.output.print(text, line);
        } else {
            self.output.json_line(line);
        }
    }
}

/// Describes for a person why the attempts failed.
fn causes(attempts: &[FailedAttempt]) -> String {
    let cause = |attempt: &FailedAttempt| match super::wrong_peer(attempt) {
        Some((_, found)) => {
            format!("another peer answered at {0}; to keep that peer, use {0}/p2p/{found}; ", attempt.addr)
        }
        None => format!("{}: {}; ", attempt.addr, attempt.why),
    };
    attempts.iter().map(cause).collect()
}

/// Returns the peer ID of an address for `--peer`. Fails if the peer cannot be kept.
pub(super) fn named_peer(address: &Multiaddr) -> Result<PeerId, Failure> {
    let unnamed = || Failure::usage(format_args!("--peer {address} has no peer ID")).with_hint(how_to_name(address));
    let peer = address.peer_id().ok_or_else(unnamed)?;
    if super::is_dialable(address) {
        Ok(peer)
    } else {
        Err(Failure::usage(format_args!(
            "--peer {address} cannot be dialed; use /ip4, /ip6 or /dns with /tcp/<port>, /tcp/<port>/ws or /udp/<port>/quic-v1"
        )))
    }
}

fn failed(attempt: &FailedAttempt) -> Value {
    json!({ "address": attempt.addr.to_string(), "error": attempt.why.to_string() })
}
