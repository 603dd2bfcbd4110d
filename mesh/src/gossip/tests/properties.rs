//! What holds for any input. Seeds are fixed; `SEPTA_GOSSIP_RUNS` multiplies their number.

use septa_core::{Seed, SeedStream, testing::swarm::Swarm};

use super::*;
use crate::testing::fuzz::{gossip_operations, gossip_scoring::gossip_scoring};

fn for_seeds(count: u64, mut test: impl FnMut(&mut SeedStream)) {
    let factor = std::env::var("SEPTA_GOSSIP_RUNS").map_or(1, |runs| runs.parse().unwrap());
    for seed in 0..count * factor {
        // Shown only if the test fails.
        std::println!("seed {seed}");
        test(&mut Seed::from_bytes(Sha256::digest(seed.to_be_bytes()).into()).public_stream());
    }
}

fn below(rng: &mut SeedStream, end: usize) -> usize {
    (rng.next_u64() % end as u64) as usize
}

#[test]
fn random_operations_match_the_model() {
    for_seeds(300, |rng| {
        let mut input = [0; 752];
        rng.fill(&mut input);
        gossip_operations(&input);
    });
}

#[test]
fn random_operations_keep_the_rules_of_scoring() {
    for_seeds(100, |rng| {
        let mut input = [0; 751];
        rng.fill(&mut input);
        gossip_scoring(&input);
    });
}

#[test]
fn meshes_are_symmetric_after_quiet_heartbeats() {
    const NODES: usize = 24;
    let ids = Vec::from_iter((0..NODES as u8).map(peer_id));
    for_seeds(20, |rng| {
        let nodes = (0..NODES as u8).map(|number| node(Config::default(), number, below(rng, 256) as u8));
        let mut swarm = Swarm::new(nodes, SECOND / 20).with_peer_ids(ids.clone());
        for _ in 0..800 {
            let (one, now) = (below(rng, NODES), swarm.now());
            let other = (one + 1 + below(rng, NODES - 1)) % NODES;
            match below(rng, 16) {
                0 => swarm.disconnect(one, other),
                1 => _ = swarm.machine_mut(one).unsubscribe(now, TOPIC),
                2..8 => _ = swarm.machine_mut(one).subscribe(now, TOPIC),
                _ => swarm.connect(one, other),
            }
            swarm.run(Duration::from_millis(below(rng, 40) as u64));
        }
        swarm.run(200 * SECOND);
        for (node, id) in swarm.machines().iter().zip(&ids) {
            let is_joined = node.topics().next().is_some();
            assert!(!is_joined || (1..=12).contains(&node.mesh(TOPIC).count()));
            assert_eq!(node.stats().penalties, 0);
            for (other, other_id) in swarm.machines().iter().zip(&ids) {
                assert_eq!(node.mesh(TOPIC).any(|peer| peer == *other_id), other.mesh(TOPIC).any(|peer| peer == *id));
            }
        }
    });
}

#[test]
fn any_order_and_duplication_of_inputs_delivers_and_forwards_each_message_once() {
    let inputs = Vec::from_iter((1..=6).flat_map(|n| {
        [
            (0, rpc().message(&signed(n)).clone()),
            (1, rpc().message(&signed(n)).graft(NEWS).clone()),
            (1, rpc().ihave(NEWS, [id(n)]).subscription(NEWS, true).clone()),
            (0, rpc().idontwant([id(n)]).iwant([id(n)]).clone()),
            (2, rpc().message(&forged(signed(n))).clone()),
        ]
    }));
    for_seeds(50, |rng| {
        let mut s = joined(Config::default(), 4);
        let mut inputs = Vec::from_iter(inputs.iter().flat_map(|input| vec![input.clone(); 1 + below(rng, 3)]));
        while !inputs.is_empty() {
            let (peer, mut rpc) = inputs.swap_remove(below(rng, inputs.len()));
            s.send(peer, &mut rpc);
            s.wait(Duration::from_millis(below(rng, 200) as u64));
            assert_eq!([s.penalty(0), s.penalty(1)], [0; 2]);
        }
        let mut delivered = s.delivered();
        assert_eq!(s.copies(3), delivered);
        delivered.sort_unstable();
        assert_eq!(delivered, [1, 2, 3, 4, 5, 6]);
    });
}

#[test]
fn the_seed_alone_decides_the_mesh_and_the_phase_of_the_heartbeat() {
    let run = |seed| {
        let mut s = Script::new(unsigned(), seed);
        (0..30).for_each(|peer| s.join(peer));
        s.subscribe();
        for n in 0..10 {
            s.relay(n, &sized(n.into(), 2000));
            s.send(n, rpc().prune(NEWS, 1));
            s.wait(SECOND);
        }
        (s.mesh(), s.node.poll_timeout(), s.sent, s.events)
    };
    let (first, again, other) = (run(1), run(1), run(2));
    assert!(first == again && first.0 != other.0 && first.1 != other.1);
}

#[test]
fn a_late_timer_causes_one_heartbeat() {
    let mut s = joined(Config::default(), 1);
    s.now = s.now.saturating_add(1_000_000 * SECOND);
    s.run(Gossip::handle_timeout);
    assert_eq!(s.node.poll_timeout(), Some(s.now.saturating_add(SECOND)));
}
