//! Copies of the state on a faulty network, beside one plain map.

use alloc::{collections::BTreeMap, string::ToString, vec::Vec};
use core::time::Duration;

use septa_core::testing::fuzz::Input;

use super::replicas::Replicas;
use crate::state::Config;

const REPLICAS: usize = 4;

/// Cuts links, and loses, repeats and reorders messages. After healing, each key has its latest write everywhere.
pub fn cluster_state(data: &[u8]) {
    let input = &mut Input::new(data);
    let mut net = Replicas::new(REPLICAS, &Config { max_keys: 24, max_bytes: 64, ..Config::default() });
    let (mut values, mut cleared, mut in_transit) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
    while !input.is_empty() {
        net.advance(Duration::from_micros(1));
        let (operation, at, number) = (input.below(16), input.below(REPLICAS), input.below(256));
        let (other, key) = ((at + 1 + number % (REPLICAS - 1)) % REPLICAS, (number % 32).to_string());
        match operation {
            0 => net.link(at, other),
            1 => net.cut(at, other),
            2 => net.advance(Duration::from_secs(number as u64 / 32)),
            3 | 4 => {
                let value = input.bytes(number / 32);
                if net.set(at, &key, value).is_ok() {
                    values.insert(key, value);
                }
            }
            5 => {
                if net.delete(at, &key).is_ok() {
                    values.remove(&key);
                }
            }
            6 => {
                // A summary that was delayed by over a minute makes the sender's clock look wrong.
                if let Ok(stamp) = net.states[at].clear(net.now, &mut net.clocks[at], &key) {
                    cleared.insert(key, stamp);
                }
            }
            7 => _ = net.settle(),
            8..=11 => in_transit.extend(net.take(at, other).map(|message| (at, other, message))),
            _ => {
                if let Some((from, to, message)) = in_transit.iter().rev().nth(number % 8) {
                    net.deliver(*from, *to, message);
                }
            }
        }
    }
    // A chain is enough, and needs a round for each hop.
    (1..REPLICAS).for_each(|at| net.link(at - 1, at));
    (0..REPLICAS).for_each(|_| _ = net.round());
    assert!(net.agree());
    for state in &net.states {
        let expected = values.iter().map(|(key, value)| (key.as_str(), *value));
        assert!(state.iter().map(|(key, value)| (key, &value[..])).eq(expected));
        assert_eq!(state.stats().bytes, values.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>());
        assert!(cleared.iter().all(|(bucket, &stamp)| state.cleared(bucket) == stamp));
    }
}
