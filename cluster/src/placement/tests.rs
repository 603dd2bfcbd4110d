use alloc::{collections::BTreeSet, format, vec};

use proptest::{prelude::*, sample::Index, test_runner::RngSeed};
use septa_core::PeerId;

use super::*;

fn member(number: usize, zone: &str) -> Member {
    let mut id = [number as u8; 34];
    (id[0], id[1]) = (0x12, 32);
    id[2] = if number < 256 { id[2] } else { 255 };
    id[3] ^= (number >> 8) as u8;
    Member { zone: zone.into(), ..Member::new(PeerId::from_bytes(&id).unwrap(), 1, Status::Active) }
}

fn place(members: &[Member]) -> (Placement, View) {
    let (mut placement, view) = (Placement::new(b"shop"), View::new(members.iter().cloned()));
    placement.set_view(&view);
    (placement, view)
}

fn without_zones(count: usize) -> Placement {
    place(&(0..count).map(|number| member(number, "")).collect::<Vec<_>>()).0
}

/// Returns the result of `lookup` for each segment.
fn table(members: &[Member], lookup: fn(&Placement, Segment) -> MemberSet) -> Vec<BTreeSet<PeerId>> {
    let (placement, view) = place(members);
    Segment::all().map(|segment| lookup(&placement, segment).iter().map(|i| view.members()[i].peer).collect()).collect()
}

/// Generates active members in any order: without zones, in one zone, in several, or mixed.
fn members() -> impl Strategy<Value = Vec<Member>> {
    prop::sample::subsequence(vec!["", "a", "b", "c"], 1..=4)
        .prop_flat_map(|zones| prop::collection::vec(prop::sample::select(zones), 1..12))
        .prop_map(|zones| zones.iter().enumerate().map(|(number, zone)| member(number, zone)).collect::<Vec<_>>())
        .prop_shuffle()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn order_earlier_views_and_restarts_do_not_matter(members in members(), earlier in members()) {
        let (fresh, mut reused) = (place(&members).0, place(&earlier).0);
        reused.set_view(&View::new(members.into_iter().rev().map(|member| Member { incarnation: 9, ..member })));
        reused.active.reverse();
        prop_assert!(Segment::all().all(|segment| fresh.owners(segment) == reused.owners(segment)));
    }

    /// Views on both sides of the size from which there is a table.
    #[test]
    fn any_number_of_owners_follows_the_rule_through_any_changes(
        owners in 1..=MAX_OWNERS,
        zones in 1..=4_usize,
        views in prop::collection::vec(prop::collection::vec(0..12, 60..80), 3),
    ) {
        let mut placement = Placement::new(b"shop");
        for draws in views {
            let members = draws.iter().enumerate().filter(|(_, draw)| **draw > 0).map(|(number, draw)| {
                let zone = ["a", "b", "c", ""][(number + usize::from(*draw == 1)) % zones];
                Member { status: if *draw > 9 { Status::Joining } else { Status::Active }, ..member(number, zone) }
            });
            placement.set_view(&View::with_owners(members, owners));
            for segment in Segment::all().step_by(37) {
                let model = |joined: usize| {
                    let (mut rest, mut picked) = ([&placement.active, &placement.moving[..joined]].concat(), vec![]);
                    while picked.len() < owners {
                        let picks = |zone| picked.iter().filter(|it: &&Candidate| it.zone == zone).count();
                        let best = (0..rest.len()).max_by_key(|&at| (Reverse(picks(rest[at].zone)), rest[at].rank(segment)));
                        picked.push(rest.swap_remove(best.unwrap()));
                    }
                    MemberSet::of(picked.iter().map(|it| it.index.into()))
                };
                let holders = placement.holders(segment);
                prop_assert_eq!(placement.owners(segment), model(0));
                prop_assert!((0..=placement.moving.len()).all(|joined| (model(joined) & !holders).is_empty()));
                prop_assert_eq!(holders, MemberSet::of((0..80).filter(|it| placement.is_holder(segment, *it))));
            }
        }
    }

    #[test]
    fn a_removal_moves_only_the_segments_of_that_member(mut members in members()) {
        let before = table(&members, Placement::owners);
        let removed = members.pop().unwrap().peer;
        for (mut before, after) in before.into_iter().zip(table(&members, Placement::owners)) {
            before.remove(&removed);
            prop_assert!(before.is_subset(&after));
            prop_assert_eq!(after.len(), members.len().min(2));
        }
    }

    #[test]
    fn owners_are_in_different_zones_if_there_are_any(members in members()) {
        let apart = |a: &Member, b: &Member| a.zone.is_empty() || a.zone != b.zone;
        prop_assume!(members[1..].iter().any(|other| apart(&members[0], other)));
        let (placement, view) = place(&members);
        for segment in Segment::all() {
            let owners: Vec<_> = placement.owners(segment).iter().map(|index| &view.members()[index]).collect();
            prop_assert!(apart(owners[0], owners[1]));
        }
    }

    #[test]
    fn holders_are_the_owners_before_and_after_any_change(members in members(), split: Index) {
        let (active, moving) = members.split_at(split.index(members.len()));
        let (mut mixed, mut expected) = (active.to_vec(), table(active, Placement::owners));
        for (member, status) in moving.iter().zip([Status::Joining, Status::Leaving].into_iter().cycle()) {
            mixed.push(Member { status, ..member.clone() });
            let added = table(&[active, core::slice::from_ref(member)].concat(), Placement::owners);
            expected.iter_mut().zip(added).for_each(|(holders, owners)| holders.extend(owners));
        }
        prop_assert!(table(&mixed, Placement::owners) == table(active, Placement::owners));
        prop_assert!(table(&mixed, Placement::holders) == expected);
        prop_assert!(table(&members, Placement::owners).iter().zip(&expected).all(|(last, all)| last.is_subset(all)));
    }
}

#[test]
fn members_own_similar_shares() {
    for (count, tolerance) in [(3, 0.04), (10, 0.1), (MAX_MEMBERS, 0.3)] {
        let (placement, mut shares) = (without_zones(count), vec![0.0_f64; count]);
        for index in Segment::all().flat_map(|segment| placement.owners(segment).iter()) {
            shares[index] += count as f64 / (2 * SEGMENTS) as f64;
        }
        assert!(shares.iter().all(|share| (share - 1.0).abs() < tolerance), "{shares:?}");
    }
}

#[test]
fn members_and_segments_past_the_limits_do_not_exist() {
    let (past, view) = place(&Vec::from_iter((0..=MAX_VIEW).map(|number| member(number, ""))));
    let (at, _) = place(&view.members()[..MAX_VIEW]);
    assert!(Segment::all().all(|segment| at.holders(segment) == past.holders(segment)));
    assert!(!MemberSet::ALL.contains(MAX_VIEW));
    assert_eq!(Segment::new(4095), Segment::all().last());
    assert_eq!(Segment::new(4096), None);
}

#[test]
fn keys_aimed_at_one_segment_are_scattered_by_another_name() {
    let (guessed, actual) = (Placement::new(b"shop"), Placement::new(b"shop-9f2c"));
    let aimed = (0..).map(|n| format!("sku-{n}")).filter(|key| guessed.segment(key.as_bytes()) == Segment(0)).take(10);
    assert_eq!(aimed.map(|key| actual.segment(key.as_bytes())).collect::<BTreeSet<_>>().len(), 10);
}

/// A change here splits a cluster's cache during a rolling update.
#[test]
fn the_hashes_never_change() {
    let placement = without_zones(10);
    let segments = ["", "sku-1", "sku-2"].map(|key| placement.segment(key.as_bytes()));
    assert_eq!(
        segments.map(|segment| (segment.0, placement.owners(segment).0[0])),
        [(3213, 384), (3266, 544), (1271, 514)]
    );
}
