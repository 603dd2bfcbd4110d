//! Gossip with peer scoring, peer exchange, explicit peers and floodsub peers.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

use septa_core::{
    PeerId, Role,
    machine::Wish,
    testing::{fuzz::Input, swarm::peer_id},
};

use super::scripted_gossip::{SECOND, Script, Sent, rpc};
use crate::gossip::{
    Config, Event, FLOODSUB, IdFunction, MESHSUB_1_2, Scoring, Signing, Ticket, TopicConfig, TopicScoring, Verdict,
    wire::{self, PeerInfo},
};

const MAX_STEPS: usize = 250;
const PEERS: u8 = 5;
/// Has no validator, and is never left.
const OPEN: &str = "a";
const JUDGED: &str = "b";
const NUMBERS: [f64; 12] = [0.0, 0.5, 1.0, 3.0, -0.5, -3.0, -6.0, -20.0, 1e50, -1e50, f64::MAX, f64::NAN];

/// Runs commands, RPCs and time on a node that has every optional part, under any parameters that it accepts.
///
/// No score is NaN, and each threshold acts on the score that the application reads. Explicit and floodsub peers get
/// every message and are in no mesh, floodsub peers get no control, and nothing outlasts the retention.
pub(crate) fn gossip_scoring(data: &[u8]) {
    let input = &mut Input::new(data);
    let [seed] = input.array();
    let config = Config {
        signing: Signing::Unsigned,
        message_id: Some(IdFunction::new(|message| message.data.to_vec())),
        mesh_low: 2,
        mesh_size: 2,
        mesh_high: 2,
        mesh_outbound: 1,
        prune_backoff: 4 * SECOND,
        // Only scores decide.
        prune_penalty: u32::MAX,
        ignore_penalty: u32::MAX,
        ..Config::default()
    };
    let mut script = Script::new(config, seed);
    script.node = script.node.with_scoring(scoring()).unwrap().with_prune_exchange();
    script.node.subscribe(script.now, OPEN).unwrap();

    let mut run = Run { script, links: BTreeMap::new(), explicit: Vec::new(), tickets: Vec::new(), messages: 0 };
    for step in input.rest().as_chunks().0.iter().take(MAX_STEPS) {
        run.step(*step);
        run.check();
    }
    run.finish();
}

fn scoring() -> Scoring {
    let topic = TopicScoring {
        time_in_mesh_cap: 2.0,
        mesh_message_deliveries_threshold: 3.0,
        invalid_message_deliveries_weight: -50.0,
        ..TopicScoring::default()
    };
    Scoring {
        topics: [(OPEN.into(), topic), (JUDGED.into(), topic)].into(),
        ip_colocation_factor_threshold: 4.0,
        opportunistic_graft_ticks: 2,
        retain_score: 5 * SECOND,
        ..Scoring::default()
    }
}

/// There is one more id than there are slots, so that a slot passes to another peer.
fn all_ids() -> impl Iterator<Item = PeerId> + Clone {
    (0..=PEERS.into()).map(peer_id)
}

#[derive(Clone, Copy)]
struct Link {
    id: PeerId,
    is_floodsub: bool,
}

struct Run {
    script: Script,
    links: BTreeMap<u8, Link>,
    explicit: Vec<PeerId>,
    tickets: Vec<Ticket>,
    messages: u16,
}

impl Run {
    fn step(&mut self, [kind, choice, value]: [u8; 3]) {
        let script = &mut self.script;
        let flag = choice >= 128;
        let peer = choice % PEERS;
        let id = peer_id(peer.into());
        let topic = if value < 128 { OPEN } else { JUDGED };
        let number = NUMBERS[usize::from(value) % NUMBERS.len()];

        match kind % 20 {
            0 if flag => _ = script.run(|node, now| node.unsubscribe(now, JUDGED)),
            0 | 1 => {
                let config = TopicConfig { validate: true, ..TopicConfig::default() };
                script.run(|node, now| node.subscribe_with(now, JUDGED, config)).unwrap();
            }
            2 => _ = script.run(|node, now| node.set_application_score(now, &id, number)),
            3 => _ = script.run(|node, now| node.set_topic_scoring(now, topic, changed(choice, number))),
            4 if flag && topic == OPEN => {
                self.explicit.push(id);
                script.run(|node, now| _ = node.add_explicit_peer(now, id).unwrap());
            }
            4 => {
                assert_eq!(script.run(|node, _| node.remove_explicit_peer(&id)), self.explicit.contains(&id));
                self.explicit.retain(|known| *known != id);
            }
            5 => {
                let Some(ticket) = self.tickets.pop() else { return };
                script.run(|node, now| node.judge(now, ticket, if flag { Verdict::Accept } else { Verdict::Reject }));
            }
            6 | 7 => script.wait(Duration::from_millis(u64::from(value) * if flag { 16 } else { 1 })),
            kind if self.links.contains_key(&peer) => self.act(peer, kind, topic.as_bytes(), value),
            _ => {
                let free = all_ids().filter(|id| self.links.values().all(|link| link.id != *id));
                let link = Link { id: free.cycle().nth(usize::from(value % 8)).unwrap(), is_floodsub: value >= 200 };
                let role = if flag { Role::Dialer } else { Role::Listener };
                script.connect_as(peer, link.id, role, &if link.is_floodsub { FLOODSUB } else { MESHSUB_1_2 });
                self.links.insert(peer, link);
            }
        }
    }

    /// Lets a connected peer do something.
    fn act(&mut self, peer: u8, kind: u8, topic: &[u8], value: u8) {
        let script = &mut self.script;
        let data = [value % 8];
        match kind {
            8 => {
                self.links.remove(&peer);
                script.disconnect(peer);
            }
            9 => script.reopen(peer),
            10 | 11 => script.send(peer, rpc().subscription(topic, !value.is_multiple_of(4))),
            12 => script.send(peer, rpc().graft(topic)),
            13 => self.prune(peer, topic, value),
            14 => script.send(peer, rpc().ihave(topic, [[value]]).iwant([data])),
            15 | 16 => script.send(peer, rpc().message(&wire::unsigned(topic, &data))),
            _ => self.relay_new(peer),
        }
    }

    fn reaches(&self, id: PeerId, threshold: f64) -> bool {
        self.explicit.contains(&id) || self.script.node.score(&id).unwrap() >= threshold
    }

    fn is_flooded(&self, link: Link) -> bool {
        link.is_floodsub || self.explicit.contains(&link.id)
    }

    fn prune(&mut self, peer: u8, topic: &[u8], value: u8) {
        let is_trusted = self.reaches(self.links[&peer].id, scoring().accept_px_threshold);
        let named = peer_id(value.into());
        let mut list = Vec::new();
        PeerInfo { id: named, record: None }.encode_to(&mut list);
        PeerInfo { id: peer_id(1000), record: Some(&[value]) }.encode_to(&mut list);

        self.script.send(peer, rpc().prune_with_peers(topic, 1, &list));
        assert!(self.script.commands.iter().all(|command| is_trusted && *command == Wish::Connect(named)));
    }

    fn relay_new(&mut self, sender: u8) {
        self.messages += 1;
        let message = wire::unsigned(OPEN.as_bytes(), &self.messages.to_be_bytes());
        let is_heard = self.reaches(self.links[&sender].id, scoring().graylist_threshold);
        self.script.send(sender, rpc().message(&message));
        assert_eq!(self.script.events.iter().any(|event| matches!(event, Event::Message(_))), is_heard);

        for (peer, link) in self.links.iter().filter(|(_, link)| self.is_flooded(**link)) {
            let is_subscriber = self.script.node.peers(OPEN).any(|id| id == link.id);
            let is_due =
                is_heard && is_subscriber && *peer != sender && self.reaches(link.id, scoring().publish_threshold);
            assert_eq!(self.script.sent.contains(&(self.script.now, *peer, Sent::Message(message.clone()))), is_due);
        }
    }

    fn check(&mut self) {
        let node = &self.script.node;
        assert!(all_ids().all(|id| !node.score(&id).unwrap().is_nan()));
        for link in self.links.values().filter(|link| self.is_flooded(**link)) {
            assert!(node.mesh(OPEN).chain(node.mesh(JUDGED)).all(|id| id != link.id));
        }
        for (_, peer, sent) in self.script.sent.drain(..) {
            assert!(!self.links[&peer].is_floodsub || matches!(sent, Sent::Subscription(..) | Sent::Message(_)));
        }
        for (id, _) in self.script.listed.drain(..) {
            assert!(!self.explicit.contains(&id) && self.links.values().any(|link| link.id == id));
        }

        self.script.commands.clear();
        for event in self.script.events.drain(..) {
            if let Event::Validate { ticket, .. } = event {
                self.tickets.push(ticket);
            }
        }
    }

    fn finish(mut self) {
        for peer in self.links.keys() {
            self.script.disconnect(*peer);
        }
        for id in all_ids() {
            self.script.run(|node, now| node.set_application_score(now, &id, 0.0)).unwrap();
        }
        self.script.wait(scoring().retain_score + SECOND);
        let memory = self.script.node.memory();
        assert_eq!([memory.retained_scores, memory.promises], [0, 0]);
    }
}

/// Returns the usual parameters of a topic with one of them changed.
fn changed(choice: u8, number: f64) -> TopicScoring {
    let mut topic = scoring().topics[OPEN];
    let fields = [
        &mut topic.topic_weight,
        &mut topic.time_in_mesh_weight,
        &mut topic.time_in_mesh_cap,
        &mut topic.first_message_deliveries_weight,
        &mut topic.first_message_deliveries_cap,
        &mut topic.mesh_message_deliveries_weight,
        &mut topic.mesh_message_deliveries_cap,
        &mut topic.mesh_message_deliveries_threshold,
        &mut topic.mesh_failure_penalty_weight,
        &mut topic.invalid_message_deliveries_weight,
        &mut topic.invalid_message_deliveries_decay,
    ];
    *fields[usize::from(choice) % fields.len()] = number;
    topic
}
