//! Carries out the events of the machine.

use std::collections::BTreeMap;

use septa_core::{connection::Tracking, node::Component};
use septa_nat::{Event, Nat, RelayError};

use super::{dial_back::dial_back, socket::socket, splice::splice};
use crate::{machine::Running, node::Node};

/// Runs until the node has shut down.
pub(super) async fn run(node: Node, nat: Running<Nat>) {
    // At most one for each circuit that is being opened.
    let mut streams = BTreeMap::new();
    while let Some(event) = nat.next().await {
        streams
            .extend(std::iter::from_fn(|| nat.try_next_stream()).map(|handover| (handover.dialogue, handover.stream)));
        match event {
            Event::Dialed { attempt, stream, circuit } => match streams.remove(&stream) {
                Some(stream) => node.circuit_dialed(attempt, socket(stream), circuit),
                None => node.circuit_failed(attempt, RelayError::Lost.into()),
            },
            Event::DialFailed { attempt, why } => node.circuit_failed(attempt, why.into()),
            Event::Accepted { source, stream, circuit } => {
                if let Some(stream) = streams.remove(&stream) {
                    node.circuit_accepted(source, socket(stream), circuit);
                }
            }
            Event::Splice { id, streams: ends, budget, deadline } => {
                let ends = ends.map(|end| streams.remove(&end));
                for stream in ends.iter().flatten() {
                    stream.set_tracking(Tracking::Relayed);
                }

                let nat = nat.clone();
                let runtime = node.runtime().clone();
                node.spawn("circuit", async move {
                    if let [Some(source), Some(target)] = ends {
                        splice(&*runtime, [source, target], budget, deadline).await;
                    }
                    nat.with(|nat, now| nat.handle_spliced(now, id));
                });
            }
            Event::Discard(stream) => drop(streams.remove(&stream)),
            Event::DialBack(test) => node.spawn("dial back", dial_back(node.clone(), nat.clone(), test)),
            Event::Announce(announcement) => {
                node.announce_addrs(nat.without_waking(|nat, _| nat.traversal(announcement)))
            }
            // A shutdown closes the connections to the relays on purpose.
            Event::RelayFailing(..) if node.command_core(|_, _| ()).is_err() => {}
            Event::RelayFailing(relay, error) => node.component_fails(&Component::Relay(relay), error.to_string()),
            Event::RelayRecovered(relay) => node.component_works(&Component::Relay(relay)),
        }
    }
}
