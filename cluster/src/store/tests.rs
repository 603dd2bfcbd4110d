use alloc::{collections::BTreeMap, vec};
use core::ops::Range;

use proptest::{prelude::*, test_runner::RngSeed};

use super::*;

const NOW: Instant = Instant::EPOCH;
static ZEROS: [u8; 1 << 20] = [0; 1 << 20];

fn segment(number: u32) -> Segment {
    Segment::new((number % SEGMENTS as u32) as u16).unwrap()
}

fn record(key: &[u8], len: usize, version: u64) -> Record<'_> {
    Record { key, value: Some(&ZEROS[..len]), version: Stamp::new(version, 0), expires: Instant::NEVER }
}

/// Reads each key, inserts it after a miss, and returns the number of hits.
fn read_through(store: &mut Store, keys: Range<u32>) -> usize {
    keys.filter(|number| {
        let (key, segment) = (number.to_le_bytes(), segment(number * 17));
        store.get(NOW, segment, &key).is_some() || store.put(NOW, segment, record(&key, 800, 1)) != Put::Stored
    })
    .count()
}

/// Returns a store that is full with about a thousand entries.
fn full() -> Store {
    let mut store = Store::new(1 << 20, [1; 16]);
    read_through(&mut store, 1_000_000..1_002_000);
    store
}

#[derive(Clone, Debug)]
enum Step {
    Put { len: Option<usize>, lag: u64, ttl: u64 },
    Get,
    Sweep,
    DropSegment,
}

fn steps() -> impl Strategy<Value = Vec<(u8, Step)>> {
    let len = prop::option::weighted(0.8, prop_oneof![5 => 0..2_usize, 20 => 0..3000_usize, 1 => 0..40_000_usize]);
    let put = (len, 0..100_u64, 0..400_u64).prop_map(|(len, lag, ttl)| Step::Put { len, lag, ttl });
    let step = prop_oneof![30 => put, 20 => Just(Step::Get), 1 => Just(Step::Sweep), 1 => Just(Step::DropSegment)];
    prop::collection::vec((0..60_u8, step), 0..600)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// The store returns the highest version ever written, or admits that it may have forgotten it.
    #[test]
    fn agrees_with_a_map_that_never_forgets(steps in steps(), roomy: bool) {
        let max_bytes = if roomy { usize::MAX } else { MIN_BYTES };
        let (mut store, mut model) = (Store::new(max_bytes, [1; 16]), BTreeMap::<u8, Vec<Record<'_>>>::new());
        let bytes: Vec<_> = (0..50_000).map(|index| index as u8).collect();
        // Keys whose highest version was dropped on request.
        let mut excused = [false; 60];
        for (time, (number, step)) in (100..).zip(steps) {
            let (now, key) = (Instant::from_nanos(time), &bytes[..number.into()]);
            let segment = segment(u32::from(number % 6) * 8);
            let written = model.entry(number).or_default();
            match step {
                Step::Put { len, lag, ttl } => {
                    let (value, version) = (len.map(|len| &bytes[time as usize..][..len]), Stamp::new(time - lag, time));
                    let record = Record { key, value, version, expires: Instant::from_nanos(time + ttl) };
                    let outcome = store.put(now, segment, record);
                    if written.iter().all(|other| other.version < version) {
                        prop_assert_ne!(outcome, Put::Superseded);
                        excused[key.len()] = false;
                    }
                    prop_assert_eq!(store.peek(now, segment, key) == Some(record), outcome == Put::Stored && ttl > 0);
                    written.push(record);
                }
                Step::Get => {
                    let forgotten = store.forgotten(segment);
                    let (read, newest) = (store.get(now, segment, key), written.iter().max_by_key(|r| r.version));
                    prop_assert!(read.is_none_or(|read| written.contains(&read) && now < read.expires));
                    if let Some(newest) = newest.filter(|newest| read != (now < newest.expires).then_some(**newest)) {
                        prop_assert!(forgotten >= Some(newest.version));
                        prop_assert!(!roomy || excused[key.len()] || newest.expires <= now);
                    }
                }
                Step::Sweep => (0..256).for_each(|_| store.sweep(now)),
                Step::DropSegment => {
                    store.drop_segment(segment);
                    prop_assert!(store.is_empty(segment));
                    excused.iter_mut().skip(key.len() % 6).step_by(6).for_each(|excused| *excused = true);
                }
            }
            prop_assert!(store.stats().bytes <= max_bytes);
        }
        Segment::all().for_each(|segment| store.drop_segment(segment));
        prop_assert_eq!((store.table.len(), store.table.bytes()), (0, Table::new().bytes()));
    }
}

#[test]
fn the_allocator_never_sees_more_than_the_limit() {
    // With one segment, an outsider has aimed all keys at the same table.
    for (max_bytes, segments) in [(MIN_BYTES, 4096), (MIN_BYTES, 1), (2 << 20, 4096), (2 << 20, 1)] {
        let (mut kept, mut version) = (None, 0);
        let heap = allocation_counter::measure(|| {
            let store = kept.insert(Store::new(max_bytes, [1; 16]));
            for len in [1000, 0, 100, max_bytes / 2 - 20, 3000, 0, max_bytes / 5, 1000] {
                for number in (0..(3 * max_bytes / (len + 100)) as u32).flat_map(|number| [number, number / 2]) {
                    let (key, segment) = (number.to_le_bytes(), segment(number * 17 % segments));
                    version += 1;
                    store.get(NOW, segment, &key);
                    assert_eq!(store.put(NOW, segment, record(&key, len, version)), Put::Stored);
                }
            }
        });
        let (counted, real) = (kept.unwrap().stats().bytes, heap.bytes_current as usize);
        assert!(heap.bytes_max as usize <= max_bytes, "{heap:?}");
        assert!(real <= counted && real > max_bytes * 85 / 100, "{counted} counted, {heap:?}");
    }
}

#[test]
fn tables_shrink_when_values_grow() {
    let mut store = Store::new(4 << 20, [1; 16]);
    for number in 0..40_000_u32 {
        let record = Record { expires: NOW, ..record(&[], 0, 1) };
        store.put(NOW, segment(number), Record { key: &number.to_be_bytes(), ..record });
    }
    for number in 100_000..120_000 {
        read_through(&mut store, number - 1..number + 1);
    }
    assert!(store.stats().entries > 3800, "{store:?}");
}

#[test]
fn a_record_that_is_too_large_drops_only_its_older_version() {
    let (mut store, largest) = (Store::new(0, [1; 16]), MIN_BYTES / 2 - 17);
    assert_eq!(store.put(NOW, segment(0), record(b"a", largest, 1)), Put::Stored);
    assert_eq!(store.put(NOW, segment(0), record(b"b", 1, 1)), Put::Stored);
    assert_eq!(store.put(NOW, segment(0), record(b"b", 2, 1)), Put::Superseded);
    assert_eq!(store.put(NOW, segment(0), record(b"a", largest + 1, 2)), Put::TooLarge);
    assert_eq!([b"a", b"b"].map(|key| store.peek(NOW, segment(0), key)), [None, Some(record(b"b", 1, 1))]);

    assert_eq!(full().put(NOW, segment(0), record(&ZEROS[..65_535], 0, 1)), Put::Stored);
    assert_eq!(full().put(NOW, segment(0), record(&ZEROS[..65_536], 0, 1)), Put::TooLarge);
}

#[test]
fn a_scan_does_not_displace_keys_that_were_read() {
    let mut store = full();
    for number in 0..500 {
        read_through(&mut store, number..number + 1);
        read_through(&mut store, number..number + 1);
    }
    read_through(&mut store, 10_000..20_000);
    assert_eq!(read_through(&mut store, 0..500), 500);
}

#[test]
fn keys_that_return_soon_after_eviction_stay() {
    let mut store = full();
    let hits = [(); 3].map(|()| read_through(&mut store, 0..300));
    assert!(hits[2] > 250, "{hits:?}");
}

#[test]
fn a_loop_that_is_larger_than_the_store_still_hits() {
    let mut store = Store::new(1 << 20, [1; 16]);
    let hits = [(); 3].map(|()| read_through(&mut store, 0..3000));
    assert!(hits[2] > 900, "{hits:?}");
}

#[test]
fn expired_records_are_freed_and_not_counted_as_evictions() {
    let stats = full().stats();
    assert_eq!((stats.evictions, stats.expirations), (2000 - stats.entries as u64, 0));

    let (mut store, expires) = (Store::new(1 << 20, [1; 16]), Instant::from_nanos(1));
    for number in 0..5000_u32 {
        store.put(expires, segment(number), Record { expires, ..record(&number.to_le_bytes(), 200, 1) });
    }
    let before = store.stats();
    (0..256).for_each(|_| store.sweep(NOW));
    assert_eq!(store.stats(), before);
    (0..256).for_each(|_| store.sweep(expires));
    let stats = store.stats();
    assert_eq!((stats.entries, stats.evictions, stats.expirations), (0, 0, 5000));
    assert!(stats.bytes < MIN_BYTES, "{stats:?}");
}

#[test]
fn a_walk_sees_current_records_while_the_table_grows() {
    let mut store = Store::new(1 << 20, [1; 16]);
    for key in [b"a", b"b", b"c", b"d"] {
        store.put(NOW, segment(0), record(key, 1, 1));
    }
    store.put(NOW, segment(1), record(b"neighbour", 1, 1));
    let mut walk = store.walk(segment(0));

    let removal = Record { value: None, ..record(b"b", 0, 2) };
    store.put(NOW, segment(0), removal);
    store.put(NOW, segment(0), Record { expires: NOW, ..record(b"c", 1, 2) });
    store.retain(segment(0), |record| record.key != b"d");
    for number in 0..1000_u32 {
        store.put(NOW, segment(0), record(&number.to_le_bytes(), 1, 1));
    }

    let mut seen: Vec<_> = core::iter::from_fn(|| store.next(NOW, &mut walk)).collect();
    seen.sort_by_key(|record| record.key);
    assert_eq!(seen, vec![record(b"a", 1, 1), removal]);
}
