//! Histories of thousands of operations, with dozens of unknown outcomes.

use super::workload::{Counter, Service, UNIQUE, Workload, rng};
use crate::history::{
    Log, Register, Set,
    linearizable::Subject,
    record::{Access, CHECKABLE, Ending, Finding, Record},
    search::{Budget, Verdict},
};

const LARGE: Workload = Workload { operations: 3_000, clients: 5, values: UNIQUE, unknown: 40, delay: 300 };

/// Gives a late read the result of one from the middle of the history, until the check objects.
fn with_stale_read<S: Service>(mut records: Vec<Record<S>>) -> Finding {
    let is_read = |record: &Record<S>| {
        let access = record.response().map(|response| S::access(&record.request, response));
        access == Some(Access::Read) && !format!("{:?}", record.request).starts_with("compare")
    };
    let reads = Vec::from_iter((0..records.len()).filter(|index| is_read(&records[*index])));
    for (early, late) in reads[reads.len() / 2..].iter().zip(reads.iter().rev()) {
        if let Ending::Ok(_, stale) = std::mem::replace(&mut records[*early].ending, Ending::Unknown) {
            records[*late].ending = Ending::Ok(records[*late].last_moment(), stale);
        }
        if let Err(finding) = S::check(&records) {
            return finding;
        }
    }
    panic!("no stale read was noticed");
}

fn passes_until_a_read_is_stale<S: Service>(workload: Workload, max_shown: usize) {
    let records = workload.generate::<S>(&mut rng(1));
    assert!(records.iter().filter(|record| matches!(record.ending, Ending::Unknown)).count() >= 48);
    S::check(&records).unwrap();

    let finding = with_stale_read(records);
    assert!(finding.invariant != CHECKABLE && finding.shown.len() <= max_shown, "{finding:?}");
}

#[test]
fn a_large_register_is_decided() {
    passes_until_a_read_is_stale::<Register<usize>>(LARGE, 4);
}

#[test]
fn a_large_model_is_decided() {
    passes_until_a_read_is_stale::<Counter>(Workload { values: 1, ..LARGE }, 11);
}

#[test]
fn a_large_log_and_a_large_set_are_decided() {
    let workload = Workload { operations: 2_000, unknown: 30, ..LARGE };
    passes_until_a_read_is_stale::<Log<usize>>(workload, 2);
    passes_until_a_read_is_stale::<Set<usize>>(workload, 2);
}

#[test]
fn a_search_gives_up_with_its_last_step() {
    let records = Workload { operations: 50, ..LARGE }.generate::<Counter>(&mut rng(1));
    let problem = Counter::problem(&records, &Vec::from_iter(0..50));
    let mut budget = Budget(usize::MAX);
    assert!(matches!(problem.solve(&mut budget), Verdict::Linearizable));

    let needed = usize::MAX - budget.0;
    assert!(matches!(problem.solve(&mut Budget(needed)), Verdict::GaveUp { .. }));
}
