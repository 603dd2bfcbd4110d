//! Searches for a linearization, by the just-in-time algorithm (Lowe, "Testing for linearizability", 2017).
//!
//! It walks through the starts and ends of the calls, and keeps every configuration that explains the results so far.
//! Calls take effect only when one of them ends. Four rules keep the configurations few:
//!
//! * A read is explained as soon as the state fits it.
//! * A write explains all open writes, since it can have overwritten them. They can still take effect later instead.
//! * Of several equal calls, the one that ends first takes effect first.
//! * A configuration is dropped if another has the same state, owes no more, and has used no more.

use std::collections::{BTreeMap, VecDeque};

use super::{
    Model,
    record::{Access, NEVER},
};

/// Maximum number of configurations that the end of one call can lead to. It bounds the memory.
const MAX_CONFIGURATIONS: usize = 20_000;

pub(super) struct Call<M: Model> {
    /// The index in the history.
    pub(super) record: usize,
    pub(super) input: M::Input,
    /// `None` makes the call optional: it takes effect with any result, or not at all.
    pub(super) output: Option<M::Output>,
    /// A `Write` must replace the whole state.
    pub(super) access: Access,
    pub(super) start: u64,
    pub(super) end: u64,
}

pub(super) struct Problem<M: Model> {
    /// The states in which the model can start.
    pub(super) initial: Vec<M>,
    pub(super) calls: Vec<Call<M>>,
}

pub(super) enum Verdict<M> {
    Linearizable,
    /// No order explains the history up to the end of this record. `state` was possible before that end.
    Stuck {
        record: usize,
        state: M,
    },
    /// A limit was reached at the end of this record.
    GaveUp {
        record: usize,
    },
}

/// The number of model steps and comparisons that are left. A limit in real time would differ between replays.
pub(super) struct Budget(pub(super) usize);

struct Exhausted;

impl Budget {
    fn spend(&mut self, steps: usize) -> Result<(), Exhausted> {
        self.0 = self.0.saturating_sub(steps);
        if self.0 == 0 { Err(Exhausted) } else { Ok(()) }
    }
}

impl<M: Model> Problem<M> {
    pub(super) fn solve(&self, budget: &mut Budget) -> Verdict<M> {
        let mut events = Vec::new();
        for (index, call) in self.calls.iter().enumerate() {
            if call.access == Access::Read && call.output.is_none() {
                continue;
            }
            events.push((call.start, index));
            if call.end != NEVER {
                events.push((call.end, index));
            }
        }
        events.sort_unstable();

        let frontier = self.initial.iter().map(|state| (state.clone(), Progress::default())).collect();
        let mut search = Search { calls: &self.calls, groups: Vec::new(), frontier, budget };
        for (order, index) in events {
            let Call { record, start, .. } = self.calls[index];
            let (state, _) = search.frontier[0].clone();
            let handled = if order == start { search.start(index) } else { search.end(index) };
            if handled.is_err() {
                return Verdict::GaveUp { record };
            }
            if search.frontier.is_empty() {
                return Verdict::Stuck { record, state };
            }
        }
        Verdict::Linearizable
    }
}

/// The status of the open calls. Together with a state, it is a configuration. Both lists are sorted.
#[derive(Clone, Default)]
struct Progress {
    /// The calls whose results are not explained yet.
    owed: Vec<usize>,
    /// The calls that have taken effect, and cannot do so again.
    used: Vec<usize>,
}

impl Progress {
    fn dominates(&self, other: &Self) -> bool {
        is_subset(&self.used, &other.used) && is_subset(&self.owed, &other.owed)
    }

    fn without(&self, call: usize) -> Self {
        let mut progress = self.clone();
        progress.used.retain(|used| *used != call);
        progress
    }
}

fn is_subset(small: &[usize], large: &[usize]) -> bool {
    let mut rest = large.iter();
    small.len() <= large.len() && small.iter().all(|item| rest.any(|other| other == item))
}

/// Configurations of which none dominates another.
#[derive(Default)]
struct Configurations<M> {
    by_state: BTreeMap<M, Vec<Progress>>,
    added: usize,
}

impl<M: Model> Configurations<M> {
    /// Returns false if a known configuration is at least as good.
    fn add(&mut self, state: &M, progress: &Progress, budget: &mut Budget) -> Result<bool, Exhausted> {
        let known = self.by_state.entry(state.clone()).or_default();
        budget.spend(1 + known.len())?;
        if known.iter().any(|known| known.dominates(progress)) {
            return Ok(false);
        }
        known.retain(|known| !progress.dominates(known));
        known.push(progress.clone());
        self.added += 1;
        if self.added > MAX_CONFIGURATIONS { Err(Exhausted) } else { Ok(true) }
    }
}

struct Search<'s, M: Model> {
    calls: &'s [Call<M>],
    /// The open calls that can change the state. Equal ones form a group, sorted by their ends.
    groups: Vec<Vec<usize>>,
    frontier: Vec<(M, Progress)>,
    budget: &'s mut Budget,
}

impl<M: Model> Search<'_, M> {
    fn start(&mut self, index: usize) -> Result<(), Exhausted> {
        self.budget.spend(self.frontier.len() + self.groups.len())?;
        let calls = self.calls;
        let call = &calls[index];
        for (state, progress) in &mut self.frontier {
            if call.output.is_some() && !is_read_of(call, state) {
                progress.owed.push(index);
            }
        }

        if call.access != Access::Read {
            let is_equal = |other: &Call<M>| other.input == call.input && other.output == call.output;
            match self.groups.iter_mut().find(|group| is_equal(&calls[group[0]])) {
                Some(group) => group.insert(group.partition_point(|other| calls[*other].end <= call.end), index),
                None => self.groups.push(vec![index]),
            }
        }
        Ok(())
    }

    /// Replaces the frontier by the configurations that explain the call `ending`.
    fn end(&mut self, ending: usize) -> Result<(), Exhausted> {
        let can_take_effect = self.groups.iter().any(|group| group[0] == ending);
        let mut explained = Configurations::default();
        let mut visited = Configurations::default();
        let mut queue = VecDeque::new();
        for (state, progress) in std::mem::take(&mut self.frontier) {
            if !progress.owed.contains(&ending) {
                explained.add(&state, &progress.without(ending), self.budget)?;
            }
            visited.add(&state, &progress, self.budget)?;
            queue.push_back((state, progress));
        }

        while let Some((state, progress)) = queue.pop_front() {
            let is_owed = progress.owed.contains(&ending);
            if !is_owed && (!can_take_effect || progress.used.contains(&ending)) {
                continue;
            }
            self.budget.spend(self.groups.len())?;
            for group in &self.groups {
                let Some(&next) = group.iter().find(|call| !progress.used.contains(call)) else { continue };
                let Some((state, progress)) = self.apply(next, &state, &progress) else { continue };
                // Any other step can wait until a later call ends.
                if next == ending || (is_owed && !progress.owed.contains(&ending)) {
                    explained.add(&state, &progress.without(ending), self.budget)?;
                }
                if next != ending && visited.add(&state, &progress, self.budget)? {
                    queue.push_back((state, progress));
                }
            }
        }

        for (state, all) in explained.by_state {
            self.frontier.extend(all.into_iter().map(|progress| (state.clone(), progress)));
        }
        self.retire(ending);
        Ok(())
    }

    /// Lets a call take effect. Returns `None` if its result does not fit.
    fn apply(&self, index: usize, state: &M, progress: &Progress) -> Option<(M, Progress)> {
        let call = &self.calls[index];
        let mut state = state.clone();
        let output = state.apply(&call.input);
        if call.output.as_ref().is_some_and(|recorded| *recorded != output) {
            return None;
        }

        let is_overwritten = |other: &Call<M>| call.access == Access::Write && other.access == Access::Write;
        let is_explained = |other: &Call<M>| is_overwritten(other) || is_read_of(other, &state);
        let mut progress = progress.clone();
        progress.owed.retain(|owed| *owed != index && !is_explained(&self.calls[*owed]));
        progress.used.insert(progress.used.partition_point(|used| *used < index), index);
        Some((state, progress))
    }

    /// Forgets a call that has ended, and those that have taken effect in every configuration.
    fn retire(&mut self, ended: usize) {
        let Some((_, first)) = self.frontier.first() else { return };
        let mut retired = first.used.clone();
        retired.retain(|call| self.frontier.iter().all(|(_, progress)| progress.used.contains(call)));
        retired.push(ended);

        for (_, progress) in &mut self.frontier {
            progress.used.retain(|call| !retired.contains(call));
        }
        for group in &mut self.groups {
            group.retain(|call| !retired.contains(call));
        }
        self.groups.retain(|group| !group.is_empty());
    }
}

/// Whether the call is a read that has its result in this state.
fn is_read_of<M: Model>(call: &Call<M>, state: &M) -> bool {
    if call.access != Access::Read {
        return false;
    }
    let mut after = state.clone();
    let fits = Some(after.apply(&call.input)) == call.output;
    assert!(!fits || after == *state, "`Model::is_read` is true for {:?}, which changes the state", call.input);
    fits
}
