//! The ledger notices each broken rule.

use super::flow::*;

/// Returns a flow whose messages 0 and 1 were accepted, and whose message 2 was refused.
fn flow() -> Flow {
    let mut flow = Flow::default();
    for is_accepted in [true, true, false] {
        let number = flow.begin();
        flow.end(number, is_accepted);
    }
    flow
}

fn broken(verdict: Verdict) -> &'static str {
    verdict.unwrap_err().0
}

#[test]
fn only_accepted_messages_are_taken_once_and_in_order() {
    let mut flow = flow();
    flow.take(1, 0).unwrap();
    assert_eq!(broken(flow.take(0, 0)), ORDER);
    assert_eq!(broken(flow.take(1, 1)), ONCE);
    assert_eq!(broken(flow.take(2, 1)), ACCEPTED);

    flow.is_at_least_once = true;
    flow.take(1, 2).unwrap();
    assert_eq!(broken(flow.take(1, 2)), ONCE);
}

#[test]
fn a_message_that_is_not_in_doubt_is_taken_neither_before_nor_after() {
    let mut flow = flow();
    flow.take(0, 0).unwrap();
    assert_eq!(broken(flow.hand_back(0, false)), DOUBT);
    flow.hand_back(1, false).unwrap();
    assert_eq!(broken(flow.take(1, 0)), DOUBT);
    assert_eq!(broken(flow.hand_back(1, true)), RETURNED_ONCE);
}

#[test]
fn a_missing_message_is_handed_back_and_reported_and_fails_a_flush() {
    let mut flow = flow();
    flow.take(1, 0).unwrap();
    assert_eq!(broken(flow.check_settled()), SETTLED);
    flow.hand_back(0, true).unwrap();
    assert_eq!(broken(flow.check_settled()), COUNTS);
    flow.reported = 1;
    flow.check_settled().unwrap();

    assert_eq!(broken(flow.end_flush(2, true)), FLUSH);
    flow.end_flush(2, false).unwrap();
    flow.end_flush(2, true).unwrap();
}
