//! The shapes of partitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU32,
};

use super::rng::PlanRng;
use crate::plan::Fault;

type Side = BTreeSet<NonZeroU32>;

/// With more hosts, neighbouring numbers stay together, so that a side fits into one fault.
const MAX_GROUPS: usize = 16;

/// Draws the faults of one partition, which cut only `pairs`. `None` stands for the partition of a single pair.
pub(super) fn draw(pairs: &[(NonZeroU32, NonZeroU32)], nodes: Option<u32>, rng: &mut PlanRng) -> Option<Vec<Fault>> {
    let hosts = Vec::from_iter(Side::from_iter(pairs.iter().flat_map(|(one, other)| [*one, *other])));
    let (chosen, shape) = (*rng.choose(&hosts)?, rng.below(12));
    let alone = || (Side::from([chosen]), hosts.iter().copied().filter(|host| *host != chosen).collect());
    let ((one, other), is_one_way) = match shape {
        0..4 => (alone(), false),
        4..7 => (halves(&hosts, rng), false),
        7 => (halves(&Vec::from_iter(alone().1), rng), false),
        8 => (alone(), true),
        9 => ((alone().1, alone().0), true),
        10 => (halves(&hosts, rng), true),
        _ => return None,
    };
    // Hosts that lose the same neighbours share a fault. With all pairs in the menu, that is one fault.
    let mut neighbours = BTreeMap::<NonZeroU32, Side>::new();
    for (from, to) in pairs.iter().flat_map(|&(from, to)| [(from, to), (to, from)]) {
        if one.contains(&from) && other.contains(&to) {
            neighbours.entry(from).or_default().insert(to);
        }
    }
    let mut sides = BTreeMap::<Side, Side>::new();
    neighbours.into_iter().for_each(|(host, lost)| _ = sides.entry(lost).or_default().insert(host));
    let faults = Vec::from_iter(sides.iter().flat_map(|(other, one)| simplest(one, other, is_one_way, nodes)));
    (!faults.is_empty()).then_some(faults)
}

/// Divides the hosts at random into a minority, usually the largest possible, and the rest.
fn halves(hosts: &[NonZeroU32], rng: &mut PlanRng) -> (Side, Side) {
    let mut groups = Vec::from_iter(hosts.chunks(hosts.len().div_ceil(MAX_GROUPS).max(1)));
    let half = groups.len() as u64 / 2;
    let mut minority = Side::new();
    for _ in 0..if rng.one_in(4) { half.min(1 + rng.below(half)) } else { half } {
        minority.extend(groups.swap_remove(rng.below(groups.len() as u64) as usize));
    }
    let rest = groups.into_iter().flatten().copied().collect();
    if rng.one_in(2) { (minority, rest) } else { (rest, minority) }
}

fn simplest(one: &Side, other: &Side, is_one_way: bool, nodes: Option<u32>) -> Vec<Fault> {
    let only = |side: &Side| side.first().copied().filter(|_| side.len() == 1);
    let is_everyone = nodes.is_some_and(|nodes| one.union(other).map(|host| host.get()).eq(1..=nodes));
    match (only(one), only(other), is_one_way) {
        (Some(one), Some(other), false) => vec![Fault::Partition { one, other }],
        (Some(host), _, false) | (_, Some(host), false) if is_everyone => vec![Fault::Isolate { host }],
        _ => Fault::splits(one, other, is_one_way),
    }
}
