//! Measures the speed and the hit ratio of the local stores on one thread.
//!
//! Septa's limit is in bytes. The others get room for as many entries as Septa holds at the end of its run.

use std::{hint::black_box, time::Instant};

use crate::{
    stores::{Moka, Quick, Septa, StrictMoka, Subject, quick_with_siphash},
    table,
    trace::{Trace, VALUE, key, random},
};

/// Roughly the memory that Septa needs for an entry.
const ENTRY_BYTES: usize = 256;

pub(crate) fn compare_speed(full: bool) {
    let (sizes, operations, rounds): (&[usize], _, _) =
        if full { (&[10_000, 200_000], 400_000, 7) } else { (&[1000], 2000, 1) };
    table::header(&[
        "million per second",
        "Septa",
        "`quick_cache::unsync`",
        "the same with SipHash",
        "`moka::sync`",
        "Septa with placement",
    ]);
    for &size in sizes {
        let round = |_| {
            let mut septa = Septa::new(size * ENTRY_BYTES);
            [
                speeds(&mut septa, size, operations),
                speeds(&mut Quick::new(septa.entries()), size, operations),
                speeds(&mut quick_with_siphash(septa.entries()), size, operations),
                speeds(&mut Moka::new(septa.entries() as u64), size, operations),
                speeds(&mut Septa::new(size * ENTRY_BYTES).with_placement(), size, operations),
            ]
        };
        let rounds: Vec<_> = (0..rounds).map(round).collect();
        let limit = format!("{:.1} MB", (size * ENTRY_BYTES) as f64 / 1e6);
        table::rows(["get", "put that overwrites", "put that evicts"], &limit, &rounds);
    }
}

/// Returns the speeds of gets and overwrites in a half-full store, and of insertions in a full one.
fn speeds(store: &mut impl Subject, size: usize, operations: usize) -> [f64; 3] {
    let (size, half) = (size as u64, size as u64 / 2);
    let present = || random().map(|bits| bits % half).take(operations);
    speed(0..half, |key| store.write(key, &VALUE));
    let get = speed(present(), |key| assert_eq!(store.read(key), Some(VALUE[0])));
    let overwrite = speed(present(), |key| store.write(key, &VALUE));
    speed(half..2 * size, |key| store.write(key, &VALUE));
    [get, overwrite, speed((2 * size..).take(operations), |key| store.write(key, &VALUE))]
}

/// Returns millions of operations per second.
fn speed(numbers: impl Iterator<Item = u64>, mut operation: impl FnMut(&[u8])) -> f64 {
    let keys: Vec<_> = numbers.map(key).collect();
    let start = Instant::now();
    keys.iter().for_each(|key| operation(black_box(key.as_slice())));
    keys.len() as f64 / start.elapsed().as_secs_f64() / 1e6
}

pub(crate) fn compare_hits(traces: &[Trace]) {
    table::header(&[
        "hits in %",
        "entries",
        "Septa",
        "`quick_cache::unsync`",
        "`moka::sync`",
        "`moka`, evicting at once",
    ]);
    for trace in traces {
        let distinct = trace.distinct();
        for percent in [2, 20] {
            let mut septa = Septa::new(distinct * percent / 100 * ENTRY_BYTES).with_placement();
            let (ours, entries) = (hits(&mut septa, trace), septa.entries());
            let (quick, moka) = (hits(&mut Quick::new(entries), trace), hits(&mut Moka::new(entries as u64), trace));
            let strict = hits(&mut StrictMoka(Moka::new(entries as u64)), trace);
            println!("| {} | {entries} | {ours:.1} | {quick:.1} | {moka:.1} | {strict:.1} |", trace.name);
        }
    }
}

/// Reads each key, writes it after a miss, and returns the percentage of hits.
fn hits(store: &mut impl Subject, trace: &Trace) -> f64 {
    let mut hits = 0_u64;
    for key in trace.numbers().map(key) {
        match store.read(&key) {
            Some(_) => hits += 1,
            None => store.write(&key, &VALUE),
        }
    }
    100.0 * hits as f64 / trace.numbers().count() as f64
}
