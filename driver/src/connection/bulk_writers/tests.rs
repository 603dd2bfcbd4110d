use super::*;

const WRITE: usize = 64 * 1024;
const IDLE: Progress = Progress { framed: 0, has_output: false };

fn busy(framed: usize) -> Progress {
    Progress { framed: framed as u64, has_output: true }
}

fn calls(turns: &mut Turns<u32>, progress: Progress) -> Vec<u32> {
    std::iter::from_fn(|| turns.next_to_call(progress)).collect()
}

/// Stream 0 has written what is not framed yet, and streams 1 to `waiting` wait.
fn lined_up(waiting: u32) -> Turns<u32> {
    let mut turns = Turns::new();
    assert_eq!(turns.ask(0, IDLE), Some(usize::MAX));
    turns.wrote(0, WRITE);
    assert!((1..=waiting).all(|stream| turns.ask(stream, busy(0)).is_none()));
    turns
}

#[test]
fn a_stream_that_is_alone_never_waits() {
    let mut turns = lined_up(0);
    for _ in 0..10 {
        assert_eq!(turns.ask(0, busy(0)), Some(usize::MAX));
        turns.wrote(0, TURN_LEN);
    }
    assert_eq!(turns.ask(1, IDLE), Some(usize::MAX), "nor does another once all is framed");
    assert_eq!(turns.deadline(), None);
}

#[test]
fn streams_are_called_one_at_a_time_in_the_order_in_which_they_first_asked() {
    let mut turns = lined_up(3);
    assert_eq!(turns.ask(1, IDLE), None, "it was not called");
    for stream in 1..=3 {
        assert_eq!(calls(&mut turns, IDLE), [stream]);
        assert_eq!(turns.ask(stream, IDLE), Some(TURN_LEN));
        assert!(calls(&mut turns, IDLE).is_empty(), "it has not written yet");
        turns.wrote(stream, 0);
    }
    assert!(!turns.has_waiting() && turns.tickets.is_empty());
}

#[test]
fn a_turn_ends_at_its_length() {
    let mut turns = lined_up(1);
    assert_eq!(turns.ask(0, IDLE), Some(TURN_LEN - WRITE));
    turns.wrote(0, TURN_LEN - WRITE - 1);
    assert_eq!(turns.ask(0, IDLE), Some(1));
    turns.wrote(0, 1);
    assert_eq!(turns.ask(0, IDLE), None);
}

#[test]
fn output_that_never_ends_delays_the_next_turn_by_little_more_than_the_last() {
    let mut turns = lined_up(1);
    assert!(calls(&mut turns, busy(WRITE + WRITE / 16 - 1)).is_empty());
    assert_eq!(calls(&mut turns, busy(WRITE + WRITE / 16)), [1]);
}

#[test]
fn a_stream_that_leaves_holds_up_nobody() {
    let mut turns = lined_up(3);
    assert_eq!(calls(&mut turns, IDLE), [1]);
    turns.leave(2);
    turns.leave(1);
    assert_eq!(calls(&mut turns, IDLE), [3]);
    turns.leave(3);
    assert!(turns.tickets.is_empty());
}

#[test]
fn ten_thousand_streams_that_never_come_cost_fourteen_waits_and_keep_their_turns() {
    let (mut turns, mut now, mut called) = (lined_up(10_000), Instant::EPOCH, Vec::new());
    while turns.has_waiting() {
        called.extend(calls(&mut turns, IDLE));
        now = now.max(turns.deadline().unwrap_or(now));
        turns.handle_timeout(now);
    }
    assert!(called.into_iter().eq(1..=10_000));
    assert_eq!(now.saturating_duration_since(Instant::EPOCH), PATIENCE * 14);
    assert!(turns.ask(1, busy(0)).is_some());
}

#[test]
fn a_line_that_moves_is_not_hurried_and_one_that_rests_needs_no_timer() {
    let (mut turns, mut now) = (lined_up(5), Instant::EPOCH);
    for stream in 1..=3 {
        assert_eq!(calls(&mut turns, IDLE), [stream]);
        turns.handle_timeout(now);
        now = now.saturating_add(PATIENCE);
        assert_eq!((calls(&mut turns, IDLE), turns.deadline()), (vec![], Some(now)));
        turns.ask(stream, IDLE).unwrap();
        turns.wrote(stream, WRITE);
    }
    turns.handle_timeout(now);
    assert_eq!((calls(&mut turns, busy(0)), turns.deadline()), (vec![], None));
}
