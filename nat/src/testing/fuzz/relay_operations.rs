//! The relay server beside a reference model.

use alloc::vec::Vec;
use core::{assert_matches, mem, time::Duration};

use bytes::Bytes;
use septa_core::{
    machine::{DialogueId, Failure},
    node::{Circuit, Path, Scope},
    testing::{fuzz::Input, swarm::peer_id},
};

use super::relay_model::{MAX_CIRCUITS, MAX_PER_IP, MAX_PER_PEER, MAX_RESERVATIONS, Model, Phase, TERM};
use crate::{
    CircuitId, Config, Event, RelayConfig,
    relay::{
        HOP, STOP,
        wire::{Hop, Status, Stop},
    },
    testing::{
        harness::{Harness, State},
        remote::{OUTSIDE, Remote, public_addr},
    },
};

const PEERS: usize = 6;
const CIRCUIT_TIME: Duration = Duration::from_secs(20);
const CIRCUIT_BYTES: usize = 1000;

/// Runs a relay with small limits, while peers come, go, reserve and open circuits.
///
/// Asserts that a model predicts every answer, every splice and the pinned peers, and that nothing is left at the end.
pub fn relay_operations(data: &[u8]) {
    let input = &mut Input::new(data);
    let mut run = Run::new(input.bool().then(|| (1..=4).collect()));
    while !input.is_empty() {
        let (operation, peer) = (input.below(12), 1 + input.below(PEERS));
        match operation {
            0 => run.disconnect(peer),
            1 => run.pass(input.size() as u64),
            2..=4 => run.continue_circuit(peer - 1, input),
            _ if !run.relay.connected.contains(&peer) => run.connect(peer, input.below(4)),
            5..=7 => run.reserve(peer),
            _ => run.open(peer, 1 + input.below(PEERS)),
        }
        run.compare();
    }
    (1..=PEERS).for_each(|peer| run.disconnect(peer));
    run.compare();
    while !run.circuits.is_empty() {
        run.continue_circuit(0, input);
        run.compare();
    }
    run.pass(1000);
    assert!(run.relay.pins.is_empty() && run.relay.unclaimed.is_empty());
}

struct Streams {
    hop: DialogueId,
    stop: DialogueId,
    splice: Option<CircuitId>,
}

struct Run {
    relay: Harness,
    model: Model,
    /// In the order of the model's circuits.
    circuits: Vec<Streams>,
}

impl Run {
    fn new(allowed: Option<Vec<usize>>) -> Self {
        let relay = RelayConfig {
            allow: allowed.as_ref().map(|allowed| allowed.iter().copied().map(peer_id).collect()),
            max_reservations: MAX_RESERVATIONS,
            max_reservations_per_ip: MAX_PER_IP,
            reservation_duration: Duration::from_millis(TERM),
            max_circuits: MAX_CIRCUITS,
            max_circuits_per_peer: MAX_PER_PEER,
            circuit_duration: Some(CIRCUIT_TIME),
            circuit_bytes: Some(CIRCUIT_BYTES as u64),
        };
        let relay = Harness::new(Config { serve_relay: Some(relay), ..Config::default() }, &[OUTSIDE]);
        Self { relay, model: Model::new(allowed), circuits: Vec::new() }
    }

    /// Connects a peer from one of three IPs, or through another relay.
    fn connect(&mut self, peer: usize, ip: usize) {
        let mut remote = Remote { addr: public_addr(ip), local: OUTSIDE, ..Remote::accepted(peer) };
        if ip == 3 {
            let circuit = Circuit { relay: peer_id(9), limit: None, is_restricted: false, scope: Scope::Global };
            remote.path = Path::Relayed(circuit);
        } else {
            self.model.connect_directly(peer, ip);
        }
        self.relay.connect(&remote);
    }

    fn disconnect(&mut self, peer: usize) {
        if self.relay.connected.contains(&peer) {
            self.relay.disconnect(peer);
            self.model.disconnect(peer);
        }
    }

    fn pass(&mut self, millis: u64) {
        self.relay.pass(Duration::from_millis(millis));
        self.model.pass(millis);
    }

    fn reserve(&mut self, peer: usize) {
        let hop = self.relay.ask(peer, HOP, Hop::Reserve.encode());
        assert_eq!(status(&self.relay, hop), Some(self.model.reserve(peer)));
    }

    fn open(&mut self, source: usize, target: usize) {
        let hop = self.relay.ask(source, HOP, Hop::Connect(peer_id(target)).encode());
        let refusal = self.model.open(source, target);
        assert_eq!(status(&self.relay, hop), refusal);
        if refusal.is_none() {
            let stop = self.relay.opened.pop().unwrap();
            let offer = &self.relay.streams[&stop];
            assert_eq!((offer.peer, &offer.protocol), (target, &STOP));
            assert_matches!(Stop::decode(&offer.sent[0]), Ok(Stop::Connect(peer, _)) if peer.id == peer_id(source));
            self.circuits.push(Streams { hop, stop, splice: None });
        }
    }

    /// Lets the end of a circuit act whose turn it is.
    fn continue_circuit(&mut self, number: usize, input: &mut Input<'_>) {
        let Some(index) = number.checked_rem(self.circuits.len()) else { return };
        let (Streams { hop, stop, splice }, relay) = (&self.circuits[index], &mut self.relay);
        let phase = &mut self.model.circuits[index].phase;
        *phase = match (*phase, input.below(8)) {
            (Phase::Running, _) => {
                relay.call(|nat, now| nat.handle_spliced(now, splice.unwrap()));
                Phase::Ended
            }
            (_, 0) => {
                relay.fail(*hop, Failure::Reset);
                Phase::Ended
            }
            (Phase::Confirmed, _) => {
                relay.set_full(*hop, false);
                Phase::Running
            }
            (_, 1) => {
                relay.fail(*stop, Failure::Reset);
                Phase::Failed
            }
            (_, choice @ (2 | 3)) => {
                let refusal = Stop::Status(Status::PERMISSION_DENIED).encode();
                relay.send(*stop, if choice == 2 { refusal } else { Bytes::from_static(&[0xff]) });
                Phase::Failed
            }
            (_, choice) => {
                relay.set_full(*hop, choice == 4);
                relay.send(*stop, Stop::Status(Status::OK).encode());
                if choice == 4 { Phase::Confirmed } else { Phase::Running }
            }
        };
    }

    fn compare(&mut self) {
        let relay = &mut self.relay;
        for event in mem::take(&mut relay.events) {
            if let Event::Splice { id, streams, mut budget, deadline } = event {
                let circuit = self.circuits.iter_mut().find(|circuit| [circuit.hop, circuit.stop] == streams).unwrap();
                assert!(circuit.splice.replace(id).is_none());
                assert_eq!(
                    (budget.take(usize::MAX), deadline),
                    (CIRCUIT_BYTES, relay.now.saturating_add(CIRCUIT_TIME))
                );
            }
        }
        for index in (0..self.circuits.len()).rev() {
            let (Streams { hop, stop, splice }, phase) = (&self.circuits[index], self.model.circuits[index].phase);
            let seen = (status(relay, *hop), relay.streams[hop].state, relay.streams[stop].state, splice.is_some());
            match phase {
                Phase::Offered => assert_eq!(seen, (None, State::Waiting, State::Receiving, false)),
                Phase::Confirmed => assert_eq!(seen, (Some(Status::OK), State::Blocked, State::HandedOver, false)),
                Phase::Running => assert_eq!(seen, (Some(Status::OK), State::HandedOver, State::HandedOver, true)),
                Phase::Failed => assert_eq!((seen.0, seen.1), (Some(Status::CONNECTION_FAILED), State::Closed)),
                Phase::Ended => {}
            }
            if let Phase::Failed | Phase::Ended = phase {
                assert!([hop, stop].iter().all(|id| !relay.streams[id].is_open() && !relay.unclaimed.contains(id)));
                self.circuits.remove(index);
                self.model.circuits.remove(index);
            }
        }
        assert!(relay.opened.is_empty(), "the relay has opened a stream that is no offer");
        assert!(relay.pins.keys().copied().eq(self.model.in_use().into_iter().map(peer_id)));
        relay.commands.clear();
        relay.streams.retain(|id, _| self.circuits.iter().any(|circuit| [circuit.hop, circuit.stop].contains(id)));
    }
}

fn status(relay: &Harness, hop: DialogueId) -> Option<Status> {
    match Hop::decode(relay.streams[&hop].sent.first()?) {
        Ok(Hop::Status(answer)) => Some(answer.status),
        other => panic!("the relay answers with {other:?}"),
    }
}
