//! Holds the histories of a run, and checks them at its end.

use std::{
    any::{Any, type_name},
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use septa_core::Instant;

use super::{
    record::{Access, CHECKABLE, Checkable, Ending, Finding, Moment, NEVER, Record},
    text,
};
use crate::sink::Sink;

/// Maximum number of operations in one history. One more fails the run.
pub(super) const MAX_OPERATIONS: usize = 100_000;
/// The invariant that a history breaks if any service would have passed it.
pub(super) const MEANINGFUL: &str = "the history proves something";

/// The situation that a run counts if the faults could have lost data unnoticed.
pub(crate) const UNREAD: &str = "a history has no successful read after the faults";

/// A finding, with its text and its moment.
pub(crate) struct Violation {
    pub(crate) invariant: String,
    pub(crate) why: String,
    pub(crate) step: u64,
    pub(crate) at: Instant,
}

/// One history of each type.
#[derive(Default)]
pub(crate) struct Histories(Mutex<Vec<Arc<dyn AnyStore>>>);

impl Histories {
    pub(super) fn get_or_create<C: Checkable>(&self) -> Arc<Mutex<Store<C>>> {
        let mut stores = lock(&self.0);
        for store in stores.iter() {
            let store: Arc<dyn Any + Send + Sync> = store.clone();
            if let Ok(store) = store.downcast() {
                return store;
            }
        }
        let store = Arc::new(Mutex::new(Store { by_key: BTreeMap::new(), len: 0, moments: 0 }));
        stores.push(store.clone());
        store
    }

    pub(crate) fn check(&self, sink: &Sink) -> Result<(), Violation> {
        lock(&self.0).iter().try_for_each(|store| store.check(sink))
    }

    pub(crate) fn are_read_since(&self, since: Instant) -> bool {
        lock(&self.0).iter().all(|store| store.is_read_since(since))
    }
}

trait AnyStore: Any + Send + Sync {
    fn check(&self, sink: &Sink) -> Result<(), Violation>;

    fn is_read_since(&self, since: Instant) -> bool;
}

impl<C: Checkable> AnyStore for Mutex<Store<C>> {
    fn check(&self, sink: &Sink) -> Result<(), Violation> {
        lock(self).check(sink)
    }

    fn is_read_since(&self, since: Instant) -> bool {
        let has_read = |record: &Record<C>| {
            record.response().is_some_and(|response| C::access(&record.request, response) != Access::Write)
        };
        lock(self).by_key.values().flatten().any(|record| record.start.at >= since && has_read(record))
    }
}

pub(super) struct Store<C: Checkable> {
    by_key: BTreeMap<Arc<str>, Vec<Record<C>>>,
    /// Includes the operations beyond the limit, which are not stored.
    len: usize,
    moments: u64,
}

impl<C: Checkable> Store<C> {
    pub(super) fn next_moment(&mut self, sink: &Sink) -> Moment {
        self.moments += 1;
        Moment { order: self.moments, step: sink.stats().steps, at: sink.now() }
    }

    /// Adds an operation, and returns its index within the key. Returns `None` if the history is full.
    pub(super) fn begin(&mut self, sink: &Sink, host: Arc<str>, key: Arc<str>, request: C::Request) -> Option<usize> {
        self.len += 1;
        if self.len > MAX_OPERATIONS {
            return None;
        }
        let start = self.next_moment(sink);
        let records = self.by_key.entry(key).or_default();
        records.push(Record { host, request, start, ending: Ending::Unknown });
        Some(records.len() - 1)
    }

    pub(super) fn end(&mut self, key: &str, index: usize, ending: Ending<C::Response>) -> &Record<C> {
        let record = &mut self.by_key.get_mut(key).expect("`begin` has added the key")[index];
        record.ending = ending;
        record
    }

    fn check(&mut self, sink: &Sink) -> Result<(), Violation> {
        let now = self.next_moment(sink);
        if self.len > MAX_OPERATIONS {
            return Err(violation(CHECKABLE, format!("it has more than {MAX_OPERATIONS} operations"), now));
        }

        let mut failures = Vec::new();
        for (key, records) in &self.by_key {
            if let Err(finding) = C::check(records) {
                failures.push(describe(key, records, &finding, now));
            }
        }
        // The earliest violation is the closest to its cause.
        if let Some(first) =
            failures.into_iter().min_by_key(|violation| (violation.invariant == CHECKABLE, violation.step))
        {
            return Err(first);
        }

        if self.by_key.values().any(|records| reads_after_write(records)) {
            return Ok(());
        }
        let succeeded = self.by_key.values().flatten().filter_map(Record::response).count();
        let why = format!(
            "{succeeded} of {} operations on {} succeeded, but no write and a later read of the same key; \
             write and read once more after the faults have ended",
            self.len,
            type_name::<C>(),
        );
        Err(violation(MEANINGFUL, why, now))
    }
}

/// Whether a successful operation could have revealed the loss of an earlier one.
fn reads_after_write<C: Checkable>(records: &[Record<C>]) -> bool {
    let mut first_write_end = NEVER;
    for record in records {
        let Some(response) = record.response() else { continue };
        let access = C::access(&record.request, response);
        if access != Access::Write && first_write_end < record.start.order {
            return true;
        }
        if access != Access::Read {
            first_write_end = first_write_end.min(record.end());
        }
    }
    false
}

/// Dates a finding by the last of its operations, so that the timeline marks that moment.
fn describe<C: Checkable>(key: &str, records: &[Record<C>], finding: &Finding, now: Moment) -> Violation {
    let shown = Vec::from_iter(finding.shown.iter().map(|index| &records[*index]));
    let last = shown.iter().map(|record| record.last_moment()).max_by_key(|moment| moment.order);
    let why = format!(
        "{}{}\n{}  these are {} of {} operations",
        text::key_prefix(key),
        finding.why,
        text::table(&shown),
        shown.len(),
        records.len(),
    );
    violation(finding.invariant, why, last.unwrap_or(now))
}

fn violation(invariant: &str, why: String, moment: Moment) -> Violation {
    Violation { invariant: invariant.to_owned(), why, step: moment.step, at: moment.at }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
