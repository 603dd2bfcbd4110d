//! Counts the calls on files, and tells which of them a fault strikes.

use std::{
    collections::BTreeSet,
    mem,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
};

use septa_core::Instant;

use crate::{
    disk::Shape,
    ids::HostId,
    plan::{CallFault, Effect, Fault, Operation, Timed},
    survey::{Survey, Surveyor},
};

/// One call of a host's program.
#[derive(Clone, Copy)]
pub(crate) struct Made<'f> {
    pub(crate) host: HostId,
    /// The number of earlier starts.
    pub(crate) start: u32,
    pub(crate) operation: Operation,
    pub(crate) file: &'f str,
    pub(crate) at: Instant,
}

#[derive(Default)]
pub(crate) struct CallFaults(Mutex<State>);

#[derive(Default)]
struct State {
    waiting: Vec<Waiting>,
    /// The faults of the plan that count from a start. They are known from the beginning of the run.
    of_starts: Vec<Timed>,
    /// Until then, only the faults of a search strike.
    has_begun: bool,
    has_search: bool,
    /// The lives in which a call has failed.
    failed_lives: BTreeSet<(HostId, u32)>,
    /// The file whose last write was cut short for lack of space.
    full_file: Option<(HostId, u32, PathBuf)>,
    surveyor: Option<Surveyor>,
}

struct Waiting {
    timed: Timed,
    host: HostId,
    fault: CallFault,
    counted: u32,
}

impl CallFaults {
    /// Lets a fault wait for its call. One that counts from a start waits only once.
    pub(crate) fn arm(&self, timed: &Timed) {
        let Fault::AtCall { host, fault } = timed.fault else { return };
        let mut state = self.lock();
        if fault.call.start.is_some() {
            if state.of_starts.contains(timed) {
                return;
            }
            state.of_starts.push(timed.clone());
        }
        state.has_search |= fault.call.is_exact();
        state.waiting.push(Waiting { timed: timed.clone(), host: host.get(), fault, counted: 0 });
    }

    pub(crate) fn begin(&self) {
        self.lock().has_begun = true;
    }

    pub(crate) fn cancel(&self) {
        let mut state = self.lock();
        state.waiting.clear();
        state.full_file = None;
        if let Some(surveyor) = &mut state.surveyor {
            surveyor.stop();
        }
    }

    pub(crate) fn has_search(&self) -> bool {
        self.lock().has_search
    }

    pub(crate) fn has_failed_in(&self, host: HostId, life: u32) -> bool {
        self.lock().failed_lives.contains(&(host, life))
    }

    /// Whether any call needs to be [counted](Self::count).
    pub(crate) fn is_active(&self) -> bool {
        let state = self.lock();
        !state.waiting.is_empty() || state.surveyor.is_some()
    }

    /// Returns the faults that strike at a call.
    pub(crate) fn count(&self, call: Made<'_>) -> Vec<Timed> {
        let state = &mut *self.lock();
        let is_past_faults = state.waiting.is_empty();
        let mut striking = Vec::new();
        state.waiting.retain_mut(|Waiting { timed, host, fault, counted }| {
            *counted += u32::from(*host == call.host && fault.call.counts(call.operation, call.start, call.file));
            if *counted == fault.call.number && (state.has_begun || fault.call.is_exact()) {
                if matches!(fault.effect, Effect::Error(_)) {
                    state.failed_lives.insert((call.host, call.start));
                }
                striking.push(timed.clone());
            }
            *counted < fault.call.number
        });
        if let Some(surveyor) = &mut state.surveyor {
            surveyor.add(call, is_past_faults);
        }
        striking
    }

    /// Lets the next write to this file fail, as it does after a short one.
    pub(crate) fn fill(&self, host: HostId, life: u32, file: &Path) {
        self.lock().full_file = Some((host, life, file.to_owned()));
    }

    /// Whether this is the write that [must fail](Self::fill).
    pub(crate) fn is_refused(&self, host: HostId, life: u32, file: &Path) -> bool {
        self.lock().full_file.take_if(|full| (full.0, full.1, &*full.2) == (host, life, file)).is_some()
    }

    pub(crate) fn start_survey(&self) {
        self.lock().surveyor = Some(Surveyor::default());
    }

    pub(crate) fn note_chaos(&self, now: Instant) {
        if let Some(surveyor) = &mut self.lock().surveyor {
            surveyor.survey.chaos_began.get_or_insert(now.as_nanos());
        }
    }

    pub(crate) fn note_unsynced(&self, shapes: impl FnOnce() -> Vec<Shape>) {
        if self.lock().surveyor.is_none() {
            return;
        }
        let shapes = shapes();
        if let Some(surveyor) = &mut self.lock().surveyor {
            surveyor.survey.unsynced = shapes;
        }
    }

    pub(crate) fn take_survey(&self) -> Option<Survey> {
        mem::take(&mut self.lock().surveyor).map(|surveyor| surveyor.survey)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
