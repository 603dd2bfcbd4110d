use super::*;

const WRITE: usize = 64 * 1024;
const IDLE: Progress = Progress { framed: 0, has_output: false };

fn busy(framed: usize) -> Progress {
    Progress { framed: framed as u64, has_output: true }
}

fn calls(bulk_writers: &mut BulkWriters<u32>, progress: Progress) -> Vec<u32> {
    std::iter::from_fn(|| bulk_writers.next_to_call(progress)).collect()
}

/// Stream 0 has written what is not framed yet, and streams 1 to `waiting` wait.
fn lined_up(waiting: u32) -> BulkWriters<u32> {
    let mut bulk_writers = BulkWriters::new();
    assert_eq!(bulk_writers.ask(0, IDLE), Some(usize::MAX));
    bulk_writers.wrote(0, WRITE);
    assert!((1..=waiting).all(|stream| bulk_writers.ask(stream, busy(0)).is_none()));
    bulk_writers
}

#[test]
fn a_stream_that_is_alone_never_waits() {
    let mut bulk_writers = lined_up(0);
    for _ in 0..10 {
        assert_eq!(bulk_writers.ask(0, busy(0)), Some(usize::MAX));
        bulk_writers.wrote(0, TURN_LEN);
    }
    assert_eq!(bulk_writers.ask(1, IDLE), Some(usize::MAX), "nor does another once all is framed");
    assert_eq!(bulk_writers.deadline(), None);
}

#[test]
fn streams_are_called_one_at_a_time_in_the_order_in_which_they_first_asked() {
    let mut bulk_writers = lined_up(3);
    assert_eq!(bulk_writers.ask(1, IDLE), None, "it was not called");
    for stream in 1..=3 {
        assert_eq!(calls(&mut bulk_writers, IDLE), [stream]);
        assert_eq!(bulk_writers.ask(stream, IDLE), Some(TURN_LEN));
        assert!(calls(&mut bulk_writers, IDLE).is_empty(), "it has not written yet");
        bulk_writers.wrote(stream, 0);
    }
    assert!(!bulk_writers.has_waiting() && bulk_writers.tickets.is_empty());
}

#[test]
fn a_turn_ends_at_its_length() {
    let mut bulk_writers = lined_up(1);
    assert_eq!(bulk_writers.ask(0, IDLE), Some(TURN_LEN - WRITE));
    bulk_writers.wrote(0, TURN_LEN - WRITE - 1);
    assert_eq!(bulk_writers.ask(0, IDLE), Some(1));
    bulk_writers.wrote(0, 1);
    assert_eq!(bulk_writers.ask(0, IDLE), None);
}

#[test]
fn output_that_never_ends_delays_the_next_turn_by_little_more_than_the_last() {
    let mut bulk_writers = lined_up(1);
    assert!(calls(&mut bulk_writers, busy(WRITE + WRITE / 16 - 1)).is_empty());
    assert_eq!(calls(&mut bulk_writers, busy(WRITE + WRITE / 16)), [1]);
}

#[test]
fn a_stream_that_leaves_holds_up_nobody() {
    let mut bulk_writers = lined_up(3);
    assert_eq!(calls(&mut bulk_writers, IDLE), [1]);
    bulk_writers.leave(2);
    bulk_writers.leave(1);
    assert_eq!(calls(&mut bulk_writers, IDLE), [3]);
    bulk_writers.leave(3);
    assert!(bulk_writers.tickets.is_empty());
}

#[test]
fn ten_thousand_streams_that_never_come_cost_fourteen_waits_and_keep_their_turns() {
    let (mut bulk_writers, mut now, mut called) = (lined_up(10_000), Instant::EPOCH, Vec::new());
    while bulk_writers.has_waiting() {
        called.extend(calls(&mut bulk_writers, IDLE));
        now = now.max(bulk_writers.deadline().unwrap_or(now));
        bulk_writers.handle_timeout(now);
    }
    assert!(called.into_iter().eq(1..=10_000));
    assert_eq!(now.saturating_duration_since(Instant::EPOCH), CALL_TIMEOUT * 14);
    assert!(bulk_writers.ask(1, busy(0)).is_some());
}

#[test]
fn a_line_that_moves_is_not_hurried_and_one_that_rests_needs_no_timer() {
    let (mut bulk_writers, mut now) = (lined_up(5), Instant::EPOCH);
    for stream in 1..=3 {
        assert_eq!(calls(&mut bulk_writers, IDLE), [stream]);
        bulk_writers.handle_timeout(now);
        now = now.saturating_add(CALL_TIMEOUT);
        assert_eq!((calls(&mut bulk_writers, IDLE), bulk_writers.deadline()), (vec![], Some(now)));
        bulk_writers.ask(stream, IDLE).unwrap();
        bulk_writers.wrote(stream, WRITE);
    }
    bulk_writers.handle_timeout(now);
    assert_eq!((calls(&mut bulk_writers, busy(0)), bulk_writers.deadline()), (vec![], None));
}
