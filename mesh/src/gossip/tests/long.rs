//! RPCs and messages beyond the lengths that every implementation reads.

use septa_core::machine::{Arrival, Out, Violation};

use super::*;

const MIB: usize = 1024 * 1024;

impl Script {
    /// Hands the node the first `count` bytes of an RPC, in parts of `step` bytes.
    fn stream(&mut self, peer: u8, frame: &[u8], count: usize, step: usize) -> Result<(), Violation> {
        frame[..count].chunks(step).enumerate().try_for_each(|(index, part)| {
            let peer = Peer::new(peer.into());
            self.run(|node, now| node.handle_part(now, peer, index * step, frame.len(), part.to_vec().into()))
        })
    }

    fn stream_all(&mut self, peer: u8, frame: &[u8]) {
        self.stream(peer, frame, frame.len(), 65_536).unwrap();
    }
}

#[test]
fn an_rpc_of_any_length_is_delivered_and_forwarded() {
    let (mut s, mut frame) = (joined(unsigned(), 2), rpc());
    (0..300).for_each(|n| _ = frame.message(&sized(n, 20_000)));
    s.stream_all(0, &frame.prune(NEWS, 60).finish());
    assert_eq!([s.delivered(), s.copies(1)], [(); 2].map(|()| Vec::from_iter(0..300)));
    assert_eq!((s.losses(), s.penalty(0), s.mesh()), (vec![], 0, vec![1]));
}

#[test]
fn the_boundaries_of_parts_do_not_matter() {
    // Unknown fields of each type.
    let unknown = [&[0x20, 0x80, 1][..], &[0x21; 9], &[0x25; 5], &[0x22, 0]].concat();
    let frame = [rpc().message(&sized(1, 200)).finish(), unknown, rpc().message(&sized(2, 20)).finish()].concat();
    for step in 1..40 {
        let mut s = joined(unsigned(), 1);
        s.stream(0, &frame, frame.len(), step).unwrap();
        assert_eq!(s.delivered(), [1, 2]);
    }
}

#[test]
fn a_message_that_is_too_long_is_reported_and_costs_no_other() {
    let mut s = joined(unsigned(), 1);
    s.stream_all(0, &rpc().message(&sized(1, 20)).message(&sized(2, 5 * MIB)).message(&sized(3, 20)).finish());
    assert_eq!((s.delivered(), s.losses(), s.penalty(0)), (vec![1, 3], vec![Loss::TooLong], 0));
}

#[test]
fn a_stream_can_end_within_an_entry_and_an_rpc_cannot() {
    let (mut s, frame) = (joined(unsigned(), 1), rpc().message(&sized(1, 200)).finish());
    assert_eq!(s.stream(0, &frame[..199], 199, 50), Err(Violation));
    s.stream(0, &frame, 100, 50).unwrap();
    s.stream_all(0, &frame);
    assert_eq!(s.delivered(), [1]);
}

/// A node whose peer 1 is go-libp2p.
fn beside_go(config: Config) -> Script {
    let mut s = joined(config, 2);
    s.identify(1, "go-libp2p", &[]);
    s.long_readers.push(1);
    s
}

#[test]
fn a_long_message_is_forwarded_and_offered_only_to_peers_that_read_it() {
    let floodsub = [ProtocolId::from_static("/floodsub/1.0.0")];
    let lens = [57_345, MIB, MIB + 1, MIB + 1344, MIB + 1345];
    for (agent, protocols, count) in [
        ("js-libp2p/3.3.11 node/20", &[][..], 4),
        ("example.org/chat@v1.0.0", &[], 2),
        ("py-libp2p/0.8.1", &[], 2),
        ("own", &floodsub, 2),
        ("own", &[], 0),
        ("rust-libp2p/0.48.0", &floodsub, 0),
        ("septa/0.1.0", &[], 0),
    ] {
        // Peer 5 is outside the mesh.
        let mut s = joined(unsigned(), 6);
        s.long_readers = vec![1, 5];
        [1, 5].into_iter().for_each(|peer| s.identify(peer, agent, protocols));
        lens.into_iter().for_each(|len| s.relay(0, &sized(len as u64, len)));
        s.wait(SECOND);
        let offers = s.offers(5);
        s.send(5, rpc().iwant(lens.map(|len| content_id(&sized(len as u64, len)))));
        let expected = Vec::from_iter(lens[..count].iter().map(|len| *len as u64));
        assert_eq!((offers.len(), [s.copies(1), s.copies(5)]), (count, [expected.clone(), expected]), "{agent}");
        assert_eq!((s.delivered().len(), s.losses()), (5, vec![Loss::TooLongToForward]));
    }
}

#[test]
fn a_septa_node_announces_how_much_it_reads() {
    for (max_message_len, copies) in [(56_000, vec![1]), (1000, vec![])] {
        let (mut s, mut out) = (joined(unsigned(), 2), Out::unframed());
        let mut other = node(Config { max_message_len, ..unsigned() }, 1, 1);
        let arrival = Arrival::new(peer_id(OWN), Role::Dialer, "/ip4/192.0.2.1/tcp/1".parse().unwrap(), [0; 32], None);
        other.handle_peer(s.now, Peer::new(0), &MESHSUB_1_2, &arrival);
        other.poll_message(s.now, Peer::new(0), &mut out);
        s.run(|node, now| node.handle_message(now, Peer::new(1), out.drain().next().unwrap())).unwrap();
        s.long_readers.push(1);
        s.relay(0, &sized(1, MIB + 1344));
        assert_eq!(s.copies(1), copies);
    }
}

#[test]
fn long_messages_wait_in_the_cache_and_displace_no_others() {
    for (pause, copies, losses) in [(1, vec![0, 1, 2, 3, 4], vec![]), (6, vec![0, 2, 4], vec![Loss::QueueFull])] {
        let mut s = beside_go(unsigned());
        s.stall(1, true);
        (0..5).for_each(|n| s.relay(0, &sized(n, [20, 300_000][n as usize % 2])));
        assert!(s.node.memory().queued_bytes < 4096);
        s.wait(pause * SECOND);
        s.stall(1, false);
        s.wait(TICK);
        assert_eq!((s.copies(1), s.losses()), (copies, losses));
    }
}

#[test]
fn incomplete_messages_beyond_1_mib_have_32_mib_in_all() {
    let (mut s, frame) = (joined(unsigned(), 9), rpc().message(&sized(1, 4 * MIB)).finish());
    (1..9).for_each(|peer| s.stream(peer, &frame, 4 * MIB - 100, MIB).unwrap());
    s.stream_all(0, &frame);
    s.stream_all(0, &rpc().message(&sized(2, MIB)).finish());
    assert_eq!((s.delivered(), s.losses()), (vec![2], vec![Loss::TooLong, Loss::TooLongToForward]));
    s.disconnect(8);
    s.stream_all(0, &frame);
    assert_eq!(s.delivered(), [1]);
}

#[test]
fn js_is_asked_for_a_sixth_of_its_offers_at_a_time() {
    for (agent, portions) in [("chat/1.0.0 node/20.19.0", vec![20; 6]), ("go-libp2p", vec![120])] {
        let mut s = joined(Config::default(), 1);
        s.identify(0, agent, &[]);
        s.stall(0, true);
        s.send(0, rpc().ihave(NEWS, ids(1..121)));
        assert_eq!(Vec::from_iter(core::iter::from_fn(|| s.read_one(0).then(|| s.take(0).len()))), portions);
    }
}
