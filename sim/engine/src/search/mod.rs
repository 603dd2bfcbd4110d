//! Searches for a simpler plan that fails for the same reason.
//!
//! Removing a fault changes the timing of everything after it. A long chain of faults is therefore often minimal only
//! by chance, and proving it minimal is a waste. Each attempt gets a part of the plays, and the best result the rest.

mod foreign;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use self::foreign::shrink_plan;
use crate::{
    Failed, LinkOptions, Order,
    plan::{Plan, Timed},
    play::Outcome,
};

/// A plan with more faults is worth a search for other faults that fail in the same way.
const SHORT_ENOUGH: usize = 3;
/// Maximum number of plays for one attempt to get down to [`SHORT_ENOUGH`] faults.
const PLAYS_PER_ATTEMPT: u32 = 40;
/// One of this many plays is reserved for finishing the best plan.
const RESERVE_ONE_IN: u32 = 5;
/// Number of seeds whose faults are tried.
const OTHER_SEEDS: u64 = 60;
/// Maximum number of points that are tried alone in place of a share.
const MAX_SINGLE_POINTS: usize = 8;
/// Delays that let the same faults meet another step of a protocol. They are no multiples of usual timer periods.
const DELAYS: [Duration; 3] = [Duration::ZERO, Duration::from_millis(137), Duration::from_millis(1_731)];
/// The lengths to which a fault is shortened, in milliseconds.
const LENGTHS: [u64; 5] = [100, 1_000, 5_000, 20_000, 40_000];
/// A fault up to this length is not worth the plays to shorten it.
const BRIEF: Duration = Duration::from_secs(1);

/// Plays a plan, and returns its outcome if it fails for the same reason.
type Fails<'s> = &'s dyn Fn(&Plan) -> Option<Outcome>;

pub(crate) struct Search<'s> {
    /// Returns the plan of a seed.
    draw: &'s dyn Fn(u64) -> Plan,
    fails: Fails<'s>,
    /// Whether another play can begin. Once it is false, it stays so.
    has_time: &'s dyn Fn() -> bool,
    pub(crate) smallest: Outcome,
    pub(crate) plays: u32,
    /// The number of plays at which the current part of the search ends.
    limit: u32,
    /// Plans that do not fail for the same reason, at most one for each play.
    rejected: Vec<Plan>,
}

impl<'s> Search<'s> {
    pub(crate) fn new(draw: &'s dyn Fn(u64) -> Plan, fails: Fails<'s>, outcome: Outcome, max_plays: u32) -> Self {
        Self { draw, fails, has_time: &|| true, smallest: outcome, plays: 0, limit: max_plays, rejected: Vec::new() }
    }

    /// Ends the search as soon as `has_time` returns false.
    pub(crate) fn only_while(self, has_time: &'s dyn Fn() -> bool) -> Self {
        Self { has_time, ..self }
    }

    pub(crate) fn run(&mut self) {
        // Each failing play of an endless run takes long.
        if self.smallest.result.as_ref().is_err_and(Failed::is_endless) {
            return self.remove_faults();
        }

        let found = self.smallest.plan.clone();
        self.within(self.limit - self.limit / RESERVE_ONE_IN, |search| {
            search.within(PLAYS_PER_ATTEMPT, Self::remove_faults);
            search.simplify_link();
            // With another link, some of the remaining faults may be irrelevant.
            search.within(PLAYS_PER_ATTEMPT, Self::remove_faults);
            search.within(PLAYS_PER_ATTEMPT, Self::try_parts);
            search.try_other_seeds(&found);
        });

        self.name_points();
        self.remove_faults();
        self.move_earlier();
        for index in 0..self.faults().len() {
            self.shorten(index);
        }
        self.remove_faults();
    }

    /// Whether the smallest plan is known to need each of its faults.
    pub(crate) fn is_minimal(&self) -> bool {
        (0..self.faults().len()).all(|index| {
            let mut plan = self.smallest.plan.clone();
            plan.faults.remove(index);
            self.rejected.contains(&plan)
        })
    }

    /// Removes halves of the faults, then quarters, and so on, until no single one can be removed.
    fn remove_faults(&mut self) {
        self.try_faults(Vec::new());
        let mut len = self.faults().len();
        while self.has_plays() && !self.is_minimal() {
            self.remove_unplayed();
            len = len.min(self.faults().len()).div_ceil(2);

            let mut start = 0;
            while start < self.faults().len() {
                let mut faults = self.faults().to_vec();
                faults.drain(start..faults.len().min(start + len));
                if !self.try_faults(faults) {
                    start += len;
                }
            }
        }
    }

    /// Removes the faults that were to begin after the run had ended.
    fn remove_unplayed(&mut self) {
        let mut faults = self.faults().to_vec();
        faults.retain(|timed| timed.at <= self.smallest.took);
        self.try_faults(faults);
    }

    /// Tries a few neighbours of a long chain on their own, also at other times. The rest may only set the timing.
    fn try_parts(&mut self) {
        let chain = self.faults().to_vec();
        if chain.len() <= SHORT_ENOUGH {
            return;
        }
        for part in chain.windows(SHORT_ENOUGH).rev() {
            for delay in DELAYS {
                let delayed = |timed: &Timed| Timed { at: timed.at.saturating_add(delay), ..timed.clone() };
                let mut faults = Vec::from_iter(part.iter().map(delayed));
                faults.retain(|timed| timed.at < self.smallest.plan.heal);
                if self.try_faults(faults) {
                    return;
                }
            }
        }
    }

    /// While a long chain is left, shrinks the faults of the next seeds too, and keeps the shortest.
    fn try_other_seeds(&mut self, found: &Plan) {
        for step in 1..=OTHER_SEEDS {
            if self.faults().len() <= SHORT_ENOUGH || !self.has_plays() {
                return;
            }
            let best = self.smallest.clone();
            let other = (self.draw)(found.seed.wrapping_add(step));
            if other.heal == found.heal && self.try_plan(Plan { faults: other.faults, ..found.clone() }) {
                self.within(PLAYS_PER_ATTEMPT, Self::remove_faults);
            }
            if self.faults().len() >= best.plan.faults.len() {
                self.smallest = best;
            } else {
                self.simplify_link();
            }
        }
    }

    /// Replaces each share of points with one name, or else with a fault for each point that the run has reached.
    fn name_points(&mut self) {
        for index in (0..self.faults().len()).rev() {
            let timed = self.faults()[index].clone();
            let named = timed.fault.by_point(|name| self.smallest.seen.contains_key(name));
            if named.is_empty() {
                continue;
            }

            for replacement in named.chunks(1).take(MAX_SINGLE_POINTS).chain([named.as_slice()]) {
                let mut faults = self.faults().to_vec();
                faults.splice(index..=index, replacement.iter().map(|&fault| Timed { fault, ..timed }));
                if self.try_faults(faults) {
                    break;
                }
            }
        }
    }

    /// Resets the link and the task order to their defaults, one setting at a time.
    fn simplify_link(&mut self) {
        let resets: [fn(&mut Plan, LinkOptions); 7] = [
            |plan, usual| plan.link = usual,
            |plan, usual| plan.link.capacity = usual.capacity,
            |plan, usual| plan.link = LinkOptions { latency: usual.latency, jitter: usual.jitter, ..plan.link },
            |plan, usual| plan.link.bandwidth = usual.bandwidth,
            |plan, usual| plan.link.read_cut = usual.read_cut,
            |plan, usual| plan.link.write_cut = usual.write_cut,
            |plan, _| plan.order = Order::Fifo,
        ];
        for reset in resets {
            let mut plan = self.smallest.plan.clone();
            reset(&mut plan, LinkOptions::default());
            self.try_plan(plan);
        }
    }

    /// Moves all faults earlier together, so that less happens before the failure.
    fn move_earlier(&mut self) {
        // A failure that shows only after the faults have healed would move away from its cause.
        if self.smallest.took >= self.smallest.plan.heal {
            return;
        }
        let Some(first) = self.faults().iter().map(|timed| timed.at).filter(|at| !at.is_zero()).min() else { return };
        // Round steps keep the faults in phase with most periodic timers. One step is left for the start.
        let tens = first.as_secs() / 10;
        for tens in [tens.saturating_sub(1), tens / 2] {
            let step = Duration::from_secs(10 * tens);
            let earlier = |timed: &Timed| Timed { at: timed.at.saturating_sub(step), ..timed.clone() };
            if self.try_faults(self.faults().iter().map(earlier).collect()) {
                return;
            }
        }
    }

    /// Bisects [`LENGTHS`] for the shortest that a fault needs.
    fn shorten(&mut self, index: usize) {
        if self.faults()[index].length <= BRIEF {
            return;
        }
        let lengths = LENGTHS.map(Duration::from_millis);
        let mut low = 0;
        let mut high = lengths.partition_point(|length| *length < self.faults()[index].length);
        while low < high {
            let middle = low.midpoint(high);
            let mut faults = self.faults().to_vec();
            faults[index].length = lengths[middle];
            if self.try_faults(faults) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
    }

    /// Runs a part of the search with at most `plays` of the remaining plays.
    fn within(&mut self, plays: u32, part: impl FnOnce(&mut Self)) {
        let outer = self.limit;
        self.limit = outer.min(self.plays.saturating_add(plays));
        part(self);
        self.limit = outer;
    }

    fn has_plays(&self) -> bool {
        self.plays < self.limit && (self.has_time)()
    }

    fn faults(&self) -> &[Timed] {
        &self.smallest.plan.faults
    }

    fn try_faults(&mut self, faults: Vec<Timed>) -> bool {
        self.try_plan(Plan { faults, ..self.smallest.plan.clone() })
    }

    /// Whether a new plan fails for the same reason; if so, it becomes the smallest.
    fn try_plan(&mut self, plan: Plan) -> bool {
        if !self.has_plays() || plan == self.smallest.plan || self.rejected.contains(&plan) {
            return false;
        }
        self.plays += 1;
        let Some(outcome) = (self.fails)(&plan) else {
            self.rejected.push(plan);
            return false;
        };
        self.smallest = outcome;
        true
    }
}
