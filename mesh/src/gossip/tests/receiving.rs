//! Signatures, duplicates and forwarding.

use core::assert_matches;

use super::*;

#[test]
fn a_message_is_delivered_and_forwarded_to_the_mesh_except_its_sender_and_author() {
    let mut s = joined(Config::default(), 8);
    s.relay(0, &signed_by(1, 7, 8));
    let [Event::Message(message)] = &s.events[..] else { panic!("{:?}", s.events) };
    assert_eq!((message.author, message.seqno, message.via), (Some(peer_id(1)), Some(7), peer_id(0)));
    assert_eq!((&*message.topic, message.data.to_vec()), (TOPIC, payload(7, 8)));
    assert_eq!(s.got(Sent::Message(signed_by(1, 7, 8))), [2, 3, 4]);
}

#[test]
fn duplicates_are_dropped_before_the_signature_is_checked() {
    let mut s = joined(Config::default(), 6);
    (0..6).for_each(|peer| s.relay(peer, &signed(1)));
    assert_eq!((s.node.stats().verifications, s.node.stats().duplicates), (1, 5));
    assert_eq!((s.delivered(), s.copies(4)), (vec![1], vec![1]));
}

#[test]
fn a_forged_copy_that_comes_first_suppresses_nothing() {
    let mut s = joined(Config::default(), 3);
    s.relay(0, &forged(signed_by(AUTHOR, 1, 2048)));
    assert_eq!((s.sent.len(), s.node.memory().seen), (0, 0), "no copy, no IDONTWANT, not seen");
    s.relay(1, &signed_by(AUTHOR, 1, 2048));
    assert_eq!((s.delivered(), s.copies(2)), (vec![1], vec![1]));
    assert_eq!([s.penalty(0), s.penalty(1)], [20, 0]);
}

#[test]
fn other_bytes_under_a_known_id_are_checked_once_for_each_forwarder() {
    let mut s = joined(Config::default(), 4);
    s.relay(0, &signed(1));
    for len in 9..20 {
        s.relay(1, &forged(signed_by(AUTHOR, 1, len)));
        // The author has signed several messages with one number, which is not the forwarder's fault.
        s.relay(2, &signed_by(AUTHOR, 1, len));
    }
    assert_eq!((s.node.stats().verifications, s.penalty(1), s.penalty(2)), (3, 20, 0));
    assert_eq!((s.delivered(), s.copies(3)), (vec![1], vec![1]));
}

#[test]
fn a_disputed_message_is_neither_forwarded_nor_punished_nor_seen() {
    let mut s = joined(Config::default(), 2);
    // An unknown field, a sequence number of one byte, and a key that is not the author's.
    for field in [&[0x38, 1][..], &[0x1a, 1, 1], &[0x32, 1, 0]] {
        s.relay(0, &[&signed(1), field].concat());
    }
    assert_eq!((s.sent.len(), s.penalty(0), s.delivered()), (0, 0, vec![]));
    s.relay(0, &signed(1));
    assert_eq!(s.delivered(), [1]);
}

#[test]
fn another_signing_policy_is_reported_when_it_begins_and_when_it_ends() {
    for (config, message) in [(Config::default(), sized(1, 50)), (unsigned(), signed(1))] {
        let (mut s, cause, peer) = (joined(config, 2), Loss::SigningDiffers, peer_id(0));
        (0..3).for_each(|_| s.relay(0, &message));
        assert_eq!(s.node.diagnose(TOPIC), [Reason::Dropped { cause, peer, count: 3 }]);
        s.wait(61 * SECOND);
        let began = Event::LossBegan { topic: TOPIC.into(), cause, peer };
        assert_eq!(s.events, [began, Event::LossEnded { topic: TOPIC.into(), cause, count: 3 }]);
        assert_eq!(s.copies(1), NOTHING);
    }
}

fn attributed(author: u8, seqno: u64) -> Vec<u8> {
    wire::attributed(&Origin { author: peer_id(author), seqno }, NEWS, &payload(1, 8))
}

#[test]
fn an_unsigned_message_is_named_by_its_author_and_forwarded_with_it() {
    let mut s = joined(unsigned(), 6);
    s.send(0, rpc().message(&attributed(AUTHOR, 1)).message(&attributed(AUTHOR, 2)).message(&attributed(1, 1)));
    assert_matches!(s.events[0], Event::Message(Message { author: None, seqno: None, .. }), "both are unproved");
    assert_eq!((s.delivered().len(), s.node.memory().authors), (3, 0));
    assert_eq!(s.got(Sent::Message(attributed(AUTHOR, 2))), [1, 2, 3, 4]);
    assert_eq!(s.got(Sent::Message(attributed(1, 1))), [2, 3, 4]);
    s.wait(SECOND);
    assert_eq!(s.offers(5)[..2], [id(1), id(2)]);
}

#[test]
fn a_peer_that_refuses_an_unproved_author_gets_the_message_without() {
    for (message_id, stripped) in [(None, vec![1]), (Some(IdFunction::sha256()), vec![1, 2])] {
        let mut s = joined(Config { message_id, ..unsigned() }, 4);
        s.identify(1, "js-libp2p", &[]);
        s.relay(2, &sized(2, 20));
        s.relay(0, &attributed(AUTHOR, 1));
        assert_eq!(s.got(Sent::Message(wire::unsigned(NEWS, &payload(1, 8)))), stripped);
        assert_eq!(s.got(Sent::Message(attributed(AUTHOR, 1))).len(), 3 - stripped.len());
    }
}

#[test]
fn an_unsigned_message_that_also_arrives_without_its_author_is_delivered_once() {
    let forms = [attributed(AUTHOR, 1), wire::unsigned(NEWS, &payload(1, 8))];
    for order in [[0, 1], [1, 0]] {
        let mut s = joined(unsigned(), 3);
        order.into_iter().for_each(|form| s.relay(form, &forms[usize::from(form)]));
        assert_eq!((s.delivered(), s.copies(2)), (vec![1], vec![1, 1]));
        s.relay(0, &attributed(AUTHOR, 2));
        assert_eq!(s.delivered(), [1]);
    }
}

#[test]
fn the_mark_of_an_author_stays_within_the_limit_of_seen_ids() {
    for (max_seen, seen) in [(1, 1), (2, 2)] {
        let mut s = joined(Config { max_seen, ..unsigned() }, 1);
        s.relay(0, &attributed(AUTHOR, 1));
        assert_eq!((s.delivered(), s.node.memory().seen), (vec![1], seen));
    }
}

#[test]
fn own_unsigned_messages_have_an_author_if_the_id_needs_one() {
    let mut s = joined(Config { message_id: Some(IdFunction::author_and_seqno()), ..unsigned() }, 1);
    assert_eq!([s.publish(1, 8), s.publish(1, 8)], [Ok(1); 2]);
    assert_eq!(s.take(0), [UNIX_NANOS, UNIX_NANOS + 1].map(|seqno| Sent::Message(attributed(OWN, seqno))));
}

#[test]
fn a_signed_message_without_a_payload_is_delivered_and_forwarded_except_to_py() {
    let fields = [&[0x0a, 38], peer_id(AUTHOR).as_bytes(), &[0x1a, 8], &[1; 8], &[0x22, 4], NEWS].concat();
    let signature = identity(AUTHOR).sign(&RustCrypto, &[b"libp2p-pubsub:", &fields[..]].concat());
    let (mut s, message) = (joined(Config::default(), 3), [&fields[..], &[0x2a, 64], &signature].concat());
    s.identify(2, "py-libp2p", &[]);
    s.relay(0, &message);
    assert_matches!(&s.events[0], Event::Message(new) if new.data.is_empty() && new.author == Some(peer_id(AUTHOR)));
    assert_eq!((s.got(Sent::Message(message)), s.losses()), (vec![1], vec![Loss::Disputed]));
}

#[test]
fn an_own_message_from_before_a_restart_is_dropped() {
    let mut s = joined(Config::default(), 2);
    s.relay(0, &signed_by(OWN, 1, 8));
    assert_eq!((s.delivered(), s.sent.len(), s.penalty(0)), (vec![], 0, 0));
}

#[test]
fn an_unknown_peer_is_sent_56_kib_and_4_mib_are_delivered_unless_the_limit_is_lowered() {
    for (max_message_len, forwarded, delivered) in [(56_000, 57_344, 4 << 20), (55_999, 57_343, 65_535)] {
        let mut s = joined(Config { max_message_len, ..unsigned() }, 2);
        for len in [forwarded, forwarded + 1, delivered, delivered + 1] {
            s.relay(0, &sized(len, len as usize));
        }
        assert_eq!((s.delivered(), s.copies(1)), (vec![forwarded, forwarded + 1, delivered], vec![forwarded]));
        assert_eq!((s.losses(), s.penalty(0)), (vec![Loss::TooLongToForward, Loss::TooLong], 0));
    }
}

#[test]
fn a_malformed_rpc_is_a_violation_and_has_no_effect() {
    let mut s = joined(Config::default(), 1);
    let frame = [rpc().message(&signed(1)).finish(), vec![0x1a]].concat();
    assert!(s.run(|node, now| node.handle_message(now, Peer::new(0), frame.into())).is_err());
    assert_eq!(s.events, []);
}

#[test]
fn an_rpc_gets_16_verifications_that_yield_nothing() {
    for (fruitless, deliveries) in [(15, 20), (16, 0)] {
        let (mut s, mut frame) = (joined(Config::default(), 1), rpc());
        (0..fruitless).for_each(|n| _ = frame.message(&signed_by(OWN, n, 8)));
        (1..=20).for_each(|n| _ = frame.message(&signed(n)));
        s.send(0, &mut frame);
        assert_eq!((s.delivered().len(), s.penalty(0)), (deliveries, 0));
    }
}
