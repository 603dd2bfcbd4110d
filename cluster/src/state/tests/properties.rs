use proptest::prelude::*;
use septa_core::Seed;

use super::*;
use crate::{
    state::map::{Id, Map, Write},
    testing::fuzz::cluster_state,
};

type Entry<'a> = (Stamp, Write<'a>);

/// Few keys and times, so that they collide. As in a cluster, equal stamps mean equal writes.
fn writes() -> impl Strategy<Value = Vec<Entry<'static>>> {
    let entry = (prop::sample::select(&["a", "b", "c", ""][..]), 0..4_u64, 0..4_u64).prop_map(|(key, time, writer)| {
        let write = match writer {
            0 => Write::Set { key, value: b"zero" },
            1 => Write::Delete(Id::of_key(key)),
            2 => Write::Set { key, value: b"two" },
            _ => Write::Clear { bucket: key },
        };
        (Stamp::new(time, writer), write)
    });
    prop::collection::vec(entry, 0..12)
}

fn map_of(entries: Vec<Entry<'_>>) -> Map {
    let mut map = Map::default();
    entries.into_iter().for_each(|(stamp, write)| _ = map.merge(stamp, write));
    map
}

fn maps() -> impl Strategy<Value = Map> {
    writes().prop_map(map_of)
}

fn entries(map: &Map) -> Vec<Entry<'_>> {
    map.sums().flat_map(|(leaf, _)| map.ids(leaf)).map(|id| (map.stamp(id).unwrap(), map.write(id))).collect()
}

fn merged(one: &Map, other: &Map) -> Map {
    map_of([entries(one), entries(other)].concat())
}

fn same(one: &Map, other: &Map) -> bool {
    (entries(one), one.digest(), one.stats()) == (entries(other), other.digest(), other.stats())
        && one.sums().eq(other.sums())
}

proptest! {
    #[test]
    fn merge_is_commutative(a in maps(), b in maps()) {
        prop_assert!(same(&merged(&a, &b), &merged(&b, &a)));
    }

    #[test]
    fn merge_is_associative(a in maps(), b in maps(), c in maps()) {
        prop_assert!(same(&merged(&merged(&a, &b), &c), &merged(&a, &merged(&b, &c))));
    }

    #[test]
    fn merge_is_idempotent(a in maps()) {
        prop_assert!(same(&merged(&a, &a), &a));
    }

    #[test]
    fn the_digest_changes_exactly_when_the_entries_do(a in maps(), b in maps()) {
        let both = merged(&a, &b);
        prop_assert_eq!(both.digest() == a.digest(), entries(&both) == entries(&a));
    }
}

#[test]
fn one_digest_everywhere_after_healing() {
    let (mut random, mut data) = (Seed::from_bytes([1; 32]).public_stream(), [0; 1024]);
    for _ in 0..300 {
        random.fill(&mut data);
        cluster_state(&data);
    }
}
