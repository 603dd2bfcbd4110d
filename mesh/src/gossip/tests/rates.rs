//! The rates of forwarders and authors.

use septa_core::{Identity, node::Rate};

use super::*;
use crate::gossip::state::rates::MAX_BUCKETS;

const FOUR: Option<Rate> = Some(Rate { burst: 4, interval: SECOND });

fn limited(forwarder: Option<Rate>, author: Option<Rate>) -> Script {
    let mut s = joined(Config::default(), 3);
    assert!(s.run(|node, _| node.set_rates(TOPIC, forwarder, author) && !node.set_rates("other", FOUR, FOUR)));
    s
}

#[test]
fn the_excess_of_an_author_is_neither_delivered_nor_forwarded_nor_requested() {
    let mut s = limited(None, FOUR);
    (1..=6).for_each(|seqno| s.relay(seqno as u8 % 2, &signed(seqno)));
    assert_eq!((s.delivered(), s.copies(2)), (vec![1, 2, 3, 4], vec![1, 2, 3, 4]));
    let blamed = Event::LossBegan { topic: TOPIC.into(), cause: Loss::AuthorRate, peer: peer_id(AUTHOR) };
    assert_eq!(s.events, [blamed]);
    s.send(0, rpc().ihave(NEWS, [id(5)]));
    assert_eq!((s.node.stats().asked, s.node.stats().verifications, s.node.stats().penalties), (0, 4, 0));

    s.wait(SECOND);
    [6, 5].into_iter().for_each(|seqno| s.relay(0, &signed(seqno)));
    assert_eq!(s.delivered(), [6]);
}

#[test]
fn forgeries_and_copies_cost_an_author_nothing() {
    let mut s = limited(None, FOUR);
    (1..=4).for_each(|seqno| s.relay(0, &forged(signed(seqno))));
    [1, 1, 1, 1, 2, 3, 4].into_iter().for_each(|seqno| s.relay(1, &signed(seqno)));
    assert_eq!(s.delivered(), [1, 2, 3, 4]);
}

#[test]
fn the_excess_of_a_forwarder_is_not_checked_and_can_come_from_another() {
    let mut s = limited(FOUR, None);
    [1, 1, 2, 2, 3, 4, 5].into_iter().for_each(|seqno| s.relay(0, &signed(seqno)));
    // Another copy of a known message would be checked, too.
    s.relay(0, &forged(signed(1)));
    assert_eq!((s.delivered(), s.copies(2)), (vec![1, 2, 3, 4], vec![1, 2, 3, 4]));
    assert_eq!((s.losses(), s.node.stats().verifications, s.penalty(0)), (vec![Loss::ForwarderRate], 4, 0));
    s.disconnect(0);
    s.join(0);
    s.relay(0, &signed(6));
    s.relay(1, &signed(5));
    assert_eq!(s.delivered(), [5]);
}

#[test]
fn a_forwarder_of_a_flood_keeps_its_rate_for_other_authors() {
    let mut s = limited(Some(Rate { burst: 10, interval: SECOND }), FOUR);
    (1..100).for_each(|seqno| s.relay(0, &signed(seqno)));
    s.relay(0, &signed_by(AUTHOR + 1, 100, 8));
    assert_eq!((s.delivered(), s.penalty(0)), (vec![1, 2, 3, 4, 100], 0));
}

#[test]
fn invented_authors_leave_half_of_the_burst_to_known_ones_and_the_forwarder() {
    let mut s = limited(FOUR, FOUR);
    s.relay(1, &signed(1));
    (10..20).for_each(|author| s.relay(0, &signed_by(author, author.into(), 8)));
    s.relay(0, &signed(2));
    s.relay(0, &signed_by(0, 3, 8));
    assert_eq!(s.delivered(), [1, 10, 11, 2, 3]);
}

#[test]
fn a_node_keeps_to_the_rate_itself_and_is_woken_for_its_next_token() {
    let interval = SECOND / 100;
    let mut s = limited(None, Some(Rate { burst: 4, interval }));
    assert_eq!([1, 2, 3].map(|number| s.publish(number, 8)), [Ok(3), Ok(3), Err(PublishError::QueuesFull)]);
    s.wait(interval - TICK);
    assert!(!s.node.can_publish(TOPIC, 8) && s.node.can_publish("other", 8));
    assert_eq!(s.node.poll_timeout(), Some(s.now.saturating_add(TICK)));
    s.wait(TICK);
    assert!(s.node.can_publish(TOPIC, 8) && s.node.poll_timeout() > Some(s.now));
    assert_eq!(s.publish(3, 8), Ok(3));
}

#[test]
fn the_table_of_authors_is_bounded() {
    let mut s = limited(None, FOUR);
    let mut peak = 0;
    for number in 0..=MAX_BUCKETS as u64 {
        let author = Identity::from_ed25519_seed(Sha256::digest(number.to_be_bytes()).into());
        s.relay(0, &wire::signed(&author, &RustCrypto, 1, NEWS, &payload(number, 8)));
        peak = peak.max(s.node.memory().rate_buckets);
    }
    assert_eq!((peak, s.delivered().len()), (MAX_BUCKETS, MAX_BUCKETS + 1));
}
