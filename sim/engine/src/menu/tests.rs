use std::collections::BTreeSet;

use super::*;

fn host(number: u32) -> NonZeroU32 {
    NonZeroU32::new(number).unwrap()
}

fn menu() -> Menu {
    Menu {
        length: Duration::from_secs(60),
        faults: FaultKind::ALL.to_vec(),
        most: 3,
        pairs: vec![(host(1), host(2))],
        hosts: vec![host(1), host(2)],
        links: true,
        crypto: None,
    }
}

#[test]
fn a_seed_takes_a_part_and_always_the_same_and_seeds_together_take_all() {
    let mut taken = BTreeSet::new();
    for seed in 0..50 {
        let plan = menu().draw(seed);
        assert_eq!(plan, menu().draw(seed));
        let kinds: BTreeSet<FaultKind> = plan.faults.iter().map(|timed| timed.fault.kind()).collect();
        assert!(kinds.len() < FaultKind::ALL.len());
        assert!(plan.faults.iter().all(|timed| timed.at < menu().length && timed.at + timed.length <= menu().length));
        taken.extend(kinds);
    }
    assert_eq!(taken, FaultKind::ALL.into_iter().chain([FaultKind::UnevenLinks]).collect());
}

#[test]
fn a_plan_that_was_drawn_can_be_written_and_read() {
    for seed in 0..50 {
        let plan = menu().draw(seed);
        assert_eq!(plan.to_string().parse(), Ok(plan));
    }
}

#[test]
fn where_there_is_nobody_nothing_strikes() {
    let nobody = Menu { pairs: Vec::new(), hosts: Vec::new(), links: false, ..menu() };
    assert!((0..20).all(|seed| nobody.draw(seed).faults.is_empty()));
    assert_eq!(Menu::calm().draw(3).link, crate::LinkOptions::default());
}

fn partitions(nodes: u32, seconds: u64) -> Menu {
    let length = Duration::from_secs(seconds);
    Menu { length, faults: vec![FaultKind::Partition], links: false, ..Menu::standard(nodes) }
}

/// The number of hosts that each host cannot send to, in ascending order.
fn shape(fault: &Fault, nodes: u32) -> Vec<usize> {
    let mut cut =
        Vec::from_iter((1..=nodes).map(|from| (1..=nodes).filter(|to| fault.unaimed().cuts(from, *to)).count()));
    cut.sort_unstable();
    cut
}

#[test]
fn each_shape_of_partition_often_outlasts_a_third_of_the_menu() {
    let plans = Vec::from_iter((0..200).map(|seed| partitions(5, 10).draw_among(seed, Some(5))));
    let long = |wanted: &[[usize; 5]]| {
        let is_wanted =
            |timed: &Timed| timed.length.as_secs_f64() > 3.4 && wanted.iter().any(|it| shape(&timed.fault, 5) == it);
        plans.iter().filter(|plan| plan.faults.iter().any(is_wanted)).count()
    };
    let (isolation, halves, bridge) = ([1, 1, 1, 1, 4], [2, 2, 2, 3, 3], [0, 2, 2, 2, 2]);
    let (mute, deaf, pair) = ([0, 0, 0, 0, 4], [0, 1, 1, 1, 1], [0, 0, 0, 1, 1]);
    let counts = [long(&[isolation]), long(&[halves]), long(&[bridge]), long(&[mute, deaf]), long(&[pair])];
    assert!(counts[0] >= 40 && counts[1] >= 25 && counts.iter().all(|count| *count >= 3), "{counts:?} of 200");
    assert!(plans.iter().any(|plan| plan.to_string().contains("at 0s for 10s isolate ")));
    assert!(plans.iter().flat_map(|plan| &plan.faults).any(|timed| timed.length < Duration::from_millis(3)));
    let flaps = |plan: &&Plan| plan.faults.iter().filter(|timed| timed.fault == plan.faults[0].fault).count() > 4;
    assert!(plans.iter().filter(flaps).count() >= 5);
}

#[test]
fn a_partition_cuts_only_pairs_of_the_menu() {
    let ring = (1..=40).map(|number| (host(number), host(number % 40 + 1)));
    let spared_host = Menu::standard(4).pairs;
    for (nodes, pairs) in [(40, Vec::from_iter(ring)), (5, spared_host)] {
        let menu = Menu { pairs, ..partitions(nodes, 60) };
        let is_listed = |one, other| menu.pairs.iter().any(|it| [(one, other), (other, one)].contains(it));
        for plan in (0..50).map(|seed| menu.draw_among(seed, Some(nodes))) {
            for (from, to) in (1..=nodes).flat_map(|from| (1..=nodes).map(move |to| (from, to))) {
                let is_cut = plan.faults.iter().any(|timed| timed.fault.unaimed().cuts(from, to));
                assert!(!is_cut || is_listed(host(from), host(to)), "{from}>{to} in\n{plan}");
            }
            assert_eq!(plan.to_string().parse(), Ok(plan));
        }
    }
}

#[test]
fn the_standard_menu_erases_no_disk_and_has_short_plans_for_many_hosts() {
    for plan in (0..20).map(|seed| Menu::standard(1000).draw(seed)) {
        assert!(plan.faults.len() < 2000 && !plan.to_string().contains(" new"), "{plan}");
    }
}
