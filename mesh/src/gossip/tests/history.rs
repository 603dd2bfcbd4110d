//! The length of the history, and the ids of received messages.

use super::*;

#[test]
fn a_message_is_offered_and_kept_for_the_chosen_heartbeats() {
    let mut s = joined_with(meshless(Config::default()), 2, |node| node.with_history(12, 6).unwrap());
    s.relay(0, &signed(1));
    s.wait(11 * SECOND);
    assert_eq!(s.offers(1).len(), 6);
    for expected in [vec![1], vec![]] {
        s.send(1, rpc().iwant([id(1)]));
        assert_eq!(s.copies(1), expected);
        s.wait(SECOND);
    }
}

#[test]
fn a_history_that_could_not_answer_its_offers_is_refused() {
    for (length, gossip, is_valid) in [(0, 0, false), (2, 3, false), (1, 0, true), (120, 120, true), (121, 3, false)] {
        assert_eq!(node(Config::default(), OWN, 1).with_history(length, gossip).is_ok(), is_valid, "{length}");
    }
}

#[test]
fn a_received_message_has_its_id() {
    let hashed = Config { message_id: Some(IdFunction::sha256()), ..Config::default() };
    for (config, encoded, expected) in [
        (Config::default(), signed(7), id(7)),
        (hashed, signed(7), content_id(&signed(7))),
        (unsigned(), sized(7, 50), content_id(&sized(7, 50))),
    ] {
        let mut s = joined(config, 1);
        s.relay(0, &encoded);
        let Some(Event::Message(message)) = s.events.pop() else { panic!("nothing was delivered") };
        assert_eq!(message.id(), expected);
        assert_eq!(crate::topics::Message::from(message).id(), expected);
    }
}
