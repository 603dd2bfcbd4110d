//! Lookups in arbitrary networks.

use alloc::collections::BTreeSet;

use proptest::{collection::vec, prelude::*};

use super::*;

const PEERS: usize = 60;

fn behaviour() -> impl Strategy<Value = Response> {
    let failures = [Failure::Unreachable, Failure::Unsupported, Failure::Reset, Failure::Disconnected];
    prop_oneof![
        6 => (vec(0..PEERS, 0..45), vec(0..PEERS, 0..2)).prop_map(|(closer, providers)| naming(&closer, &providers)),
        2 => Just(None),
        1 => (0..failures.len()).prop_map(move |index| Some(Err(failures[index]))),
        1 => Just(Some(Ok("garbage".into()))),
    ]
}

proptest! {
    #[test]
    fn a_lookup_ends_and_asks_twice_only_after_a_disconnect(
        peers in vec(behaviour(), PEERS),
        known in vec(1..PEERS, 0..5),
        order in vec((any::<usize>(), 0..400_u32), 0..60),
        (goal, enough) in (0..3_usize, 0..30_usize),
    ) {
        let s = &mut Scene::knowing(&known);
        s.find([Target::Peer(peer_id(7)), Target::Providers(key()), Target::Closest(key())][goal].clone(), enough);
        let mut asked = Vec::new();
        for (choice, delay) in order {
            s.run(delay * MILLI, |_, _| None);
            asked.append(&mut s.asked);
            if let Some(index) = choice.checked_rem(s.unanswered.len())
                && let Some(response) = &peers[node_of(&s.unanswered[index].1.to).unwrap()]
            {
                let (_, request) = s.unanswered.remove(index);
                s.deliver(&request, response.clone());
            }
        }
        s.run(HOUR, |peer, _| peers[peer].clone());
        asked.append(&mut s.asked);
        prop_assert!(s.finished.is_some_and(|(time, _)| time <= 30 * SECOND));
        for (peer, response) in peers.iter().enumerate() {
            let max_requests = match response {
                _ if peer == 0 => 0,
                Some(Err(Failure::Disconnected)) => 2,
                _ => 1,
            };
            prop_assert!(asked.iter().filter(|(to, _)| *to == peer).count() <= max_requests);
        }
        prop_assert_eq!(BTreeSet::from_iter(&s.found).len(), s.found.len());
        prop_assert!(s.found.len() <= enough.max(1));
        prop_assert_eq!((s.node.poll_timeout(), s.node.pending.iter().count()), (None, 0));
    }
}
