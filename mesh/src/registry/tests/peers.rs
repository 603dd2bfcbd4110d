//! One follower among scripted neighbours.

use septa_core::{crypto::RustCrypto, testing::swarm::peer_id};

use super::{wire::Want, *};
use crate::gossip::Verdict;

/// Runs the timers, and returns the kinds of the messages for a neighbour.
fn sent(node: &mut Follower, now: Instant, peer: Script) -> String {
    if node.poll_timeout().is_some_and(|due| due <= now) {
        node.handle_timeout(now);
    }
    let messages = iter::from_fn(|| peer.receive(node, now)).map(|m| format!("{:?}", Message::decode(&m).unwrap()));
    text(messages.map(|message| String::from_iter(message.chars().take_while(char::is_ascii_alphabetic))))
}

fn second_peer(node: &mut Follower) -> Script {
    let peer = Script::connect(node, at(1), 1);
    assert_eq!(sent(node, at(1), peer), "Compare");
    peer
}

fn bobs(count: usize) -> Saved {
    signed(1, count as u64, &versions(0..count))
}

#[test]
fn forged_foreign_and_strange_heads_have_no_effect() {
    let ((mut node, peer), real) = (member(unpaced(), 9), bobs(1));
    let mut forged = real.head.clone();
    forged.number += 1;
    for head in [forged, Head::sign((&identity(1), &RustCrypto), &key(5), 1, 1, &real.index)] {
        assert_eq!(node.handle_gossip(START, &peer_id(0), &head.encode()), Verdict::Reject);
        assert_eq!(peer.send(&mut node, START, &Message::Head(head)), Err(Violation));
    }
    let strange = signed(8, 1, &[admit("eve", 8), release("t@1.0.0", "")]);
    assert_eq!(node.handle_gossip(START, &peer_id(0), &strange.head.encode()), Verdict::Ignore);
    assert_eq!(peer.serve(&mut node, START, &strange), Ok(0));
    assert_eq!(peer.serve(&mut node, START, &real), Ok(real.index.len()));
}

#[test]
fn only_the_new_end_of_an_index_travels() {
    let (mut node, peer) = member(unpaced(), 9);
    let costs = [1000, 1003, 1001].map(|count| peer.serve(&mut node, START, &bobs(count)).unwrap());
    assert_eq!(costs, [bobs(1000).index.len(), signed(1, 1, &versions(1000..1003)).index.len(), 0]);
}

#[test]
fn a_running_download_can_finish_after_its_index_was_replaced() {
    let ((mut node, peer), old, fork) = (member(unpaced(), 9), bobs(2), signed(1, 3, &versions(5..8)));
    for index in [&old, &fork] {
        peer.serve(&mut node, START, index).unwrap();
    }
    assert_eq!(node.head(&key(1)), Some(&fork.head));
    let id = crate::hash::ContentId::of(&old.index);
    assert_eq!(node.ledger.read(&key(1), &id, 0..old.index.len()), Some(&old.index[..]));
}

#[test]
fn of_a_flood_of_heads_the_newest_waits() {
    let (mut node, peer) = member(Config::default(), 9);
    for count in 1..=30 {
        let verdicts = [(); 2].map(|()| node.handle_gossip(START, &peer_id(0), &bobs(count).head.encode()));
        assert_eq!(verdicts, [if count <= 10 { Verdict::Accept } else { Verdict::Ignore }, Verdict::Ignore]);
        assert_eq!(peer.serve(&mut node, START, &bobs(count)).unwrap() > 0, count <= 10);
    }
    assert_eq!(sent(&mut node, at(9), peer), "");
    node.handle_timeout(at(10));
    peer.serve(&mut node, at(10), &bobs(30)).unwrap();
    assert_eq!((node.catalogue().log().len(), peer.serve(&mut node, at(19), &bobs(31))), (30, Ok(0)));
}

#[test]
fn floods_of_requests_get_few_responses() {
    let (mut node, peer) = member(Config::default(), 9);
    for round in 0..1000 {
        peer.send(&mut node, START, &Message::Compare { round, marks: &[] }).unwrap();
        assert_eq!(sent(&mut node, START, peer), if round < 10 { "Head Compared" } else { "" });
    }
    assert_eq!([9, 10, 20].map(|time| sent(&mut node, at(time), peer)), ["", "Head Compared", ""]);

    let (want, mut head) = (Want { request: 0, range: 0..1, id: artifact("").id, key: key(0) }, bobs(1).head);
    for n in 10..11 + MAX_PUBLISHERS {
        head.key = peer_id(n);
        peer.send(&mut node, at(20), &Message::Want(want.clone())).unwrap();
        peer.send(&mut node, at(20), &Message::Watch(head.key)).unwrap();
        node.handle_gossip(at(20), &peer_id(0), &head.encode());
    }
    let responses = sent(&mut node, at(20), peer);
    assert_eq!(["Part", "Watch"].map(|kind| responses.matches(kind).count()), [MAX_DOWNLOADS, MAX_PUBLISHERS]);
}

#[test]
fn a_higher_head_without_its_index_hides_no_other() {
    for fault in ["silent", "wrong", "gone"] {
        let (mut node, liar) = member(unpaced(), 9);
        let honest = second_peer(&mut node);
        liar.send(&mut node, at(1), &Message::Head(bobs(2).head)).unwrap();
        assert_eq!(honest.serve(&mut node, at(1), &bobs(1)), Ok(0));
        let wrong = Saved { index: vec![0; 1000].into(), ..bobs(2) };
        match fault {
            "silent" => node.handle_timeout(at(3)),
            "wrong" => assert_eq!([(); 2].map(|()| liar.serve(&mut node, at(1), &wrong)), [Ok(wrong.head.size), Ok(0)]),
            _ => node.handle_gone(at(1), liar.0),
        }
        honest.serve(&mut node, at(3), &bobs(1)).unwrap();
        assert_eq!(text(node.catalogue().log()), "bob/tool@1.0.0", "{fault}");
    }
}

#[test]
fn lost_messages_are_repaired() {
    let (mut node, peer) = member(unpaced(), 9);
    let offer_is_taken = |node: &mut Follower, now| {
        peer.send(node, now, &Message::Head(bobs(1).head)).unwrap();
        assert_eq!(sent(node, now, peer), "Want");
    };
    offer_is_taken(&mut node, START);
    node.handle_reopened(START, peer.0);
    assert_eq!(sent(&mut node, START, peer), "Compare Head");
    offer_is_taken(&mut node, START);
    assert_eq!([29, 30, 599, 600].map(|time| sent(&mut node, at(time), peer)), ["", "Compare", "", "Compare"]);
    offer_is_taken(&mut node, at(600));
}

#[test]
fn gossip_that_has_no_effect_is_followed_by_direct_messages() {
    let (mut node, first) = member(unpaced(), 3);
    let peers = [first, second_peer(&mut node)];
    let all = |node: &mut Follower, time| peers.map(|peer| sent(node, at(time), peer));
    node.handle_gossip(at(10), &peer_id(0), &bobs(1).head.encode());
    assert_eq!([10, 12].map(|time| all(&mut node, time)), [["Watch", ""], ["Watch", "Watch"]]);

    node.append(at(20), Duration::ZERO, &release("t@1.0.0", "")).unwrap();
    let head = node.head(&key(3)).unwrap().clone();
    assert!(events(&mut node).contains(&Event::Gossip(head.encode())));
    assert_eq!([20, 22].map(|time| all(&mut node, time)), [["", ""], ["Head", "Head"]]);
    assert!(!node.is_announced());
    first.send(&mut node, at(22), &Message::Head(head)).unwrap();
    assert!(node.is_announced());
}

#[test]
fn a_newcomer_is_synced_once_it_has_all_that_was_offered() {
    let mut node = follower(unpaced(), 9, Vec::new());
    let peer = Script::connect(&mut node, START, 0);
    for (round, index) in [(1, signed(0, 1, &team())), (2, bobs(1))] {
        for message in [Message::Head(bobs(1).head), Message::Compared { round }] {
            assert!(!node.is_synced());
            peer.send(&mut node, START, &message).unwrap();
        }
        assert!(!node.is_synced());
        peer.serve(&mut node, START, &index).unwrap();
    }
    assert!(node.is_synced());
    second_peer(&mut node);
    assert!(!node.is_synced());
    node.handle_timeout(at(3));
    assert!(node.is_synced(), "a silent peer holds it up");
}

#[test]
fn followers_are_looked_for_less_and_less_often() {
    let (mut node, peer) = member(Config { min_followers: 2, ..unpaced() }, 9);
    let searches = |node: &mut Follower, times: core::ops::Range<u64>| {
        text(times.filter(|time| sent(node, at(*time), peer).is_empty() && events(node) == [Event::FindFollowers]))
    };
    assert_eq!(searches(&mut node, 0..20), "0 1 3 7 15");
    node.handle_found((0..100).map(peer_id).collect());
    assert_eq!(iter::from_fn(|| node.poll_wish()).count(), 2);
    Script::connect(&mut node, at(20), 1);
    assert_eq!(searches(&mut node, 20..100), "");
}
