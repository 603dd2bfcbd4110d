//! Runs one path of the core in memory, for the script `run` to count its work.
//!
//! Without arguments, the program lists the paths. With a path and a number, it runs one round to warm up and then
//! that many more.

mod channel;
#[cfg(feature = "gossip")]
mod gossip;
mod tls;

#[allow(dead_code, reason = "other benchmarks use the rest")]
#[path = "../../src/bulk.rs"]
mod bulk;
#[path = "../../src/churn.rs"]
mod churn;
#[path = "../../src/ends.rs"]
mod ends;
#[allow(dead_code, reason = "other benchmarks use the rest")]
#[path = "../../src/handshake.rs"]
mod handshake;

use std::{env, hint::black_box, sync::Arc};

use septa_core::crypto::RustCrypto;

use crate::{bulk::Bulk, channel::Channel, churn::Churn, ends::Ends, handshake::Handshakes};

type Round = Box<dyn FnMut()>;
type SetUp = fn() -> Round;

const PATHS: &[(&str, SetUp)] = &[
    ("bulk", || repeat(Bulk::new(Arc::new(RustCrypto), 1, 64 * 1024), 1, |bulk| bulk.transfer(1 << 20))),
    ("tls-bulk", || repeat(Bulk::between(tls::ends, 1, 64 * 1024), 1, |bulk| bulk.transfer(1 << 20))),
    ("messages", || repeat(Bulk::new(Arc::new(RustCrypto), 1, 100), 1, |bulk| bulk.transfer(10_000 * 100))),
    ("channel", || repeat(Channel::new(), 10, |channel| channel.transfer(1000, &[7; 100]))),
    ("streams", || repeat(Churn::new(Arc::new(RustCrypto)), 100, |churn| churn.round(1))),
    ("handshakes", || repeat(Handshakes::new(Arc::new(RustCrypto)), 10, Handshakes::connections)),
];

/// Returns a round that calls `step` on `state`, `times` times.
fn repeat<S: 'static, T: 'static>(mut state: S, times: usize, step: fn(&mut S) -> T) -> Round {
    Box::new(move || (0..times).for_each(|_| drop(black_box(step(&mut state)))))
}

fn main() {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [name, rounds] = &arguments[..] else {
        return PATHS.iter().for_each(|(name, _)| println!("{name}"));
    };
    let paths = PATHS;
    #[cfg(feature = "gossip")]
    let paths = [paths, gossip::PATHS].concat();
    let (_, set_up) = paths.iter().find(|(known, _)| known == name).expect("the name of a path");
    let mut round = set_up();
    (0..=rounds.parse().expect("a number of rounds")).for_each(|_: u32| round());
}
