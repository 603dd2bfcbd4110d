//! The heap of the scenario `ageing` stops growing. With `SEPTA_SWARM=full`, the network ages for three weeks.

use std::{env, sync::mpsc};

use peak_alloc::PeakAlloc;
use septa_sim::{Failed, Menu, Run, Scenario, plan_of, play, suite};

/// The situation that the scenario notes when only its four lasting nodes are left.
const DAY_ENDED: &str = "an ageing network came to rest after a day";
/// The bytes that a situation can leave in the tables whose limits are fixed. Only the long form fills them.
const ALLOWANCES: [(&str, i64); 2] = [
    // The channel of each old node remembers 16,384 sessions and 4,096 losses.
    ("a visitor left without its reply", 2304),
    // A node remembers the traffic of 1,024 peers, and the simulator keeps a waker of each node.
    ("a node with a new key met an ageing network", 256),
];
/// Trees and vectors grow in steps, and the sizes of buffers vary.
const TOLERANCE: i64 = 24 * 1024;
/// The full tables of the long form vary by 70 KiB from one day to the next.
const FULL_TOLERANCE: i64 = 128 * 1024;

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

/// A scenario that reports the size of the heap at the end of each day, less its allowances.
struct Sampled {
    scenario: Box<dyn Scenario>,
    allowances: &'static [(&'static str, i64)],
    samples: mpsc::Sender<i64>,
}

impl Scenario for Sampled {
    fn name(&self) -> &str {
        self.scenario.name()
    }

    fn nodes(&self) -> u32 {
        self.scenario.nodes()
    }

    fn menu(&self, nodes: u32) -> Menu {
        self.scenario.menu(nodes)
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let coverage = run.coverage.clone();
        let samples = self.samples.clone();
        let allowances = self.allowances;
        let mut sampled_days = 0;
        run.simulation.add_invariant("the heap is sampled", u64::MAX, move |_| {
            let counts = coverage.counts();
            let count = |situation: &str| counts.get(situation).map_or(0, |count| count.cast_signed());
            if count(DAY_ENDED) > sampled_days {
                sampled_days += 1;
                let allowed: i64 = allowances.iter().map(|(situation, bytes)| count(situation) * bytes).sum();
                samples.send(ALLOCATOR.current_usage() as i64 - allowed).unwrap();
            }
            Ok(())
        });
        self.scenario.play(run)
    }
}

/// The only test of this file, because the allocator would count others too.
#[test]
fn the_heap_of_old_nodes_stops_growing() {
    let is_full = env::var("SEPTA_SWARM").is_ok_and(|size| size == "full");
    let name = if is_full { "ageing-weeks" } else { "ageing" };
    let allowances: &[_] = if is_full { &[] } else { &ALLOWANCES };
    let (samples, receiver) = mpsc::channel();
    let sampled = Sampled { scenario: suite::find(name).unwrap(), allowances, samples };

    let outcome = play(&sampled, &plan_of(&sampled, 4, None));
    let by_day: Vec<i64> = receiver.try_iter().collect();
    println!("bytes of heap by day: {by_day:?}");
    assert_eq!(outcome.result, Ok(()));

    // The tables fill in the first third.
    let third = by_day.len() / 3;
    let before = *by_day[third..2 * third].iter().max().unwrap();
    let after = *by_day[2 * third..].iter().max().unwrap();
    let tolerance = if is_full { FULL_TOLERANCE } else { TOLERANCE };
    assert!(after <= before + tolerance, "the heap has grown from {before} to {after} bytes");
}
