//! A stock peer without identify.

use std::time::Duration;

use libp2p::bytes::Bytes;
use septa_core::{
    Instant, ProtocolId,
    machine::{Arrival, Limits, Machine, Out, Peer, Protocol, Violation},
};
use septa_driver::{Node, mesh::gossip::MESHSUB_1_2};
use tokio::time::timeout;

use super::steps::subscriber;
use crate::peer::{ANSWER, Program};

/// Reports each peer that speaks gossipsub, and would wait for identify for ever.
struct Patient(Option<Arrival>);

impl Protocol for Patient {
    type Event = Arrival;

    fn protocols(&self) -> &[ProtocolId] {
        const { &[MESHSUB_1_2] }
    }

    fn limits(&self) -> Limits {
        Limits { identify_timeout: Duration::MAX, ..Limits::default() }
    }

    fn poll_event(&mut self) -> Option<Arrival> {
        self.0.take()
    }
}

impl Machine for Patient {
    fn handle_peer(&mut self, _: Instant, _: Peer, _: &ProtocolId, arrival: &Arrival) {
        self.0 = Some(arrival.clone());
    }

    fn handle_reopened(&mut self, _: Instant, _: Peer) {}

    fn handle_gone(&mut self, _: Instant, _: Peer) {}

    fn handle_message(&mut self, _: Instant, _: Peer, _: Bytes) -> Result<(), Violation> {
        Ok(())
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        None
    }

    fn poll_message(&mut self, _: Instant, _: Peer, _: &mut Out) {}
}

#[tokio::test]
async fn rust_arrives_as_soon_as_it_has_refused_identify() {
    let rust = subscriber(Program::Rust, 1, "no-identify").await;
    let node = septa_tokio::build_node(Node::builder(septa_driver::adapter::new_identity().unwrap())).unwrap();
    let machine = node.run(Patient(None)).unwrap();
    node.connect_to(&rust.addr.parse().unwrap()).await.unwrap();
    assert_eq!(timeout(ANSWER, machine.next()).await.unwrap().unwrap().info, None);
}
