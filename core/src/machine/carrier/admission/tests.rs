use alloc::vec::Vec;

use proptest::prelude::*;

use super::*;
use crate::{connection::Priority, testing::swarm::peer_id};

const MS: Duration = Duration::from_millis(1);
const RATE: Verdict = Verdict::Refuse(Excess::Rate);
const LOAD: Verdict = Verdict::Refuse(Excess::Load);

struct Rig {
    admission: Admission,
    limits: InboundLimits,
    /// The times of the reports, in milliseconds.
    reports: Vec<u32>,
}

fn at(millis: u32) -> Instant {
    Instant::EPOCH.saturating_add(MS * millis)
}

impl Rig {
    fn new(limits: InboundLimits) -> Self {
        Self { admission: Admission::default(), limits: limits.resolve(Priority::Normal).unwrap(), reports: Vec::new() }
    }

    fn per_peer(count: u32) -> Self {
        Self::new(InboundLimits::default().per_peer(Rate::per_second(count)))
    }

    fn ask(&mut self, millis: u32, peer: usize) -> Verdict {
        self.admission.measure_lag(at(millis));
        self.admission.admit(at(millis), self.limits, peer_id(peer), |_| self.reports.push(millis))
    }
}

#[test]
fn after_the_burst_a_tenth_of_a_second_is_delayed_and_the_rest_refused() {
    let mut rig = Rig::per_peer(20);
    let verdicts: Vec<_> = (0..24).map(|_| rig.ask(0, 1)).collect();
    assert_eq!(verdicts[19..], [Verdict::Admit, Verdict::Delay(at(50)), Verdict::Delay(at(100)), RATE, RATE]);
    assert_eq!((rig.ask(0, 2), rig.ask(150, 1)), (Verdict::Admit, Verdict::Admit));
}

#[test]
fn only_a_peer_that_keeps_exceeding_its_rate_is_reported() {
    let flood = |mut rig: Rig, times: &mut dyn Iterator<Item = u32>| {
        times.for_each(|millis| (0..100).for_each(|_| _ = rig.ask(millis, 1)));
        rig.reports
    };
    assert_eq!(flood(Rig::per_peer(10), &mut (0..3500).step_by(100)), [1000, 2000, 3000]);
    assert_eq!(flood(Rig::per_peer(10), &mut (0..60_000).step_by(2000)), [] as [u32; 0]);
    let lenient = Rig::new(InboundLimits::default().per_peer(Rate::per_second(10)).reports(false));
    assert_eq!(flood(lenient, &mut (0..3500).step_by(100)), [] as [u32; 0]);
}

#[test]
fn a_crowd_that_uses_up_the_total_leaves_a_reserve_and_is_not_reported() {
    let mut rig = Rig::new(InboundLimits::default().per_peer(Rate::per_second(1000)).total(Rate::per_second(1000)));
    let mut admitted = 0;
    for millis in (0..5000).step_by(100) {
        let verdicts: Vec<_> = (0..1000).map(|number| rig.ask(millis, number % 10)).collect();
        admitted += verdicts.iter().filter(|verdict| **verdict != LOAD).count();
        assert_eq!((verdicts.last(), rig.ask(millis, 99)), (Some(&LOAD), Verdict::Admit), "at {millis} ms");
    }
    assert!((5000..5900).contains(&admitted) && rig.reports.is_empty(), "{admitted} {:?}", rig.reports);
}

#[test]
fn a_rare_caller_passes_a_crowd_whose_peers_keep_their_own_rates() {
    for (crowd, pause) in [(20, 1000), (300, 8000)] {
        let mut rig = Rig::new(InboundLimits::default().per_peer(Rate::per_second(10)).total(Rate::per_second(50)));
        let mut admitted = 0;
        for millis in 0..40_000 {
            for peer in (0..crowd).filter(|peer| peer % 125 == millis % 125) {
                admitted += u32::from(rig.ask(millis, peer as usize) == Verdict::Admit);
            }
            if millis > 2000 && millis % pause == 13 {
                assert_eq!(rig.ask(millis, 999), Verdict::Admit, "at {millis} ms among {crowd}");
            }
        }
        assert!((1900..2050).contains(&admitted), "{admitted}");
    }
}

#[test]
fn the_demand_of_a_bounded_number_of_peers_is_known_until_it_is_paid_off() {
    let mut demand = Demand::new(at(0), Rate::per_second(1000));
    for peer in 0..=MAX_PEERS {
        demand.count(at(0), peer_id(peer));
    }
    assert_eq!(demand.peers(), MAX_PEERS);
    demand.count(at(5000), peer_id(0));
    assert_eq!(demand.peers(), 1);
}

#[test]
fn requests_are_refused_from_a_late_timer_until_the_next_is_on_time() {
    let mut rig = Rig::new(InboundLimits::default().max_lag(MS * 100));
    let verdicts = [0, 149, 299, 310, 349, 549, 700].map(|millis| rig.ask(millis, 1) == LOAD);
    assert_eq!(verdicts, [false, false, true, true, false, true, true]);
    // An idle machine has no timer, and so no lag.
    rig.admission.measure_lag(at(750));
    assert_eq!((rig.admission.probe, rig.ask(60_000, 1)), (None, Verdict::Admit));
}

#[test]
fn the_tables_hold_a_bounded_number_of_peers_and_shrink_again() {
    let mut rig = Rig::per_peer(1);
    (0..=MAX_PEERS).for_each(|peer| assert_eq!([rig.ask(0, peer), rig.ask(0, peer)], [Verdict::Admit, RATE]));
    assert_eq!([rig.admission.buckets.len(), rig.admission.offenders.len()], [MAX_PEERS; 2]);
    (0..2).for_each(|_| _ = rig.ask(2000, 0));
    assert_eq!([rig.admission.buckets.len(), rig.admission.offenders.len()], [1; 2]);
}

proptest! {
    #[test]
    fn no_span_of_time_has_more_requests_than_the_rate(rate in 1..200_u32, gaps in prop::collection::vec(0..20_u32, 0..300)) {
        let (mut rig, mut now, mut served) = (Rig::per_peer(rate), 0, Vec::new());
        for gap in gaps {
            now += gap.saturating_sub(10);
            match rig.ask(now, 1) {
                Verdict::Admit => served.push(at(now)),
                Verdict::Delay(until) => served.push(until),
                Verdict::Refuse(_) => {}
            }
        }
        let Rate { burst, interval } = Rate::per_second(rate);
        for (first, start) in served.iter().enumerate() {
            for (count, end) in (1_u32..).zip(&served[first..]) {
                prop_assert!(interval * count.saturating_sub(burst) <= end.saturating_duration_since(*start));
            }
        }
    }
}
