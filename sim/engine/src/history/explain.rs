//! Chooses the few operations that show why a history is not linearizable.

use std::cmp::Reverse;

use super::{
    linearizable::Subject,
    record::Record,
    search::{Budget, Verdict},
};
use crate::minimize;

/// The numbers of recent operations among which a contradiction is sought.
const WINDOWS: [usize; 4] = [2, 6, 16, 48];
/// The steps that all searches for one contradiction can take together.
const MAX_STEPS: usize = 1_000_000;
/// The number of operations that are shown if no small contradiction is found.
const LATEST: usize = 10;

/// Returns operations near `culprit` whose results are impossible, whichever of the others took effect.
pub(super) fn contradiction<S: Subject>(records: &[Record<S>], culprit: usize) -> Option<Vec<usize>> {
    let mut budget = Budget(MAX_STEPS);
    let mut is_impossible = |required: &[usize]| {
        budget.0 > 0 && matches!(S::problem(records, required).solve(&mut budget), Verdict::Stuck { .. })
    };

    let has_succeeded = |index: &usize| records[*index].response().is_some();
    let end = records[culprit].end();
    let mut recent = Vec::from_iter((0..begun_before(records, end)).filter(has_succeeded));
    recent.sort_by_key(|index| Reverse(records[*index].end()));
    let open = recent.partition_point(|index| records[*index].end() >= end);

    // Sources can be old, and then the search has to cover all operations since.
    for (window, with_sources) in WINDOWS.into_iter().flat_map(|window| [(window, false), (window, true)]) {
        let mut candidates = Vec::from_iter(recent.iter().copied().take(open + window));
        if with_sources {
            candidates.extend(S::sources(records, culprit).into_iter().filter(has_succeeded));
        }
        candidates.sort_unstable();
        candidates.dedup();
        if is_impossible(&candidates) {
            let mut shown = minimize(&candidates, &mut is_impossible);
            let sources = Vec::from_iter(shown.iter().filter_map(|index| S::sources(records, *index).first().copied()));
            shown.extend(sources);
            return Some(shown);
        }
    }
    None
}

/// Returns `culprit`, and the last operations that began before its end.
pub(super) fn latest<S: Subject>(records: &[Record<S>], culprit: usize) -> impl Iterator<Item = usize> {
    let begun = begun_before(records, records[culprit].last_moment().order);
    (0..begun).rev().filter(|index| !records[*index].has_failed()).take(LATEST).chain([culprit])
}

fn begun_before<S: Subject>(records: &[Record<S>], order: u64) -> usize {
    records.partition_point(|record| record.start.order < order)
}
