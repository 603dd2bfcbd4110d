//! Peer exchange in PRUNE.

use core::mem;

use septa_core::{
    Multiaddr,
    machine::{Arrival, Wish},
    testing::swarm,
};

use super::{wire::PeerInfo, *};
use crate::exchange::fixtures::{addr, info, record};

const PUBLIC: [u8; 4] = [198, 51, 100, 1];
const PRIVATE: [u8; 4] = [10, 0, 0, 1];

fn with_scoring(node: Gossip) -> Gossip {
    node.with_prune_exchange().with_scoring(Scoring::default()).unwrap()
}

impl Script {
    /// Connects a subscriber that has signed `addrs`.
    fn join_at(&mut self, peer: u8, addrs: &[Multiaddr]) {
        let info = Some(info(record(peer, addrs)));
        self.arrive(peer, &MESHSUB_1_2, &Arrival::new(peer_id(peer), Role::Listener, addrs[0].clone(), [0; 32], info));
        self.send(peer, rpc().subscription(NEWS, true));
    }

    /// Returns the peers that a GRAFT is answered with, and whether each has a record.
    fn refusal(&mut self, peer: u8) -> Vec<(PeerId, bool)> {
        self.send(peer, rpc().graft(NEWS));
        assert_eq!(self.pruned(60), [peer]);
        self.listed.sort_by_key(|(_, has_record)| *has_record);
        mem::take(&mut self.listed)
    }

    /// Sends a PRUNE with these peers, and returns the commands that it causes.
    fn name<'a>(&mut self, source: u8, peers: impl IntoIterator<Item = PeerInfo<'a>>) -> Vec<Wish> {
        let mut list = Vec::new();
        for peer in peers {
            peer.encode_to(&mut list);
        }
        self.send(source, rpc().prune_with_peers(NEWS, 1, &list));
        mem::take(&mut self.commands)
    }
}

fn strangers(numbers: Range<usize>) -> impl Iterator<Item = PeerInfo<'static>> {
    numbers.map(|number| PeerInfo { id: swarm::peer_id(number), record: None })
}

#[test]
fn a_full_mesh_names_fit_subscribers_once_and_keeps_private_records_private() {
    let mut s = joined_with(meshless(Config::default()), 3, with_scoring);
    s.set_score(1, -1.0);
    s.node.add_explicit_peer(s.now, peer_id(2)).unwrap();
    s.connect(3);
    s.join_at(4, &[addr(PRIVATE)]);
    s.join_at(5, &[addr(PUBLIC)]);

    assert_eq!(s.refusal(0), [(peer_id(4), false), (peer_id(5), true)]);
    for peer in 0..3 {
        assert_eq!(s.refusal(peer), []);
    }
}

#[test]
fn a_prune_names_at_most_16_peers_and_stays_readable_for_rust() {
    for (addrs, expected) in [(1, 16), (250, 3)] {
        let mut s = joined_with(meshless(Config::default()), 1, Gossip::with_prune_exchange);
        s.node.subscribe(s.now, "other").unwrap();
        let addrs: Vec<_> = (1..=addrs).map(|last| addr([198, 51, 100, last])).collect();
        for peer in 1..20 {
            s.join_at(peer, &addrs);
            s.send(peer, rpc().subscription(b"other", true));
        }
        s.send(0, rpc().graft(NEWS).graft(b"other"));
        assert_eq!(s.listed.len(), 2 * expected);
    }
}

#[test]
fn leaving_a_topic_names_peers_and_naming_dials_them_only_with_the_exchange() {
    for is_on in [false, true] {
        let mut s = joined_with(Config::default(), 2, |node| if is_on { node.with_prune_exchange() } else { node });
        assert_eq!(s.name(0, strangers(0..1)).len(), usize::from(is_on));
        s.unsubscribe();
        assert_eq!(s.listed.len(), usize::from(is_on));
        assert_eq!(s.name(0, strangers(1..2)), []);
    }
}

#[test]
fn a_named_peer_is_dialed_at_up_to_8_addresses_that_it_has_signed() {
    let mut s = joined_with(Config::default(), 2, Gossip::with_prune_exchange);
    let public: Vec<_> = (1..=9).map(|last| addr([198, 51, 100, last])).collect();
    let genuine = record(7, &[&[addr(PRIVATE)], &public[..]].concat());
    let mut forgery = record(9, &public).envelope().to_vec();
    *forgery.last_mut().unwrap() ^= 1;
    let named =
        [(7, Some(genuine.envelope())), (8, Some(genuine.envelope())), (9, Some(&forgery)), (1, None), (OWN, None)];

    let peer = peer_id(7);
    let learned = public[..8].iter().map(|addr| Wish::Learn { peer, addr: addr.clone(), source: Some(peer_id(0)) });
    let expected: Vec<_> = learned.chain([Wish::Connect(peer)]).collect();
    assert_eq!(s.name(0, named.map(|(number, record)| PeerInfo { id: peer_id(number), record })), expected);
}

#[test]
fn peers_are_taken_only_from_a_trusted_source_and_for_a_mesh_with_room() {
    let mut s = joined_with(Config::default(), 7, with_scoring);
    s.set_score(6, 0.9);
    assert_eq!(s.name(6, strangers(0..1)), []);
    s.set_score(6, 1.0);
    assert_eq!(s.name(6, strangers(0..1)), [Wish::Connect(swarm::peer_id(0))]);
    s.send(5, rpc().graft(NEWS));
    assert_eq!(s.name(6, strangers(1..2)), []);
}

#[test]
fn in_a_minute_one_source_causes_16_dials_and_all_cause_128() {
    let mut s = joined_with(Config::default(), 9, Gossip::with_prune_exchange);
    assert_eq!([0..10, 0..10, 10..20].map(|numbers| s.name(0, strangers(numbers)).len()), [10, 0, 6]);
    for source in 1..9 {
        assert_eq!(s.name(source, strangers(0..20)).len(), if source < 8 { 16 } else { 0 });
        s.disconnect(source);
    }
    s.wait(60 * SECOND);
    assert_eq!(s.name(0, strangers(0..20)).len(), 16);
}
