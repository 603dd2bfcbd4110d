//! Tests of the machine through its public methods and its bytes. Peer `n` has `identity(n)`.

mod backlog;
mod control;
mod dependents;
mod explicit;
mod history;
mod ids;
mod long;
mod mesh;
mod penalties;
mod properties;
mod prune_exchange;
mod publishing;
mod queues;
mod rates;
mod receiving;
mod repair;
mod resumption;
mod scoring;
mod seen;
mod topics;
mod unannounced;
mod validation;

use alloc::{format, string::String, vec, vec::Vec};
use core::{ops::Range, time::Duration};

use septa_core::{
    PeerId, ProtocolId, Role,
    crypto::RustCrypto,
    machine::{Machine, Peer, Protocol},
    protocol::identify::{self, Info, RemoteInfo},
    testing::identity,
};
use sha2::{Digest, Sha256};

use super::{
    wire::{IdForm, MessageId, Origin},
    *,
};
use crate::testing::fuzz::scripted_gossip::{OWN, SECOND, Script, Sent, UNIX_NANOS, node, rpc};

const TOPIC: &str = "news";
const NEWS: &[u8] = TOPIC.as_bytes();
/// An author that is not connected.
const AUTHOR: u8 = 200;
const TICK: Duration = Duration::from_nanos(1);
const NOBODY: [u8; 0] = [];
const NOTHING: [u64; 0] = [];

fn peer_id(number: u8) -> PeerId {
    identity(number).peer_id()
}

/// A payload of `len` bytes that begins with `number`.
fn payload(number: u64, len: usize) -> Vec<u8> {
    [&number.to_be_bytes()[..], &vec![0; len - 8]].concat()
}

fn number_of(payload: &[u8]) -> u64 {
    u64::from_be_bytes(*payload.first_chunk().unwrap())
}

/// A signed message whose payload begins with its sequence number.
fn signed_by(author: u8, seqno: u64, len: usize) -> Vec<u8> {
    wire::signed(&identity(author), &RustCrypto, seqno, NEWS, &payload(seqno, len))
}

fn signed(seqno: u64) -> Vec<u8> {
    signed_by(AUTHOR, seqno, 8)
}

/// Changes the payload and keeps id and signature.
fn forged(mut message: Vec<u8>) -> Vec<u8> {
    message[45] ^= 1;
    message
}

fn id_in(form: IdForm, seqno: u64) -> MessageId {
    form.id(&Origin { author: peer_id(AUTHOR), seqno })
}

fn id(seqno: u64) -> MessageId {
    id_in(IdForm::Go, seqno)
}

fn ids(seqnos: Range<u64>) -> impl Iterator<Item = MessageId> {
    let author = peer_id(AUTHOR);
    seqnos.map(move |seqno| IdForm::Go.id(&Origin { author, seqno }))
}

/// Settings for tests with many messages, which signatures would slow down.
fn unsigned() -> Config {
    Config { signing: Signing::Unsigned, ..Config::default() }
}

/// An unsigned message that makes a frame of exactly `len` bytes.
fn sized(number: u64, len: usize) -> Vec<u8> {
    let mut messages = (10..18).map(|overhead| wire::unsigned(NEWS, &payload(number, len - overhead)));
    messages.find(|message| wire::field_len(message.len()) == len).unwrap()
}

fn content_id(message: &[u8]) -> MessageId {
    Sha256::digest(wire::Message::decode(message).unwrap().data).to_vec()
}

/// Settings under which messages travel only by IHAVE and IWANT.
fn meshless(config: Config) -> Config {
    Config { mesh_size: 0, mesh_low: 0, mesh_high: 0, mesh_outbound: 0, ..config }
}

/// A node on [`TOPIC`] with `peers` subscribers that dialed it and have shown go's ids. The first 5 are in the mesh.
fn joined(config: Config, peers: u8) -> Script {
    joined_with(config, peers, |node| node)
}

/// Works like [`joined`], with optional parts switched on.
fn joined_with(config: Config, peers: u8, extend: impl FnOnce(Gossip) -> Gossip) -> Script {
    let mut script = Script::new(config, 1);
    script.node = extend(script.node);
    script.subscribe();
    for peer in 0..peers {
        script.join(peer);
        if script.node.config().message_id.is_none() {
            script.send(peer, rpc().idontwant([id(0)]));
        }
    }
    script.wait(5 * SECOND);
    script.sent.clear();
    script
}

impl Script {
    fn connect(&mut self, peer: u8) {
        self.connect_as(peer, peer_id(peer), Role::Listener, &MESHSUB_1_2);
    }

    /// Connects a peer that subscribes to [`TOPIC`].
    fn join(&mut self, peer: u8) {
        self.connect(peer);
        self.send(peer, rpc().subscription(NEWS, true));
    }

    /// Has a connected peer name its agent and protocols.
    fn identify(&mut self, peer: u8, agent: &str, protocols: &[ProtocolId]) {
        let (key, agent_version) = (identity(peer).public_key().clone(), Some(agent.into()));
        let info =
            Info { public_key: Some(key.clone()), agent_version, protocols: protocols.into(), ..Info::default() };
        let (mut writer, mut bytes) = (identify::Listener::with_omissions(&info).unwrap().0, [0; 256]);
        let (len, mut reader) = (writer.poll_transmit(&mut bytes), identify::Dialer::new(key, self.now));
        let received = reader.handle_recv(&bytes[..len]).unwrap().or_else(|| reader.handle_eof().unwrap()).unwrap();
        let mut remote = RemoteInfo::default();
        let ticket = remote.ticket();
        remote.identified(ticket, &received);
        self.run(|node, now| node.handle_identified(now, &peer_id(peer), &remote));
    }

    fn subscribe(&mut self) {
        self.subscribe_with(TopicConfig::default());
    }

    fn subscribe_with(&mut self, config: TopicConfig) {
        self.run(|node, now| node.subscribe_with(now, TOPIC, config)).unwrap();
    }

    fn unsubscribe(&mut self) {
        assert!(self.run(|node, now| node.unsubscribe(now, TOPIC)));
    }

    /// Joins and leaves `count` other topics.
    fn visit_topics(&mut self, count: usize) {
        for topic in (0..count).map(|n| format!("{n:03}")) {
            self.run(|node, now| node.subscribe(now, &topic)).unwrap();
            self.run(|node, now| node.unsubscribe(now, &topic));
        }
    }

    fn publish(&mut self, number: u64, len: usize) -> Result<usize, PublishError> {
        self.run(|node, now| node.publish(now, TOPIC, &payload(number, len)))
    }

    fn relay(&mut self, peer: u8, message: &[u8]) {
        self.send(peer, rpc().message(message));
    }

    fn mesh(&self) -> Vec<u8> {
        self.node.mesh(TOPIC).map(|id| (0..OWN).find(|number| peer_id(*number) == id).unwrap()).collect()
    }

    fn penalty(&self, peer: u8) -> u32 {
        self.node.penalty(&peer_id(peer))
    }

    /// Takes everything that was sent to the peer.
    fn take(&mut self, peer: u8) -> Vec<Sent> {
        take(&mut self.sent, |(_, to, sent)| (*to == peer).then(|| sent.clone()))
    }

    /// Takes the entries equal to `entry`, and returns their recipients in ascending order.
    fn got(&mut self, entry: Sent) -> Vec<u8> {
        let mut peers = take(&mut self.sent, |(_, to, sent)| (*sent == entry).then_some(*to));
        peers.sort_unstable();
        peers
    }

    fn grafted(&mut self) -> Vec<u8> {
        self.got(Sent::Graft(TOPIC.into()))
    }

    fn pruned(&mut self, seconds: u64) -> Vec<u8> {
        self.got(Sent::Prune(TOPIC.into(), seconds))
    }

    /// Takes the messages sent to the peer, and returns their numbers.
    fn copies(&mut self, peer: u8) -> Vec<u64> {
        take(&mut self.sent, |(_, to, sent)| match sent {
            Sent::Message(message) if *to == peer => Some(number_of(wire::Message::decode(message).unwrap().data)),
            _ => None,
        })
    }

    /// Takes the ids offered to the peer.
    fn offers(&mut self, peer: u8) -> Vec<MessageId> {
        take(&mut self.sent, |(_, to, sent)| match sent {
            Sent::IHave(id) if *to == peer => Some(id.clone()),
            _ => None,
        })
    }

    /// Takes the delivered messages, and returns their numbers.
    fn delivered(&mut self) -> Vec<u64> {
        take(&mut self.events, |event| if let Event::Message(new) = event { Some(number_of(&new.data)) } else { None })
    }

    /// Takes the losses that have begun.
    fn losses(&mut self) -> Vec<Loss> {
        take(&mut self.events, |event| if let Event::LossBegan { cause, .. } = event { Some(*cause) } else { None })
    }
}

/// Removes the items for which `pick` has a result, and returns the results.
fn take<T, U>(items: &mut Vec<T>, pick: impl Fn(&T) -> Option<U>) -> Vec<U> {
    let mut taken = Vec::new();
    items.retain(|item| pick(item).map(|result| taken.push(result)).is_none());
    taken
}
