//! Strikes one call in each telling way.

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU32,
    time::Duration,
};

use crate::{
    Outcome, Scenario,
    disk::Shape,
    plan::{Call, CallFault, DiskError, Effect, Fault, Keeps, Operation, Plan, Stop, Timed},
    play::play_surveyed,
    quiet::quietly,
    survey::{Group, Sample, Survey},
};

/// Short enough that a server is back before the first dials are let through.
const DOWNTIME: Duration = Duration::from_millis(10);
/// The time that a run goes on after its last fault, for the restart and the recovery.
const AFTERMATH: Duration = Duration::from_secs(5);
/// Maximum number of changes that are singled out at one stop.
const MAX_SINGLED_OUT: usize = 24;
/// A power loss follows this many syncs after a kill or an error, one at a time.
const LATER_SYNCS: usize = 4;

/// A call, and the faults that lead to it.
#[derive(Clone)]
pub(super) struct Site {
    pub(super) plan: Plan,
    pub(super) host: NonZeroU32,
    pub(super) operation: Operation,
    pub(super) sample: Sample,
    /// The time from the start of the plan's faults until the call.
    pub(super) at: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Strike {
    StopAt,
    StopAfter,
    Errors,
}

/// The runs of one trial.
pub(super) struct Trial<'t> {
    pub(super) scenario: &'t dyn Scenario,
    /// Receives the plan and the survey of each run that has passed.
    pub(super) on_pass: &'t dyn Fn(&Plan, &Survey),
}

impl Site {
    pub(super) fn new(plan: &Plan, survey: &Survey, group: &Group, sample: &Sample) -> Self {
        Self {
            plan: plan.clone(),
            host: NonZeroU32::new(group.host).expect("hosts are numbered from 1"),
            operation: group.operation,
            sample: sample.clone(),
            at: Duration::from_nanos(sample.at.saturating_sub(survey.chaos_began.unwrap_or(u64::MAX))),
        }
    }

    fn plan_with(&self, effect: Effect) -> Plan {
        let Sample { start, file, number, .. } = &self.sample;
        let fault = CallFault { call: Call::exact(self.operation, *number, *start, file), effect };
        let length = if matches!(effect, Effect::Error(_)) { Duration::ZERO } else { DOWNTIME };

        let mut plan = Plan { heal: self.at + AFTERMATH, ..self.plan.clone() };
        plan.faults.push(Timed { at: Duration::ZERO, length, fault: Fault::AtCall { host: self.host, fault } });
        plan
    }
}

impl Trial<'_> {
    /// The error is the first run that has failed.
    pub(super) fn run(&self, site: &Site, strike: Strike) -> Result<(), Box<Outcome>> {
        match strike {
            Strike::StopAt => self.stop(site, Effect::StopAt),
            Strike::StopAfter => self.stop(site, Effect::StopAfter),
            Strike::Errors => errors_of(site.operation).iter().try_for_each(|error| self.fail(site, *error)),
        }
    }

    fn stop(&self, site: &Site, effect: fn(Stop) -> Effect) -> Result<(), Box<Outcome>> {
        let play = |stop| self.play(&site.plan_with(effect(stop)));
        let unsynced = play(Stop::PowerLoss(Keeps::All))?.unsynced;
        for keeps in states_of(&unsynced) {
            play(Stop::PowerLoss(keeps))?;
        }
        if unsynced.is_empty() {
            return Ok(());
        }

        // The next start then sees changes that a later power loss can still take.
        let plan = site.plan_with(effect(Stop::Kill));
        let survey = self.play(&plan)?;
        if site.plan.faults.is_empty() { self.lose_unsynced_later(&plan, &survey, site.host) } else { Ok(()) }
    }

    fn fail(&self, site: &Site, error: DiskError) -> Result<(), Box<Outcome>> {
        let plan = site.plan_with(Effect::Error(error));
        let survey = self.play(&plan)?;
        if site.operation == Operation::Read {
            return Ok(());
        }

        self.lose_unsynced(&Site { plan: plan.clone(), ..site.clone() })?;
        self.lose_unsynced_later(&plan, &survey, site.host)
    }

    /// Cuts the power at a few calls after a kill or an error. What the program has confirmed meanwhile must be on the disk.
    fn lose_unsynced_later(&self, plan: &Plan, survey: &Survey, host: NonZeroU32) -> Result<(), Box<Outcome>> {
        let mut calls = calls_in_order(survey);
        calls.retain(|(group, _)| group.host == host.get());
        let last = calls.pop();

        let syncs = calls.into_iter().filter(|(group, _)| group.operation == Operation::Sync);
        let mut chosen = syncs.take(LATER_SYNCS).chain(last);
        chosen.try_for_each(|(group, sample)| self.lose_unsynced(&Site::new(plan, survey, group, sample)))
    }

    fn lose_unsynced(&self, site: &Site) -> Result<(), Box<Outcome>> {
        self.play(&site.plan_with(Effect::StopAfter(Stop::PowerLoss(Keeps::None)))).map(drop)
    }

    pub(super) fn play(&self, plan: &Plan) -> Result<Survey, Box<Outcome>> {
        let (outcome, survey) = quietly(|| play_surveyed(self.scenario, plan));
        if outcome.result.is_err() {
            return Err(Box::new(outcome));
        }
        (self.on_pass)(plan, &survey);
        Ok(survey)
    }
}

/// Returns a plan for each host with a disk, which cuts its power after its last call of the calm run.
pub(super) fn late_crashes(calm: &Plan, survey: &Survey) -> Vec<Plan> {
    let calls = calls_in_order(survey);
    // A later call replaces the earlier ones of its host.
    let last_calls = BTreeMap::from_iter(calls.into_iter().map(|(group, sample)| (group.host, (group, sample))));
    let sites = last_calls.into_values().map(|(group, sample)| Site::new(calm, survey, group, sample));
    sites.map(|site| site.plan_with(Effect::StopAfter(Stop::PowerLoss(Keeps::All)))).collect()
}

fn calls_in_order(survey: &Survey) -> Vec<(&Group, &Sample)> {
    let mut calls =
        Vec::from_iter(survey.groups.iter().flat_map(|group| group.samples.iter().map(move |it| (group, it))));
    calls.sort_by_key(|(group, sample)| (sample.start, sample.period, group.operation == Operation::Sync));
    calls
}

fn errors_of(operation: Operation) -> &'static [DiskError] {
    match operation {
        Operation::Read | Operation::Remove => &[DiskError::Io],
        _ => &[DiskError::Io, DiskError::NoSpace],
    }
}

/// Returns the states that differ from keeping all changes, and mostly from each other.
fn states_of(unsynced: &[Shape]) -> Vec<Keeps> {
    let mut states = Vec::from_iter((!unsynced.is_empty()).then_some(Keeps::None));
    for index in singled_out(unsynced) {
        let shape = unsynced[index];
        let number = index as u32 + 1;
        let later = unsynced.len() - 1 - index;
        let candidates = [
            (Keeps::AllBut(number), unsynced.len() > 1),
            (Keeps::First(number), later > 1),
            (Keeps::Only(number), index > 0 && unsynced.len() > 2),
            (Keeps::Head(number), shape.spans_sectors || (shape.extends && shape.len > 1)),
            (Keeps::Tail(number), shape.spans_sectors),
            (Keeps::ZerosFrom(number), shape.extends),
        ];
        states.extend(candidates.into_iter().filter(|(_, differs)| *differs).map(|(keeps, _)| keeps));
    }
    states
}

/// Returns all changes if they are few. Otherwise it takes the first and the last of each shape, rare shapes first.
fn singled_out(unsynced: &[Shape]) -> BTreeSet<usize> {
    if unsynced.len() <= MAX_SINGLED_OUT {
        return (0..unsynced.len()).collect();
    }
    let mut by_shape = BTreeMap::<Shape, Vec<usize>>::new();
    for (index, shape) in unsynced.iter().enumerate() {
        by_shape.entry(*shape).or_default().push(index);
    }
    let mut kinds = Vec::from_iter(by_shape.values());
    kinds.sort_by_key(|indexes| indexes.len());
    let ends = kinds.into_iter().flat_map(|indexes| [indexes[0], indexes[indexes.len() - 1]]);
    [0, unsynced.len() - 1].into_iter().chain(ends).take(MAX_SINGLED_OUT).collect()
}
