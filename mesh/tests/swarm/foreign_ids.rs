//! Honest peers of other implementations, which name messages differently.

use std::collections::{BTreeMap, BTreeSet};

use septa_core::{Instant, machine::Peer};
use septa_mesh::{
    adversary::{Adversary, Outbox, Tactic},
    gossip::wire::{Control, IdForm, Message, MessageId, Origin, RpcBuilder},
};
use sha2::{Digest, Sha256};

use crate::network::{INTERVAL, Network, SECOND, Settings, size};

/// Refuses every mesh, so that messages pass it only by IHAVE and IWANT.
#[derive(Default)]
struct Bridge {
    /// `None` for ids that Septa cannot read.
    form: Option<IdForm>,
    cache: BTreeMap<MessageId, Vec<u8>>,
    /// The peers that have offered an id of another form. rust-libp2p counts each such id as a broken promise.
    probed_by: BTreeSet<Peer>,
}

impl Tactic for Bridge {
    fn id(&self, origin: &Origin) -> MessageId {
        self.form.map_or_else(|| Sha256::digest(IdForm::Go.id(origin)).to_vec(), |form| form.id(origin))
    }

    fn handle_message(&mut self, _: Instant, _: Peer, message: Message<'_>, outbox: &mut Outbox) {
        let id = self.id(&message.origin().unwrap());
        if self.cache.insert(id.clone(), message.encoded.to_vec()).is_none() {
            outbox.broadcast(RpcBuilder::new().ihave(message.topic, [id]));
        }
    }

    fn handle_control(&mut self, _: Instant, peer: Peer, control: Control<'_>, outbox: &mut Outbox) {
        match control {
            Control::Graft { topic } => outbox.send(peer, RpcBuilder::new().prune(topic, 3600)),
            Control::IHave { ids, .. } => {
                for _ in ids.clone().filter(|id| IdForm::parse(id).map(|(form, _)| form) != self.form) {
                    assert!(self.probed_by.insert(peer), "a second id in another form than {:?}", self.form);
                }
                outbox.send(peer, RpcBuilder::new().iwant(ids.filter(|id| !self.cache.contains_key(*id))));
            }
            Control::IWant { ids } => ids.for_each(|id| outbox.send(peer, RpcBuilder::new().message(&self.cache[id]))),
            _ => {}
        }
    }
}

/// Sends messages of `authors` along the line 0, 1, bridge, 2, 3.
fn cross(form: Option<IdForm>, authors: [usize; 2]) {
    let mut net = Network::new(Settings::default(), 4, [Adversary::new(Bridge { form, ..Bridge::default() })]);
    [(0, 1), (1, 4), (4, 2), (2, 3)].into_iter().for_each(|(one, other)| net.swarm.connect(one, other));
    net.run(2 * SECOND);
    let messages = size(50, 600);
    for author in authors.into_iter().cycle().take(messages) {
        net.publish(author);
        net.run(INTERVAL);
    }
    let delays = net.finish();
    println!("ids of {form:?}: {delays}");
    assert_eq!((delays.missed(), net.total(|stats| stats.penalties)), (0, 0));
    // The bridge offers each message to both sides. Only an unreadable id hides that one side has it.
    assert_eq!(net.total(|stats| stats.asked) as usize, if form.is_some() { messages } else { 2 * messages });
}

#[test]
fn gossip_alone_crosses_a_peer_with_any_known_form_of_ids() {
    IdForm::ALL.into_iter().for_each(|form| cross(Some(form), [0, 3]));
}

#[test]
fn messages_offered_under_unreadable_ids_are_fetched() {
    cross(None, [1, 2]);
}
