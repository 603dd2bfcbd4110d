//! Compares the checks with a search through all orders.

use proptest::prelude::*;

use super::workload::{Counter, Service, UNIQUE, Workload, rng};
use crate::history::{
    Checkable, Log, Register, Set,
    collection::Response,
    record::{CHECKABLE, Ending, Record},
};

struct Oracle<'o, S: Service> {
    records: &'o [Record<S>],
    /// Other operations can have any result, or no effect.
    required: &'o [usize],
    /// The part of a response that counts.
    view: &'o dyn Fn(&S::Response) -> String,
}

impl<S: Service> Oracle<'_, S> {
    fn passes(&self) -> bool {
        self.can_finish(&[], &Vec::from_iter((0..self.records.len()).filter(|at| !self.records[*at].has_failed())))
    }

    fn can_finish(&self, state: &[usize], left: &[usize]) -> bool {
        let recorded = |index: &usize| self.records[*index].response().filter(|_| self.required.contains(index));
        for next in left {
            let others = left.iter().filter(|other| *other != next);
            let (skipped, rest): (Vec<usize>, _) =
                others.partition(|other| self.records[**other].precedes(&self.records[*next]));
            let mut state = state.to_vec();
            let response = S::serve(&mut state, &self.records[*next].request);
            if skipped.iter().all(|skipped| recorded(skipped).is_none())
                && recorded(next).is_none_or(|recorded| (self.view)(recorded) == (self.view)(&response))
                && self.can_finish(&state, &rest)
            {
                return true;
            }
        }
        left.iter().all(|index| recorded(index).is_none())
    }
}

/// Returns a small history in which some responses come from a wrong state.
fn damaged<S: Service>(seed: u64, values: usize) -> Vec<Record<S>> {
    let rng = &mut rng(seed);
    let workload = Workload { operations: 2 + rng.below(8), clients: 1 + rng.below(4), values, unknown: 6, delay: 20 };
    let mut records = workload.generate::<S>(rng);
    for _ in 0..rng.below(5) {
        let mut state = Vec::new();
        for _ in 0..rng.below(5) {
            S::serve(&mut state, &records[rng.below(records.len())].request);
        }
        let record = &mut records[rng.below(workload.operations)];
        if let Ending::Ok(_, response) = &mut record.ending {
            *response = S::serve(&mut state, &record.request);
        }
    }
    records
}

/// Checks the verdict, and that the shown operations alone are impossible.
fn compare<S: Checkable>(records: &[Record<S>], passes: impl Fn(&[usize]) -> bool) {
    let result = S::check(records);
    assert_eq!(result.is_ok(), passes(&Vec::from_iter(0..records.len())), "{result:?}");
    if let Err(finding) = result {
        assert_ne!(finding.invariant, CHECKABLE);
        assert!(!passes(&finding.shown), "{finding:?}");
    }
}

fn compare_linearizable<S: Service>(seed: u64, values: usize) {
    let records = &damaged::<S>(seed, values);
    compare(records, |required| Oracle { records, required, view: &|response| format!("{response:?}") }.passes());
}

proptest! {
    #[test]
    fn registers_agree_with_the_oracle(seed: u64) {
        for values in [1, 2, 3, UNIQUE] {
            compare_linearizable::<Register<usize>>(seed ^ values as u64, values);
        }
    }

    #[test]
    fn models_agree_with_the_oracle(seed: u64) {
        for values in [1, 2, UNIQUE] {
            compare_linearizable::<Counter>(seed ^ values as u64, values);
        }
    }

    #[test]
    fn logs_agree_with_the_oracle(seed: u64) {
        for variant in 0..4 {
            compare_linearizable::<Log<usize>>(seed ^ variant, UNIQUE);
        }
    }

    #[test]
    fn sets_are_linearizable_for_each_value(seed: u64) {
        let records = &damaged::<Set<usize>>(seed, 3);
        compare(records, |required| {
            (1..=3).all(|value| {
                let view = &|response: &_| matches!(response, Response::Values(all) if all.contains(&value)).to_string();
                Oracle { records, required, view }.passes()
            })
        });
    }
}
