//! Runs the same calls on the stand-ins and on the originals, and compares what they return.

use alloc::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry as TreeEntry},
    format,
    string::String,
    vec::Vec,
};
use core::{
    mem::replace,
    ops::Bound::{self, Excluded, Included, Unbounded},
};

use proptest::{collection::vec, prelude::*};

use super::*;

/// The number of a call, a key and a value. There are few keys, so that calls often find theirs.
fn calls() -> impl Strategy<Value = Vec<(u8, u8, u8)>> {
    vec((0..32_u8, 0..24_u8, any::<u8>()), 0..120)
}

/// A range around `key`, with the kinds of bounds that `choice` selects.
fn bounds(key: u8, choice: u8) -> (Bound<u8>, Bound<u8>) {
    let bound = |key, choice: u8| [Included(key), Excluded(key), Unbounded][usize::from(choice % 3)];
    (bound(key, choice), bound(key + 1 + choice % 7, choice / 3))
}

fn show(value: impl core::fmt::Debug) -> String {
    format!("{value:?}")
}

macro_rules! call_map {
    ($map:ident: $Map:ty, $Entry:ident, $call:expr) => {{
        let (call, key, value) = $call;
        match call {
            0 => show($map.remove(&key)),
            1 => show(($map.get(&key), $map.get_key_value(&key), $map.contains_key(&key))),
            2 => show($map.get_mut(&key).map(|old| replace(old, value))),
            3 => show($map.entry(key).and_modify(|old| *old ^= 1).or_insert(value)),
            4 => show($map.entry(key).or_default()),
            5 => match $map.entry(key) {
                $Entry::Occupied(entry) => show(entry.into_mut()),
                $Entry::Vacant(entry) => show([entry.insert(value)]),
            },
            6 => show($map.pop_first()),
            7 => show($map.first_entry().map(|entry| entry.remove())),
            8 => show($map.range(bounds(key, value)).rev().collect::<Vec<_>>()),
            9 => show($map.range_mut(bounds(key, value)).map(|(_, old)| replace(old, value)).collect::<Vec<_>>()),
            10 => {
                $map.retain(|other, old| (other ^ *old) % 8 != value % 8);
                String::new()
            }
            11 => show($map.values_mut().map(|old| replace(old, !*old)).collect::<Vec<_>>()),
            12 => show((&mut $map).into_iter().map(|(key, old)| replace(old, *old ^ key)).collect::<Vec<_>>()),
            13 => show(($map.keys().collect::<Vec<_>>(), $map.values().collect::<Vec<_>>())),
            14 => show($map.clone().into_values().collect::<Vec<_>>()),
            15 => show($map.iter().map(|(key, value)| (key / 2, *value)).collect::<$Map>()),
            16 => show(($map.len(), $map.is_empty(), $map.first_key_value())),
            17 if key == 0 => {
                $map.clear();
                String::new()
            }
            _ => show($map.insert(key, value)),
        }
    }};
}

macro_rules! call_set {
    ($set:ident: $Set:ty, $call:expr) => {{
        let (call, item, choice) = $call;
        match call {
            0..4 => show($set.remove(&item)),
            4 => show(($set.get(&item), $set.contains(&item))),
            5 => show($set.pop_first()),
            6..9 => show($set.range(bounds(item, choice)).rev().collect::<Vec<_>>()),
            9 => {
                $set.extend(&[item, choice % 24]);
                String::new()
            }
            10 => show($set.clone().into_iter().map(|item| item / 2).rev().collect::<$Set>()),
            11 => show(($set.len(), $set.is_empty(), $set.first())),
            12 if item == 0 => {
                $set.clear();
                String::new()
            }
            _ => show($set.insert(item)),
        }
    }};
}

proptest! {
    #[test]
    fn the_map_behaves_like_a_b_tree(calls in calls()) {
        let mut map = OrdMap::<u8, u8>::default();
        let mut original = BTreeMap::<u8, u8>::default();
        for call in calls {
            let result = call_map!(map: OrdMap<u8, u8>, Entry, call);
            prop_assert_eq!(result, call_map!(original: BTreeMap<u8, u8>, TreeEntry, call));
            prop_assert_eq!(show(&map), show(&original));
        }
    }

    #[test]
    fn the_set_behaves_like_a_b_tree(calls in calls()) {
        let mut set = OrdSet::<u8>::default();
        let mut original = BTreeSet::<u8>::default();
        for call in calls {
            prop_assert_eq!(call_set!(set: OrdSet<u8>, call), call_set!(original: BTreeSet<u8>, call));
            prop_assert_eq!(show(&set), show(&original));
        }
    }

    #[test]
    fn the_sort_is_stable(mut items in vec((0..8_u8, any::<u8>()), 0..40)) {
        let mut expected = items.clone();
        expected.sort_by_key(|(key, _)| *key);
        sort_by_key(&mut items, |(key, _)| *key);
        prop_assert_eq!(items, expected);
    }
}
