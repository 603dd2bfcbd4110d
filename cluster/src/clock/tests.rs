use alloc::string::ToString;

use proptest::prelude::*;

use super::*;

const DATE: u64 = 1_800_000_000;
const HOUR: i64 = 3600;
const START: Instant = Instant::EPOCH;

fn at(millis: u64) -> Instant {
    START.saturating_add(Duration::from_millis(millis))
}

fn wall(offset: i64) -> Duration {
    Duration::from_secs(DATE.saturating_add_signed(offset))
}

/// Clocks that are off by these seconds and have not met.
fn clocks<const N: usize>(offsets: [i64; N]) -> [Clock; N] {
    core::array::from_fn(|index| Clock::new(index as u64, START, wall(offsets[index])))
}

fn exchange(clocks: &mut [Clock], now: Instant) {
    let readings: Vec<_> = clocks.iter().map(|clock| clock.reading(now)).collect();
    for (to, clock) in clocks.iter_mut().enumerate() {
        for (from, &reading) in readings.iter().enumerate().filter(|&(from, _)| from != to) {
            clock.handle_reading(now, Peer::new(from), reading);
        }
    }
}

fn met<const N: usize>(offsets: [i64; N]) -> [Clock; N] {
    let mut clocks = clocks(offsets);
    exchange(&mut clocks, START);
    clocks
}

fn refusals<const N: usize>(offsets: [i64; N]) -> [bool; N] {
    met(offsets).map(|mut clock| clock.stamp(at(5000)).is_err())
}

#[test]
fn a_clock_needs_a_majority_within_a_minute() {
    assert_eq!(refusals([HOUR]), [false]);
    assert_eq!(refusals([0, 0, 60]), [false; 3]);
    assert_eq!(refusals([0, 0, 61]), [false, false, true]);
    assert_eq!(refusals([0, 0, -61]), [false, false, true]);
    assert_eq!(refusals([0, 0, 0, HOUR, HOUR]), [false, false, false, true, true]);
}

#[test]
fn both_sides_of_a_tie_refuse() {
    assert_eq!(refusals([0, HOUR]), [true; 2]);
    assert_eq!(refusals([0, 0, HOUR, HOUR]), [true; 4]);
}

#[test]
fn a_step_of_the_wall_clock_is_reported_at_once_and_so_is_its_correction() {
    let [mut clock, ..] = met([0; 3]);
    assert_eq!(clock.poll_change(), None);
    clock.set_wall(at(2000), wall(2 - HOUR));
    let text = clock.poll_change().unwrap().unwrap_err().to_string();
    assert!(text.starts_with("this host's clock is 3600 s behind that of 2 of its 2 peers"), "{text}");
    clock.set_wall(at(3000), wall(2 - HOUR));
    assert_eq!(clock.poll_change(), None);
    clock.set_wall(at(4000), wall(4));
    assert_eq!([clock.poll_change(), clock.poll_change()], [Some(Ok(())), None]);
}

#[test]
fn a_peer_that_is_gone_has_no_vote() {
    let [mut clock, _] = met([0, HOUR]);
    clock.handle_gone(START, Peer::new(1));
    assert_eq!(clock.skew(), None);
}

#[test]
fn a_wrong_clock_stamps_for_peers_in_their_time() {
    for offset in [HOUR, -HOUR] {
        let mut clocks = met([0, 0, offset]);
        exchange(&mut clocks, START);
        assert_eq!(clocks.map(|mut clock| clock.tick(at(1500)).time / 1_000_000_000), [DATE + 1; 3]);
    }
}

#[test]
fn a_tolerated_skew_does_not_reorder_writes() {
    let [mut slow, mut fast] = met([0, 50]);
    assert!(fast.tick(at(1000)) < slow.tick(at(1010)));
}

#[test]
fn writes_keep_their_order_after_a_wrong_clock_wrote_alone() {
    let [mut one, mut two, mut wrong] = clocks([0, 0, HOUR]);
    let ahead = wrong.stamp(START).unwrap();
    one.observe(START, ahead);
    two.observe(START, ahead);
    assert!([ahead, two.tick(at(1)), two.tick(at(2)), one.tick(at(3)), two.tick(at(4))].is_sorted());
}

#[test]
fn a_lead_of_an_hour_is_gone_after_43_days() {
    let [mut right, mut wrong] = clocks([0, HOUR]);
    right.observe(START, wrong.tick(START));
    let now = at(43 * 24 * 3_600_000);
    assert_eq!(right.tick(now).time, right.reading(now).wall);
}

#[test]
fn an_absurd_wall_clock_leaves_room_for_later_stamps() {
    for unix_time in [Duration::ZERO, Duration::from_nanos(u64::MAX), Duration::MAX] {
        let mut clock = Clock::new(0, START, unix_time);
        assert!([Stamp::ZERO, clock.tick(START), clock.tick(START)].is_sorted_by(|one, next| one < next));
    }
}

#[test]
fn an_older_instant_does_not_move_the_clock_ahead() {
    let [mut clock] = clocks([0]);
    let [first, _, third] = [1000, 0, 1000].map(|millis| clock.tick(at(millis)).time);
    assert_eq!(third, first + 2);
}

proptest! {
    #[test]
    fn a_stamp_exceeds_all_before_it(steps in prop::collection::vec((0..9_u64, -HOUR..HOUR, -HOUR..HOUR), 1..32)) {
        let ([mut clock], mut greatest) = (clocks([0]), Stamp::ZERO);
        for (millis, own, other) in steps {
            let seen = Clock::new(9, START, wall(other)).tick(START);
            clock.observe(at(8 - millis), seen);
            clock.set_wall(at(millis), wall(own));
            let stamp = clock.tick(at(millis));
            prop_assert!(stamp > greatest.max(seen));
            greatest = stamp;
        }
    }

    #[test]
    fn the_wire_form_keeps_a_stamp(time: u64, writer: u64) {
        let stamp = Stamp::new(time, writer);
        prop_assert_eq!(Stamp::from_bytes(stamp.to_bytes()), stamp);
    }
}
