//! The groups of calls that a search has found, and the order in which it strikes them.

use std::collections::BTreeSet;

use super::trial::{Site, Strike};
use crate::{
    plan::{FaultKind, Operation, Plan},
    survey::{Group, Survey, hash},
};

/// Maximum number of recoveries that are searched.
pub(super) const MAX_RECOVERIES: usize = 1000;

pub(super) struct Task {
    /// The index of its group.
    pub(super) group: usize,
    pub(super) site: Site,
    pub(super) strike: Strike,
    round: Round,
}

/// In this order. The number is that of a group's sample, so the first call of each group comes before the later ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Round {
    Stops(usize),
    /// Stops in known code that recovers from another state.
    Repeats,
    Errors(usize),
}

#[derive(Default)]
pub(super) struct Agenda {
    tasks: Vec<Task>,
    /// The number of unfinished tasks of each group.
    unfinished: Vec<usize>,
    /// The groups that have both finished and unfinished tasks.
    begun: BTreeSet<usize>,
    pub(super) groups_in_recoveries: usize,
    calm_groups: BTreeSet<u64>,
    recoveries: usize,
    /// The groups of recoveries that were added, and whether they followed a kill.
    recovery_groups: BTreeSet<(u64, bool)>,
}

impl Agenda {
    /// `shard` selects a part of the groups, as it does of seeds.
    pub(super) fn of_calm_run(plan: &Plan, survey: &Survey, (index, of): (u64, u64)) -> Self {
        let mut agenda = Self { calm_groups: survey.groups.iter().map(|group| group.id).collect(), ..Self::default() };
        let share = (0..).zip(&survey.groups).filter(|(place, _)| place % of == index).map(|(_, group)| group);
        agenda.add(plan, survey, share.collect());
        agenda
    }

    pub(super) fn groups(&self) -> usize {
        self.unfinished.len()
    }

    pub(super) fn groups_left(&self) -> usize {
        self.unfinished.iter().filter(|tasks| **tasks > 0).count()
    }

    pub(super) fn groups_begun(&self) -> usize {
        self.begun.len()
    }

    pub(super) fn finish(&mut self, task: &Task) {
        self.unfinished[task.group] -= 1;
        if self.unfinished[task.group] > 0 {
            self.begun.insert(task.group);
        } else {
            self.begun.remove(&task.group);
        }
    }

    /// Takes the tasks that come next. They do not depend on each other.
    pub(super) fn next_round(&mut self) -> Vec<Task> {
        let first = self.tasks.iter().map(|task| task.round).min();
        self.tasks.extract_if(.., |task| Some(task.round) == first).collect()
    }

    /// Identifies what a program has done to recover, by its calls that the calm run lacks.
    ///
    /// Returns `None` if the run has several faults, or the program has not started again.
    pub(super) fn signature(&self, plan: &Plan, survey: &Survey) -> Option<u64> {
        let restarted = restarted(survey);
        let own = restarted.iter().filter(|group| self.is_of_recovery(group)).map(|group| (group.id, group.count));
        (plan.faults.len() == 1 && !restarted.is_empty()).then(|| hash((Vec::from_iter(own), is_kill(plan))))
    }

    /// Adds the groups of a recovery that no earlier one had. Those of the calm run count too: they find other files now.
    ///
    /// It also adds a stop at each other sync of the recovery, since the same code can fail in another state.
    pub(super) fn add_recovery(&mut self, plan: &Plan, survey: &Survey) {
        let groups = restarted(survey);
        let own_end = groups.iter().rposition(|group| self.is_of_recovery(group)).map_or(0, |last| last + 1);
        let mut new = Vec::new();
        let mut repeated = Vec::new();
        for (place, group) in groups.into_iter().enumerate() {
            if self.recovery_groups.insert((group.id, is_kill(plan))) {
                new.push(group);
            } else if place < own_end && group.operation == Operation::Sync {
                repeated.push(group);
            }
        }

        self.recoveries += usize::from(!repeated.is_empty());
        if self.recoveries > MAX_RECOVERIES {
            repeated.clear();
        }
        self.groups_in_recoveries += new.len() + repeated.len();
        self.add(plan, survey, new);
        for group in repeated {
            let sites = group.samples.iter().map(|sample| Site::new(plan, survey, group, sample));
            let index = self.unfinished.len();
            self.tasks.extend(sites.map(|site| Task {
                group: index,
                site,
                strike: Strike::StopAt,
                round: Round::Repeats,
            }));
            self.unfinished.push(group.samples.len());
        }
    }

    /// Adds errors in a recovery that has confirmed data to lose. Other recoveries are struck only when they first occur.
    pub(super) fn add_late_recovery(&mut self, plan: &Plan, survey: &Survey, (index, of): (u64, u64)) {
        let mut groups = restarted(survey);
        groups.retain(|group| group.operation == Operation::Read || self.is_of_recovery(group));
        for (_, group) in (0..).zip(groups).filter(|(place, _)| place % of == index) {
            for (number, sample) in group.samples.iter().enumerate() {
                let site = Site::new(plan, survey, group, sample);
                let round = Round::Errors(number);
                self.tasks.push(Task { group: self.unfinished.len(), site, strike: Strike::Errors, round });
            }
            self.unfinished.push(group.samples.len());
            self.groups_in_recoveries += 1;
        }
    }

    pub(super) fn has_skipped_recovery(&self) -> bool {
        self.recoveries > MAX_RECOVERIES
    }

    fn is_of_recovery(&self, group: &Group) -> bool {
        !self.calm_groups.contains(&group.id)
    }

    fn add(&mut self, plan: &Plan, survey: &Survey, mut groups: Vec<&Group>) {
        groups.sort_by_key(|group| group.count);
        let samples = if plan.faults.is_empty() { usize::MAX } else { 1 };
        let mut moments = BTreeSet::new();
        for group in groups {
            let tasks_before = self.tasks.len();
            for (index, sample) in group.samples.iter().enumerate().take(samples) {
                let stops = match group.operation {
                    Operation::Read => vec![],
                    Operation::Sync => vec![(Strike::StopAt, sample.period), (Strike::StopAfter, sample.period + 1)],
                    _ => vec![(Strike::StopAfter, sample.period)],
                };
                let stops = stops.into_iter().filter(|(_, period)| moments.insert((group.host, sample.start, *period)));
                for strike in stops.map(|(strike, _)| strike).chain([Strike::Errors]) {
                    let site = Site::new(plan, survey, group, sample);
                    let round = if strike == Strike::Errors { Round::Errors(index) } else { Round::Stops(index) };
                    self.tasks.push(Task { group: self.unfinished.len(), site, strike, round });
                }
            }
            self.unfinished.push(self.tasks.len() - tasks_before);
        }
    }
}

fn is_kill(plan: &Plan) -> bool {
    plan.faults.iter().any(|timed| timed.fault.kind() == FaultKind::Kill)
}

fn restarted(survey: &Survey) -> Vec<&Group> {
    survey.groups.iter().filter(|group| group.samples[0].start > 0).collect()
}
