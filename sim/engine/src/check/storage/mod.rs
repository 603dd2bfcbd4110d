//! Searches for the bugs of a program that stores data: it stops and fails each group of calls on files in turn.
#![allow(clippy::disallowed_methods, reason = "nothing in a run sees the real clock that ends a search")]

mod agenda;
mod trial;

use std::{
    collections::BTreeMap,
    num::NonZeroUsize,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    thread,
    time::Instant,
};

use self::{
    agenda::{Agenda, MAX_RECOVERIES, Task},
    trial::{Trial, late_crashes},
};
use super::progress::Progress;
use crate::{Outcome, Scenario, plan::Plan, play::play_surveyed, survey::Survey};

pub(super) struct Search<'s> {
    pub(super) scenario: &'s dyn Scenario,
    pub(super) shard: (u64, u64),
    pub(super) threads: NonZeroUsize,
    /// No trial begins after it.
    pub(super) deadline: Option<Instant>,
    pub(super) progress: &'s Progress,
}

/// The result of a search in which no run has failed.
pub(super) struct Searched {
    pub(super) calm: Outcome,
    /// `None` if no host has used its disk.
    pub(super) summary: Option<String>,
}

/// The results of one round, by the index of their task. So they do not depend on the order of the threads.
#[derive(Default)]
struct Results {
    failures: BTreeMap<usize, Box<Outcome>>,
    recoveries: BTreeMap<(usize, u64), (Plan, Survey)>,
}

impl Search<'_> {
    /// The error is the first run that has failed.
    pub(super) fn run(&self, plan: &Plan) -> Result<Searched, Box<Outcome>> {
        let (calm, survey) = play_surveyed(self.scenario, plan);
        if calm.result.is_err() {
            return Err(Box::new(calm));
        }
        if survey.groups.is_empty() {
            return Ok(Searched { calm, summary: None });
        }

        let agenda = Mutex::new(Agenda::of_calm_run(plan, &survey, self.shard));
        let runs = AtomicU64::new(1);
        for crash in late_crashes(plan, &survey).iter().take_while(|_| self.has_time()) {
            let on_pass = |_: &Plan, _: &Survey| _ = runs.fetch_add(1, Ordering::Relaxed);
            let recovery = Trial { scenario: self.scenario, on_pass: &on_pass }.play(crash)?;
            lock(&agenda).add_late_recovery(crash, &recovery, self.shard);
        }
        while self.has_time() {
            let tasks = lock(&agenda).next_round();
            if tasks.is_empty() {
                break;
            }
            let results = self.run_round(&tasks, &agenda, &runs);
            if let Some(failure) = results.failures.into_values().next() {
                return Err(failure);
            }
            for (plan, survey) in results.recoveries.values() {
                lock(&agenda).add_recovery(plan, survey);
            }
        }

        let agenda = lock(&agenda);
        let mut summary = describe(&agenda, &runs) + "\n";
        if agenda.groups_left() > 0 {
            summary += "  warning: the time limit has ended the search early, so a bug can be left\n";
        }
        if survey.is_cut {
            summary += "  warning: the program makes too many calls, so its later ones were not grouped\n";
        }
        if agenda.has_skipped_recovery() {
            summary += &format!("  warning: only {MAX_RECOVERIES} recoveries were searched whole\n");
        }
        Ok(Searched { calm, summary: Some(summary) })
    }

    fn run_round(&self, tasks: &[Task], agenda: &Mutex<Agenda>, runs: &AtomicU64) -> Results {
        let next = AtomicUsize::new(0);
        let results = Mutex::new(Results::default());
        let work = || {
            while self.has_time() && lock(&results).failures.is_empty() {
                let index = next.fetch_add(1, Ordering::Relaxed);
                let Some(task) = tasks.get(index) else { return };
                let on_pass = |plan: &Plan, survey: &Survey| {
                    runs.fetch_add(1, Ordering::Relaxed);
                    let agenda = lock(agenda);
                    self.progress.set(describe(&agenda, runs));
                    if let Some(signature) = agenda.signature(plan, survey) {
                        let recoveries = &mut lock(&results).recoveries;
                        recoveries.entry((index, signature)).or_insert_with(|| (plan.clone(), survey.clone()));
                    }
                };
                match (Trial { scenario: self.scenario, on_pass: &on_pass }).run(&task.site, task.strike) {
                    Ok(()) => lock(agenda).finish(task),
                    Err(failure) => _ = lock(&results).failures.insert(index, failure),
                }
            }
        };
        thread::scope(|scope| {
            for _ in 1..self.threads.get().min(tasks.len()) {
                // If the system refuses a thread, the search only takes longer.
                let _ = thread::Builder::new().spawn_scoped(scope, work);
            }
            work();
        });
        results.into_inner().unwrap_or_else(PoisonError::into_inner)
    }

    fn has_time(&self) -> bool {
        self.deadline.is_none_or(|deadline| Instant::now() < deadline)
    }
}

fn describe(agenda: &Agenda, runs: &AtomicU64) -> String {
    let left = agenda.groups_left();
    let begun = if left > 0 { format!(", {} of them begun", agenda.groups_begun()) } else { String::new() };
    format!(
        "{} groups of calls were tried in {} runs, and {left} are left{begun}; {} of all {} are in recoveries",
        agenda.groups() - left,
        runs.load(Ordering::Relaxed),
        agenda.groups_in_recoveries,
        agenda.groups(),
    )
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
