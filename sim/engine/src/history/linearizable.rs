//! Decides whether a history is linearizable, by ever wider searches.

use super::{
    Model, explain,
    record::{CHECKABLE, Checkable, Finding, NEVER, Record},
    search::{Budget, Problem, Verdict},
    text,
};

pub(super) const LINEARIZABLE: &str = "the history is linearizable";

/// Each search lets an unknown operation take effect until this many others have succeeded.
///
/// Most take effect soon or never. A narrow search is far cheaper, and any order that it finds is valid.
const HORIZONS: [usize; 6] = [2, 8, 32, 128, 512, usize::MAX];
/// The steps that one search can take, besides those for each operation.
const BASE_STEPS: usize = 2_000_000;
const STEPS_PER_OPERATION: usize = 5_000;

/// A type whose history is checked by a search.
pub(super) trait Subject: Checkable {
    type State: Model;

    /// Returns the problem of explaining the results of the `required` records, which are sorted.
    ///
    /// The other operations must stay possible. Without a write, a read of its value would look like a violation.
    fn problem(records: &[Record<Self>], required: &[usize]) -> Problem<Self::State>;

    /// Returns the operations that tell where the result of a record came from.
    fn sources(_records: &[Record<Self>], _index: usize) -> Vec<usize> {
        Vec::new()
    }

    /// Describes the result that a request has in a state.
    fn expected(_state: Self::State, _request: &Self::Request) -> Option<String> {
        None
    }
}

/// Returns the records that can affect the `required` ones, with their indices. Only required ones have a response.
pub(super) fn relevant<'r, C: Checkable>(
    records: &'r [Record<C>],
    required: &'r [usize],
) -> impl Iterator<Item = (usize, &'r Record<C>, Option<&'r C::Response>)> {
    let last_end = required.iter().map(|index| records[*index].end()).max().unwrap_or_default();
    let begun = records.iter().enumerate().take_while(move |(_, record)| record.start.order < last_end);
    begun.filter(|(_, record)| !record.has_failed()).map(|(index, record)| {
        let is_required = required.binary_search(&index).is_ok();
        (index, record, if is_required { record.response() } else { None })
    })
}

pub(super) fn check<S: Subject>(records: &[Record<S>]) -> Result<(), Finding> {
    let succeeded = Vec::from_iter((0..records.len()).filter(|index| records[*index].response().is_some()));
    let mut suspect = None;
    for horizon in HORIZONS {
        let mut problem = S::problem(records, &succeeded);
        let first_expiry = expire_unknown(&mut problem, horizon);
        match problem.solve(&mut Budget(BASE_STEPS + STEPS_PER_OPERATION * succeeded.len())) {
            Verdict::Linearizable => return Ok(()),
            Verdict::Stuck { record, state } => {
                if suspect != Some(record)
                    && let Some(shown) = explain::contradiction(records, record)
                {
                    return Err(Finding::new(LINEARIZABLE, "no order of the operations gives these results", shown));
                }
                if records[record].end() < first_expiry {
                    return Err(impossible(records, record, state));
                }
                suspect = Some(record);
            }
            Verdict::GaveUp { record } => return Err(undecided(records, record, suspect)),
        }
    }
    unreachable!("no operation expires within the last horizon")
}

/// Ends each unknown call once `horizon` calls have succeeded after its start. Returns the first such end.
fn expire_unknown<M: Model>(problem: &mut Problem<M>, horizon: usize) -> u64 {
    let mut ends = Vec::from_iter(problem.calls.iter().map(|call| call.end).filter(|end| *end != NEVER));
    ends.sort_unstable();

    let mut first_expiry = NEVER;
    for call in problem.calls.iter_mut().filter(|call| call.end == NEVER && !M::is_read(&call.input)) {
        let next = ends.partition_point(|end| *end < call.start);
        call.end = ends.get(next.saturating_add(horizon)).copied().unwrap_or(NEVER);
        first_expiry = first_expiry.min(call.end);
    }
    first_expiry
}

/// Reports a violation for which no small proof was found.
fn impossible<S: Subject>(records: &[Record<S>], culprit: usize, state: S::State) -> Finding {
    let mut why = format!("no order of all earlier operations leads to {}", text::operation(&records[culprit]));
    if let Some(expected) = S::expected(state, &records[culprit].request) {
        why += &format!("; one order leads to {expected}");
    }
    Finding::new(LINEARIZABLE, why + ". The latest operations:", explain::latest(records, culprit))
}

fn undecided<S: Subject>(records: &[Record<S>], reached: usize, suspect: Option<usize>) -> Finding {
    let mut why = "too many orders are possible; use more keys, fewer concurrent operations, or more reads".to_owned();
    if let Some(suspect) = suspect {
        why += &format!(". No order that was tried leads to {}", text::operation(&records[suspect]));
    }
    Finding::new(CHECKABLE, why, explain::latest(records, suspect.unwrap_or(reached)))
}
