//! The operations of gossip against a reference model.

mod model;

use alloc::vec::Vec;
use core::{array, time::Duration};

use model::{Model, ModelLink, Note, Pending, TOPICS};
use septa_core::{
    Identity, Role,
    crypto::RustCrypto,
    testing::{fuzz::Input, identity},
};

use super::scripted_gossip::{SECOND, Script, rpc};
use crate::gossip::{
    Config, MESHSUB_1_1, MESHSUB_1_2, PublishError, Signing, TopicConfig, Verdict,
    wire::{self, IdForm},
};

const MAX_STEPS: usize = 250;
/// One less than there are identities, so that a peer's number passes to another peer.
const PEERS: u8 = 4;

/// Runs commands, RPCs, stalls and time on a node and on a model made of sets.
///
/// Each valid message is delivered once and forwarded to exactly the mesh. Forgeries suppress nothing, no GRAFT breaks
/// a backoff, and no honest peer is penalised. In the end, every peer agrees with the node on topics and meshes.
pub fn gossip_operations(data: &[u8]) {
    let input = &mut Input::new(data);
    let [mode, seed] = input.array();
    let config = Config {
        signing: if mode % 4 == 0 { Signing::Signed } else { Signing::Unsigned },
        mesh_low: 2,
        mesh_size: 2,
        mesh_high: 2 + usize::from(mode >> 7),
        mesh_outbound: 1,
        prune_backoff: 6 * SECOND,
        unsubscribe_backoff: 2 * SECOND,
        max_backoff: 10 * SECOND,
        max_backoffs: if mode & 64 == 0 { 100 } else { 3 },
        max_topics: TOPICS.len() - usize::from(mode >> 2) % TOPICS.len(),
        max_queue_messages: 3,
        max_backlog_bytes: 2048,
        max_pending_messages: 3,
        // Longer than any run, so the model never forgets a message.
        seen_time: 10_000 * SECOND,
        idontwant_len: 0,
        ..Config::default()
    };
    let identities: [Identity; PEERS as usize + 1] = array::from_fn(|number| identity(number as u8));
    let model = Model::new(config.clone(), identities.iter().map(Identity::peer_id).collect());
    let mut run = Run { script: Script::new(config, seed), model, identities: &identities };
    for step in input.rest().as_chunks().0.iter().take(MAX_STEPS) {
        run.step(*step);
        run.model.check(&mut run.script);
    }
    run.model.links.keys().for_each(|peer| run.script.stall(*peer, false));
    run.script.wait(15 * SECOND);
    run.model.check(&mut run.script);
    run.model.check_at_rest(&run.script);
}

struct Run<'a> {
    script: Script,
    model: Model,
    identities: &'a [Identity],
}

impl Run<'_> {
    fn step(&mut self, [kind, peer, value]: [u8; 3]) {
        let Self { script, model, .. } = self;
        let (topic, flag, peer) = (TOPICS[usize::from(value) % TOPICS.len()], peer >= 128, peer % PEERS);
        match kind % 24 {
            0 | 1 if model.joined.len() == model.config.max_topics && !model.joined.contains_key(topic) => {
                assert!(script.run(|node, now| node.subscribe(now, topic)).is_err());
            }
            0 | 1 => {
                let is_new = model.joined.insert(topic, flag).is_none();
                let config = TopicConfig { validate: flag, ..TopicConfig::default() };
                assert_eq!(script.run(|node, now| node.subscribe_with(now, topic, config)), Ok(is_new));
            }
            2 => assert_eq!(script.run(|node, now| node.unsubscribe(now, topic)), model.joined.remove(topic).is_some()),
            3 => self.publish(topic),
            4 | 5 => self.judge(value),
            6 | 7 => script.wait(Duration::from_millis(u64::from(value) * if flag { 16 } else { 1 })),
            kind if model.links.contains_key(&peer) => self.act(peer, kind, topic, flag, value),
            _ => {
                let free = model.ids.iter().filter(|id| model.links.values().all(|link| link.id != **id));
                let id = *free.cycle().nth(value.into()).unwrap();
                let role = if flag { Role::Dialer } else { Role::Listener };
                script.connect_as(peer, id, role, &if value < 200 { MESHSUB_1_2 } else { MESHSUB_1_1 });
                model.links.insert(peer, ModelLink::new(id, IdForm::ALL[usize::from(value / 8) % IdForm::ALL.len()]));
            }
        }
    }

    /// Lets a connected peer do something.
    fn act(&mut self, peer: u8, kind: u8, topic: &'static str, flag: bool, value: u8) {
        let Self { script, model, .. } = self;
        let note = Note::remote(value);
        let (id, is_joined) = (model.id(note, model.links[&peer].form), model.joined.contains_key(topic));
        let link = model.links.get_mut(&peer).unwrap();
        match kind {
            8 if flag => {
                model.links.remove(&peer);
                model.pending.iter_mut().for_each(|pending| _ = pending.senders.remove(&peer));
                script.disconnect(peer);
            }
            8 => {
                link.requests.clear();
                link.fed.clear();
                script.reopen(peer);
            }
            9 => script.stall(peer, flag),
            10 | 11 => {
                link.has_announced = true;
                link.topics.insert(topic);
                script.send(peer, rpc().subscription(topic.as_bytes(), true));
            }
            12 => {
                link.has_announced = true;
                link.topics.remove(topic);
                link.mesh.remove(topic);
                script.send(peer, rpc().subscription(topic.as_bytes(), false));
            }
            13 => {
                // A GRAFT is honest if the peer does not know of the mesh link or of a backoff.
                let is_early = model.backoffs.get(&(link.id, topic)).is_some_and(|end| script.now < *end);
                model.guilty.extend((is_early || link.grafted.replace(topic).is_some()).then_some(link.id));
                link.topics.insert(topic);
                link.has_announced = true;
                link.mesh.extend((is_joined || link.told.contains(topic)).then_some(topic));
                script.send(peer, rpc().subscription(topic.as_bytes(), true).graft(topic.as_bytes()));
            }
            14 => {
                let seconds = if flag { u64::MAX } else { u64::from(value / 32) + 1 };
                link.mesh.remove(topic);
                if is_joined {
                    model.back_off(script.now, peer, topic, seconds);
                }
                script.send(peer, rpc().prune(topic.as_bytes(), seconds));
            }
            15 => {
                link.offered.extend((!model.seen.contains(&note)).then(|| id.clone()));
                script.send(peer, rpc().ihave(note.topic.as_bytes(), [id]));
            }
            16 => {
                let earlier = link.requests.iter().filter(|request| **request == note).count();
                let is_ignored = script.node.penalty(&link.id) >= model.config.ignore_penalty;
                if model.accepted.contains(&note) && earlier < model.config.max_answers_per_id && !is_ignored {
                    link.requests.push(note);
                    link.allowed.push(note);
                }
                script.send(peer, rpc().iwant([id]));
                // The request can stand for a subscription that was lost.
                if !link.has_announced && script.node.peers(note.topic).any(|id| id == link.id) {
                    link.topics.insert(note.topic);
                }
            }
            17 => {
                link.declined.insert(note, script.now);
                script.send(peer, rpc().idontwant([id]));
            }
            18 => {
                // A wrong signature, or one where none belongs; or an unknown field, which is only disputed.
                model.guilty.extend((flag && model.config.signing == Signing::Signed).then_some(link.id));
                let mut copy = self.encode(note);
                match (flag, self.model.config.signing) {
                    (true, Signing::Signed) => *copy.last_mut().unwrap() ^= 1,
                    (true, Signing::Unsigned) => copy.extend([0x2a, 0]),
                    (false, _) => copy.extend([0x38, 1]),
                }
                self.script.send(peer, rpc().message(&copy));
            }
            _ => {
                model.receive(script, peer, note);
                let message = self.encode(note);
                self.script.send(peer, rpc().message(&message));
            }
        }
    }

    fn encode(&self, note: Note) -> Vec<u8> {
        let (author, topic) = (&self.identities[usize::from(note.author)], note.topic.as_bytes());
        match self.model.config.signing {
            Signing::Signed => wire::signed(author, &RustCrypto, note.seqno(), topic, &note.data()),
            Signing::Unsigned => wire::unsigned(topic, &note.data()),
        }
    }

    fn publish(&mut self, topic: &'static str) {
        let Self { script, model, .. } = self;
        let note = Note::own(topic, script.node.stats().published.try_into().unwrap());
        let subscribers = model.links.iter().filter(|(_, link)| link.topics.contains(topic));
        let (stalled, ready): (Vec<u8>, Vec<u8>) = subscribers
            .map(|(peer, _)| *peer)
            .filter(|peer| !model.is_ignored(script, *peer))
            .partition(|peer| script.is_stalled(*peer));
        match script.run(|node, now| node.publish(now, topic, &note.data())) {
            Ok(told) => assert!((ready.len()..=ready.len() + stalled.len()).contains(&told)),
            Err(error) => return assert!(error == PublishError::QueuesFull && ready.is_empty() && !stalled.is_empty()),
        }
        model.record(note);
        model.accepted.insert(note);
        model.due.extend(ready.into_iter().map(|peer| (peer, note)));
    }

    fn judge(&mut self, value: u8) {
        let Self { script, model, .. } = self;
        let Some(index) = usize::from(value / 4).checked_rem(model.pending.len()) else { return };
        let Pending { note, ticket, senders, .. } = model.pending.remove(index);
        let verdict = [Verdict::Accept, Verdict::Accept, Verdict::Ignore, Verdict::Reject][usize::from(value % 4)];
        match verdict {
            Verdict::Accept => model.accept(script, note, &senders),
            Verdict::Reject => _ = model.rejected.insert(note),
            Verdict::Ignore => {}
        }
        assert_eq!([(); 2].map(|()| script.run(|node, now| node.judge(now, ticket.unwrap(), verdict))), [true, false]);
    }
}
