//! The scores of all peers.

use alloc::{collections::BTreeMap, vec::Vec};

use septa_core::{
    Instant, PeerId,
    machine::Arrival,
    node::{Prefix, leading_ip},
};

use super::{
    Conduct, Scorer, Scoring, Threshold, TopicScoring,
    record::{Counts, Parameters, Record},
};
use crate::gossip::state::{
    keys::{IdKey, TopicKey},
    peer_set::{PeerSet, Slot},
};

/// Maximum number of disconnected peers with a score. Stops changing identities from filling memory. At the limit, the
/// score nearest to 0 is forgotten, so that small offences cannot flush out a large one.
const MAX_ABSENT: usize = 4096;
/// Maximum number of a peer's promises that are followed up at once. Stops floods of IHAVE from filling memory.
const MAX_PROMISES: usize = 32;

struct Connected {
    id: PeerId,
    /// `None` if the peer is exempt from the rule for colocation.
    address: Option<Prefix>,
    record: Record,
    /// A lower bound of the score. Deliveries only raise a score, so a message need not compute it.
    floor: f64,
    /// The requested messages, each with its deadline.
    promises: Vec<(Instant, TopicKey, IdKey)>,
}

impl Connected {
    fn refresh(&mut self, parameters: &Parameters) {
        self.floor = self.record.score(parameters);
    }
}

/// A disconnected peer. Its counts do not decay.
struct Absent {
    record: Record,
    score: f64,
    expiry: Instant,
}

pub(crate) struct Scores {
    parameters: Parameters,
    /// By slot.
    connected: Vec<Option<Connected>>,
    absent: BTreeMap<PeerId, Absent>,
    next_decay: Instant,
}

impl Scores {
    pub(crate) fn new(now: Instant, general: Scoring) -> Self {
        Self {
            next_decay: now.saturating_add(general.decay_interval),
            parameters: Parameters { general, topics: BTreeMap::new() },
            connected: Vec::new(),
            absent: BTreeMap::new(),
        }
    }

    pub(crate) fn absent_len(&self) -> usize {
        self.absent.len()
    }

    pub(crate) fn promises_len(&self) -> usize {
        self.connected.iter().flatten().map(|peer| peer.promises.len()).sum()
    }

    pub(crate) fn score_of(&self, id: &PeerId) -> f64 {
        match self.connected.iter().flatten().find(|peer| peer.id == *id) {
            Some(peer) => peer.record.score(&self.parameters),
            None => self.absent.get(id).map_or(0.0, |peer| peer.score),
        }
    }

    pub(crate) fn set_topic(&mut self, key: TopicKey, topic: TopicScoring) {
        if topic.topic_weight == 0.0 {
            self.parameters.topics.remove(&key);
        } else {
            self.parameters.topics.insert(key, topic);
        }

        for peer in self.connected.iter_mut().flatten() {
            peer.record.conform(&self.parameters);
            peer.refresh(&self.parameters);
        }
        for peer in self.absent.values_mut() {
            peer.record.conform(&self.parameters);
            peer.score = peer.record.score(&self.parameters);
        }
    }

    pub(crate) fn set_application_score(&mut self, now: Instant, id: PeerId, score: f64) {
        if let Some(peer) = self.connected.iter_mut().flatten().find(|peer| peer.id == id) {
            peer.record.application = score;
            return peer.refresh(&self.parameters);
        }

        // An application that sets its scores regularly must not prolong the retention of the counts.
        let expiry = self.absent.get(&id).map_or(now, |peer| peer.expiry);
        let mut record = self.take_absent(&id);
        record.application = score;
        self.keep_absent(expiry, id, record);
    }

    fn get(&self, slot: Slot) -> Option<&Connected> {
        self.connected.get(slot)?.as_ref()
    }

    fn take_absent(&mut self, id: &PeerId) -> Record {
        self.absent.remove(id).map(|peer| peer.record).unwrap_or_default()
    }

    fn keep_absent(&mut self, expiry: Instant, id: PeerId, record: Record) {
        if record.is_blank() {
            return;
        }
        if self.absent.len() >= MAX_ABSENT
            && let Some((&least, _)) = self.absent.iter().min_by(|a, b| a.1.score.abs().total_cmp(&b.1.score.abs()))
        {
            self.absent.remove(&least);
        }
        self.absent.insert(id, Absent { score: record.score(&self.parameters), record, expiry });
    }

    fn connect(&mut self, slot: Slot, Arrival { id, remote, .. }: &Arrival) {
        let whitelist = &self.parameters.general.ip_colocation_factor_whitelist;
        let address = leading_ip(remote)
            .filter(|ip| !remote.is_circuit() && !ip.to_canonical().is_loopback())
            .filter(|ip| !whitelist.iter().any(|network| network.contains(*ip)))
            .map(Prefix::host);
        let record = self.take_absent(id);
        let peer = Connected { id: *id, address, floor: record.score(&self.parameters), record, promises: Vec::new() };

        if let Some(place) = self.connected.get_mut(slot) {
            *place = Some(peer);
        } else {
            self.connected.resize_with(slot, || None);
            self.connected.push(Some(peer));
        }
        self.count_colocated(address);
    }

    fn disconnect(&mut self, now: Instant, slot: Slot) {
        let Some(mut peer) = self.connected.get_mut(slot).and_then(Option::take) else { return };
        peer.record.disconnect(&self.parameters);
        self.keep_absent(now.saturating_add(self.parameters.general.retain_score), peer.id, peer.record);
        self.count_colocated(peer.address);
    }

    fn count_colocated(&mut self, address: Option<Prefix>) {
        if address.is_none() {
            return;
        }
        let count = self.connected.iter().flatten().filter(|peer| peer.address == address).count();
        for peer in self.connected.iter_mut().flatten().filter(|peer| peer.address == address) {
            peer.record.colocated = count;
            peer.refresh(&self.parameters);
        }
    }

    /// Returns the peers with their scores, the best first. Equal ones keep their order.
    fn ranked(&self, slots: impl Iterator<Item = Slot>) -> Vec<(Slot, f64)> {
        let mut ranked: Vec<_> = slots.map(|slot| (slot, self.score(slot))).collect();
        ranked.sort_by(|a, b| b.1.total_cmp(&a.1));
        ranked
    }
}

impl Scorer for Scores {
    fn table(&self) -> &Scores {
        self
    }

    fn table_mut(&mut self) -> &mut Scores {
        self
    }

    fn score(&self, slot: Slot) -> f64 {
        self.get(slot).map_or(0.0, |peer| peer.record.score(&self.parameters))
    }

    fn is_below(&self, slot: Slot, threshold: Threshold) -> bool {
        let general = &self.parameters.general;
        let limit = match threshold {
            Threshold::Mesh => 0.0,
            Threshold::Gossip => general.gossip_threshold,
            Threshold::Publish => general.publish_threshold,
            Threshold::Graylist => general.graylist_threshold,
            Threshold::PeerExchange => general.accept_px_threshold,
        };
        self.get(slot).is_some_and(|peer| peer.floor < limit && peer.record.score(&self.parameters) < limit)
    }

    fn weighs_invalid(&self, topic: TopicKey) -> bool {
        self.parameters.topics.get(&topic).is_some_and(|topic| topic.invalid_message_deliveries_weight < 0.0)
    }

    fn observe(&mut self, now: Instant, slot: Slot, conduct: Conduct<'_>) {
        let parameters = &self.parameters;
        let Some(Some(peer)) = self.connected.get_mut(slot) else {
            if let Conduct::Connected(connection_info) = conduct {
                self.connect(slot, connection_info);
            }
            return;
        };

        match conduct {
            Conduct::Connected(_) => {}
            Conduct::Disconnected => return self.disconnect(now, slot),
            Conduct::JoinedMesh(topic) => peer.record.update(parameters, topic, |counts, _| counts.join_mesh(now)),
            Conduct::LeftMesh(topic) => peer.record.update(parameters, topic, Counts::leave_mesh),
            Conduct::InvalidMessage(topic) => peer.record.update(parameters, topic, Counts::add_invalid),
            Conduct::Misbehaved(count) => peer.record.misbehaviour += f64::from(count),
            Conduct::Promised(topic, id) => {
                if peer.promises.len() < MAX_PROMISES && peer.promises.iter().all(|(.., known)| *known != id) {
                    peer.promises.push((now.saturating_add(parameters.general.iwant_followup_time), topic, id));
                }
                return;
            }
            Conduct::Answered(id) => return peer.promises.retain(|(.., known)| *known != id),
        }
        peer.refresh(parameters);
    }

    fn blame_absent(&mut self, now: Instant, peer: PeerId, topic: TopicKey) {
        let mut record = self.take_absent(&peer);
        record.update(&self.parameters, topic, Counts::add_invalid);
        self.keep_absent(now.saturating_add(self.parameters.general.retain_score), peer, record);
    }

    fn credit(&mut self, now: Instant, slot: Slot, topic: TopicKey, accepted_at: Option<Instant>) {
        let Some(Some(peer)) = self.connected.get_mut(slot) else { return };
        peer.record.update(&self.parameters, topic, |counts, topic| {
            if accepted_at.is_none_or(|at| now <= at.saturating_add(topic.mesh_message_deliveries_window)) {
                counts.add_delivery(topic, accepted_at.is_none());
            }
        });
    }

    fn settle_promises(&mut self, now: Instant, is_broken: &dyn Fn(Slot, TopicKey, IdKey) -> bool) {
        for (slot, peer) in self.connected.iter_mut().enumerate() {
            let Some(peer) = peer else { continue };
            let due = peer.promises.partition_point(|(deadline, ..)| *deadline < now);
            let broken = peer.promises.drain(..due).filter(|(_, topic, id)| is_broken(slot, *topic, *id)).count();
            if broken > 0 {
                peer.record.misbehaviour += broken as f64;
                peer.refresh(&self.parameters);
            }
        }
    }

    fn put_best_first(&self, members: &mut [Slot]) {
        let ranked = self.ranked(members.iter().copied());
        let best = || ranked.iter().take(self.parameters.general.retain_scores);
        members.sort_by_key(|member| best().position(|(slot, _)| slot == member).unwrap_or(usize::MAX));
    }

    fn opportunity(&self, heartbeat: u64, mesh: &PeerSet) -> Option<(f64, usize)> {
        let general = &self.parameters.general;
        if !heartbeat.is_multiple_of(general.opportunistic_graft_ticks) || mesh.len() < 2 {
            return None;
        }
        let (_, median) = self.ranked(mesh.iter()).into_iter().nth_back(mesh.len() / 2)?;
        (median < general.opportunistic_graft_threshold).then_some((median, general.opportunistic_graft_peers))
    }

    fn next_decay(&self) -> Instant {
        self.next_decay
    }

    fn decay(&mut self, now: Instant) {
        // A node that was suspended has received nothing, so making up for missed decays would blame its mesh peers.
        let interval = self.parameters.general.decay_interval;
        let on_schedule = self.next_decay.saturating_add(interval);
        self.next_decay = if now < on_schedule { on_schedule } else { now.saturating_add(interval) };

        for peer in self.connected.iter_mut().flatten() {
            peer.record.decay(now, &self.parameters);
            peer.refresh(&self.parameters);
        }
        for peer in self.absent.values_mut().filter(|peer| peer.expiry <= now) {
            peer.record.clear_counts();
            peer.score = peer.record.score(&self.parameters);
        }
        self.absent.retain(|_, peer| !peer.record.is_blank());
    }
}
