//! Messages that wait for the application's verdict.

use super::*;

fn validating(config: Config) -> Script {
    let mut s = joined(config, 4);
    s.subscribe_with(TopicConfig { validate: true, ..TopicConfig::default() });
    s
}

fn tickets(s: &mut Script) -> Vec<Ticket> {
    take(&mut s.events, |event| if let Event::Validate { ticket, .. } = event { Some(*ticket) } else { None })
}

fn judge(s: &mut Script, ticket: Ticket, verdict: Verdict) -> bool {
    s.run(|node, now| node.judge(now, ticket, verdict))
}

#[test]
fn only_an_accepted_message_travels_and_only_a_rejected_one_costs_its_senders() {
    for (verdict, copies, penalty) in [(Verdict::Accept, 1, 0), (Verdict::Ignore, 0, 0), (Verdict::Reject, 0, 10)] {
        let mut s = validating(Config::default());
        (0..2).for_each(|peer| s.relay(peer, &signed(1)));
        s.send(3, rpc().iwant([id(1)]));
        s.wait(2 * SECOND);
        let [ticket] = tickets(&mut s)[..] else { panic!("expected one ticket") };
        assert_eq!((s.sent.len(), s.events.len()), (0, 0));
        s.disconnect(0);
        assert!(judge(&mut s, ticket, verdict) && !judge(&mut s, ticket, Verdict::Accept));
        s.relay(2, &signed(1));
        assert_eq!([s.delivered().len(), s.copies(3).len(), s.copies(1).len()], [copies, copies, 0]);
        assert_eq!([0, 1, 2, 3].map(|peer| s.penalty(peer)), [penalty, penalty, penalty, 0]);
    }
}

#[test]
fn a_ticket_ends_after_5_seconds_as_ignored_with_an_event() {
    let mut s = validating(Config::default());
    s.send(0, rpc().message(&signed(1)).message(&signed(2)));
    let tickets = tickets(&mut s);
    s.wait(5 * SECOND - TICK);
    assert!(judge(&mut s, tickets[0], Verdict::Accept));
    assert_eq!(s.node.poll_timeout(), Some(s.now.saturating_add(TICK)));
    s.wait(TICK);
    assert!(s.events.contains(&Event::Expired { ticket: tickets[1], topic: TOPIC.into() }));
    assert!(!judge(&mut s, tickets[1], Verdict::Accept));
    assert_eq!((s.delivered(), s.copies(1), s.penalty(0)), (vec![1], vec![1], 0));
}

#[test]
fn at_most_1024_messages_or_16_mib_wait_and_a_dropped_one_can_come_again() {
    for (limit, len) in [(1024, 50), (512, 32 * 1024)] {
        let mut s = validating(unsigned());
        (0..=limit).for_each(|n| s.relay(0, &sized(n, len)));
        let waiting = tickets(&mut s);
        assert_eq!((waiting.len() as u64, s.losses()), (limit, vec![Loss::SlowValidator]));
        judge(&mut s, waiting[0], Verdict::Ignore);
        s.relay(1, &sized(limit, len));
        assert_eq!(tickets(&mut s).len(), 1);
    }
}

#[test]
fn a_peer_that_crowds_the_validator_is_not_read_until_there_is_room() {
    let mut s = validating(unsigned());
    for n in 0..=768 {
        assert!(s.node.has_room(Peer::new(0)));
        s.relay(0, &sized(n, 50));
    }
    assert_eq!([0, 1].map(|peer| s.node.has_room(Peer::new(peer))), [false, true]);
    let ticket = tickets(&mut s)[0];
    s.node.judge(s.now, ticket, Verdict::Ignore);
    assert_eq!((s.node.poll_peer(), s.node.has_room(Peer::new(0))), (Some(Peer::new(0)), true));
}

#[test]
fn a_rejected_message_does_not_condemn_other_bytes_under_its_id() {
    let mut s = validating(Config { message_id: Some(IdFunction::sha256()), ..Config::default() });
    (0..3).for_each(|peer| s.relay(peer, &signed_by(100 + peer, 1, 8)));
    for (ticket, verdict) in tickets(&mut s).into_iter().zip([Verdict::Reject, Verdict::Accept, Verdict::Accept]) {
        judge(&mut s, ticket, verdict);
    }
    assert_eq!((s.delivered(), s.take(3)), (vec![1], vec![Sent::Message(signed_by(101, 1, 8))]));
    assert_eq!([0, 1, 2].map(|peer| s.penalty(peer)), [10, 0, 0]);
}
