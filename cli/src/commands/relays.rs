//! What commands share that are reached through a relay, or dial through one.

use std::{net::Ipv4Addr, time::Duration};

use septa_core::{Multiaddr, PeerId, Role, multiaddr::Transport};
use septa_driver::{
    Node, NodeBuilder,
    nat::{CircuitLimit, Path, RelayError},
    node::{Event, EventFilter, EventKind, ReachError, Subscription},
};
use septa_nat::relay::wire::Status;
use serde_json::{Value, json};

use crate::{args::Relays, failure::Failure, own_sockets::listen_preferably, shell};

/// How long the first reservation waits for the second, so that both are printed.
const SECOND_RELAY_TIMEOUT: Duration = Duration::from_secs(2);

impl Relays {
    pub(super) fn configure(&self, builder: NodeBuilder) -> NodeBuilder {
        if self.relay.is_empty() { builder } else { builder.relays(self.relay.iter().cloned()) }
    }

    /// Waits for a reservation, and returns the node's addresses through the relays. Empty without `--relay`.
    pub(super) async fn reserve(&self, node: &Node) -> Result<Vec<Multiaddr>, Failure> {
        if self.relay.is_empty() {
            return Ok(Vec::new());
        }
        let reserving = async {
            if self.relay.len() > 1 && node.relay_addrs().await.is_ok() {
                let _ = tokio::time::timeout(SECOND_RELAY_TIMEOUT, node.relays_tried()).await;
            }

            node.relay_addrs().await.map_err(|error| {
                if self.relay.iter().all(|relay| relay.peer_id() == Some(node.peer_id())) {
                    Failure::new(
                        "the relay's address has this node's own id",
                        "use the address that septa relay prints",
                    )
                } else if error.errors.iter().any(|(_, error)| *error == RelayError::Refused(Status::PERMISSION_DENIED))
                {
                    Failure::new("the relay serves only the peers on its list", allow(node, node.peer_id()))
                        .with_code(("denied", false))
                } else if error.errors.iter().all(|(_, error)| matches!(error, RelayError::Refused(_))) {
                    Failure::new("the relay has no room for this peer", "try later, or with another relay")
                        .with_code(("overloaded", true))
                } else {
                    Failure::new(error, "check the address, and that septa relay runs there")
                        .with_code(("unreachable", true))
                }
            })
        };
        super::unless_stopped(reserving).await
    }
}

/// Listens on UDP, at `port` if that is free. Without that, a node punches only over TCP.
pub(super) async fn punch_over_quic(node: &Node, port: u16) {
    listen_preferably(node, Transport::Quic, (Ipv4Addr::UNSPECIFIED, port).into()).await;
}

/// The advice that makes a relay carry the data of `listener`, which is the end with `--relay`.
fn allow(node: &Node, listener: PeerId) -> String {
    if listener == node.peer_id() && !shell::has_option("--identity") {
        let command = shell::rerun(&[], "--identity me.key");
        // An identity is never overwritten, and the user may have followed this advice before.
        let id =
            if std::path::Path::new("me.key").exists() { "septa id show me.key" } else { "septa id new --out me.key" };
        return format!("get a lasting ID with: {id}; restart the relay with --allow and that ID; then: {command}");
    }
    format!(
        "start it with septa relay --allow {listener}; keep its other options. The end with --relay keeps its ID only \
         with --identity FILE, which septa id new --out FILE creates"
    )
}

/// The failure if only a limited relay leads from or to `listener`.
pub(super) fn limited(node: &Node, listener: PeerId) -> Failure {
    Failure::new("hole punching has failed, and this relay carries no data", allow(node, listener))
        .with_code(("limited_relay", true))
}

pub(super) fn path_events(node: &Node) -> Subscription {
    node.subscribe(EventFilter::new().kind(EventKind::PathChanged).kind(EventKind::StaysRelayed))
}

/// Describes an event about the path to a peer, as text and as JSON.
pub(super) fn describe(event: &Event) -> Option<(String, Value)> {
    let (name, text, relay) = match event {
        Event::PathChanged { path: Path::Direct, .. } => ("direct", "direct".to_owned(), None),
        Event::PathChanged { path: Path::Relayed(circuit), .. } => {
            ("relayed", format!("relayed by {}", circuit.relay), Some(circuit.relay))
        }
        Event::StaysRelayed { circuit, .. } => {
            let carries = if circuit.is_restricted { ", and the relay carries only pings" } else { "" };
            ("stays relayed", format!("stays relayed: hole punching has failed{carries}"), Some(circuit.relay))
        }
        _ => return None,
    };
    let (peer, relay) = (event.peer()?.to_string(), relay.map(|relay| relay.to_string()));
    Some((format!("{peer}: {text}"), json!({ "event": name, "peer": peer, "relay": relay })))
}

/// Waits until only a limited relay leads to a peer, and returns the failure. It can be awaited repeatedly.
pub(super) async fn next_limited(node: &Node, events: &mut Subscription) -> Failure {
    while let Some(event) = events.next().await {
        let Event::PathChanged { peer, path: Path::Relayed(_), .. } = event else { continue };
        let Some(connection) = node.connection(&peer) else { continue };
        let has_dialed = connection.role() == Role::Dialer;
        // After the end of the circuit, `connect` would dial.
        let outcome = tokio::select! {
            biased;
            _ = connection.closed() => None,
            outcome = node.connect(peer) => Some(outcome),
        };
        let is_limited = match outcome {
            Some(Ok(_) | Err(ReachError::ShutDown(_))) => false,
            Some(Err(ReachError::OnlyLimitedRelay { .. })) => true,
            // The dialer can give up and leave a moment before this end does.
            _ => !has_dialed && node.connection(&peer).is_none_or(|current| current.path() != Path::Direct),
        };
        if let Some(circuit) = connection.path().circuit().filter(|circuit| is_limited && circuit.is_restricted) {
            // The relay has named no limit, so its options are not the cause.
            if circuit.limit == Some(CircuitLimit::default()) {
                let what = format!("hole punching has failed, and you have not named the relay {}", circuit.relay);
                return Failure::new(what, "use an address through that relay, or pass it with --relay")
                    .with_code(("limited_relay", true));
            }
            return limited(node, if has_dialed { peer } else { node.peer_id() });
        }
    }
    std::future::pending().await
}
