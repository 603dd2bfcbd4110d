//! The queue of runnable tasks and alarms, which drives virtual time.

use std::{
    cmp::Reverse,
    collections::BinaryHeap,
    num::NonZero,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    task::Waker,
    time::Duration,
};

use septa_core::{Instant, Seed, SeedStream};
use serde::{Deserialize, Serialize};

use crate::{
    growth,
    ids::{HostId, TaskId},
};

/// The seconds since 1970 at which a simulation starts: 2020, so that clocks can be set back.
const DEFAULT_DATE: u64 = 1_577_836_800;

/// The order of tasks and timers that are due at the same instant.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Order {
    /// The order in which they were scheduled.
    Fifo,
    /// A random order drawn from the seed, which exposes races.
    ///
    /// At most 31 later entries overtake an entry: real runtimes are not fair, but do not starve tasks.
    Seeded,
}

/// An entry is moved back by fewer positions than this.
const MAX_DELAY: u64 = 32;

/// The heap is compacted when its stale entries exceed both this number and the live entries.
const MAX_STALE: usize = 1024;

/// Runnable tasks and alarms, ordered by time, then by a tie-breaker, then by insertion.
///
/// Time stands still until [`next`](Self::next) finds nothing more at this instant.
pub(crate) struct Schedule {
    /// In nanoseconds. Outside the lock, because it is read far more often than the rest.
    now: AtomicU64,
    /// The seconds since 1970 at the start.
    date: AtomicU64,
    state: Mutex<State>,
}

struct State {
    heap: BinaryHeap<Reverse<Entry>>,
    sequence: u64,
    rng: Option<SeedStream>,
    /// Entries of the heap for alarms that were stopped or moved.
    stale: usize,
    alarms: Vec<Slot>,
    free: Vec<usize>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    at: Instant,
    tie: u64,
    /// Unique among all entries.
    sequence: u64,
    what: Target,
}

impl Entry {
    /// Returns false for the entry of an alarm that was stopped or moved.
    fn is_live(&self, alarms: &[Slot]) -> bool {
        match &self.what {
            Target::Task(_) => true,
            Target::Alarm(id) => alarms[id.slot()].sequence == self.sequence,
        }
    }
}

// The heap holds thousands of entries.
const _: () = assert!(size_of::<Entry>() == 32);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Task(TaskId),
    /// This alarm, if its sequence number is still that of the entry.
    Alarm(AlarmId),
}

#[derive(Default)]
struct Slot {
    /// The sequence number of its heap entry, or 0 without one.
    sequence: u64,
    alarm: Option<Alarm>,
}

/// Wakes a task at an instant.
#[derive(Clone)]
pub(crate) struct Alarm {
    pub(crate) waker: Waker,
    /// The host whose clock it follows; 0 is true time.
    pub(crate) host: HostId,
    /// In the local time of that host.
    pub(crate) deadline: Instant,
    /// A fault delays it past the deadline.
    pub(crate) is_late: bool,
}

/// Identifies an alarm until it is stopped. Heap entries may outlive it, so they compare sequence numbers.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct AlarmId(NonZero<u32>);

impl AlarmId {
    /// Keeps `Option<AlarmId>` at four bytes, because most of those fields are empty.
    fn new(slot: usize) -> Self {
        let slot = u32::try_from(slot).expect("fewer than 2^32 alarms");
        Self(NonZero::<u32>::MIN.checked_add(slot).expect("fewer than 2^32 alarms"))
    }

    fn slot(&self) -> usize {
        self.0.get() as usize - 1
    }
}

/// The work of one step.
pub(crate) enum Due {
    /// A task runs.
    Task(TaskId),
    /// An alarm fires, and is no longer set.
    Alarm(Alarm),
}

impl Schedule {
    pub(crate) fn new(order: Order, mut seed: Seed) -> Self {
        let rng = (order == Order::Seeded).then(|| seed.public_stream());
        let state = State { heap: BinaryHeap::new(), sequence: 0, rng, stale: 0, alarms: Vec::new(), free: Vec::new() };
        Self {
            now: AtomicU64::new(Instant::EPOCH.as_nanos()),
            date: AtomicU64::new(DEFAULT_DATE),
            state: Mutex::new(state),
        }
    }

    /// The time since 1970 at the start.
    pub(crate) fn date(&self) -> Duration {
        Duration::from_secs(self.date.load(Ordering::Relaxed))
    }

    pub(crate) fn set_date(&self, since_epoch: Duration) {
        self.date.store(since_epoch.as_secs(), Ordering::Relaxed);
    }

    /// True time.
    pub(crate) fn now(&self) -> Instant {
        Instant::from_nanos(self.now.load(Ordering::Relaxed))
    }

    /// Schedules a task for the current instant. The caller must not schedule it twice.
    pub(crate) fn run(&self, task: TaskId) {
        self.lock(|state| state.push(self.now(), Target::Task(task)));
    }

    /// Takes the next entry and advances time to it. Returns `None` if nothing is scheduled.
    pub(crate) fn next(&self) -> Option<Due> {
        self.lock(|state| {
            while let Some(Reverse(entry)) = state.heap.pop() {
                let due = match entry.what {
                    Target::Task(task) => Due::Task(task),
                    Target::Alarm(id) => match state.fire(id.slot(), entry.sequence) {
                        Some(alarm) => Due::Alarm(alarm),
                        None => {
                            state.stale = state.stale.saturating_sub(1);
                            continue;
                        }
                    },
                };
                self.now.fetch_max(entry.at.as_nanos(), Ordering::Relaxed);
                return Some(due);
            }
            None
        })
    }

    /// Returns the time of the entry that [`next`](Self::next) would take.
    pub(crate) fn next_time(&self) -> Option<Instant> {
        self.lock(|state| {
            while let Some(Reverse(entry)) = state.heap.peek() {
                if entry.is_live(&state.alarms) {
                    return Some(entry.at);
                }
                state.heap.pop();
                state.stale = state.stale.saturating_sub(1);
            }
            None
        })
    }

    /// Sets an alarm in true time. Without a time, it waits until it is [moved](Self::move_alarms).
    pub(crate) fn set(&self, at: Option<Instant>, alarm: Alarm) -> AlarmId {
        self.lock(|state| {
            let slot = state.free.pop().unwrap_or_else(|| {
                growth::make_room(&mut state.alarms);
                state.alarms.push(Slot::default());
                state.alarms.len() - 1
            });
            state.alarms[slot].alarm = Some(alarm);
            state.enter(slot, at);
            AlarmId::new(slot)
        })
    }

    /// Replaces the waker of an alarm, and keeps its time and position. Returns false if it has fired.
    pub(crate) fn keep(&self, id: &AlarmId, waker: &Waker) -> bool {
        // `will_wake` has false negatives, so only the clone depends on it. The old waker is dropped after the lock is
        // released, as in `stop`.
        let former = self.lock(|state| {
            let alarm = state.alarms[id.slot()].alarm.as_mut()?;
            let is_another = !alarm.waker.will_wake(waker);
            Some(is_another.then(|| std::mem::replace(&mut alarm.waker, waker.clone())))
        });
        former.is_some()
    }

    pub(crate) fn stop(&self, id: AlarmId) {
        // The waker may be the last owner of a task, so it is dropped after the lock is released.
        let _alarm = self.lock(|state| {
            let slot = id.slot();
            state.leave(slot);
            let alarm = state.alarms[slot].alarm.take();
            state.free.push(slot);
            state.compact();
            alarm
        });
    }

    /// Reschedules the alarms of a host after a change of its clock. Scans all alarms.
    ///
    /// `at` maps a deadline to true time, or to `None` while the clock is paused.
    pub(crate) fn move_alarms(&self, host: HostId, at: impl Fn(Instant) -> Option<Instant>) {
        self.lock(|state| {
            for slot in 0..state.alarms.len() {
                let of_host = state.alarms[slot].alarm.as_mut().filter(|alarm| alarm.host == host);
                if let Some(alarm) = of_host {
                    alarm.is_late = false;
                    let at = at(alarm.deadline);
                    state.enter(slot, at);
                }
            }
            state.compact();
        });
    }

    /// Moves the late alarms of a host to the true time that `at` returns, or to now if that has passed. Scans all
    /// alarms.
    pub(crate) fn hurry_alarms(&self, host: HostId, at: impl Fn(Instant) -> Option<Instant>) {
        let now = self.now();
        self.lock(|state| {
            for slot in 0..state.alarms.len() {
                let late = state.alarms[slot].alarm.as_mut().filter(|alarm| alarm.host == host && alarm.is_late);
                if let Some(alarm) = late {
                    let at = at(alarm.deadline);
                    // An overdue alarm was still delayed by the fault.
                    alarm.is_late = at.is_some_and(|at| at < now);
                    state.enter(slot, at.map(|at| at.max(now)));
                }
            }
            state.compact();
        });
    }

    fn lock<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl State {
    fn push(&mut self, at: Instant, what: Target) -> u64 {
        self.sequence += 1;
        let delay = self.rng.as_mut().map_or(0, |rng| rng.next_u64() % MAX_DELAY);
        let tie = self.sequence + delay;
        if self.heap.len() == self.heap.capacity() {
            self.heap.reserve_exact(growth::step(self.heap.len()));
        }
        self.heap.push(Reverse(Entry { at, tie, sequence: self.sequence, what }));
        self.sequence
    }

    /// Marks the heap entry of an alarm as stale, if it has one.
    fn leave(&mut self, slot: usize) {
        let entry = std::mem::take(&mut self.alarms[slot].sequence);
        self.stale += usize::from(entry != 0);
    }

    /// Replaces the heap entry of an alarm, or removes it.
    fn enter(&mut self, slot: usize, at: Option<Instant>) {
        self.leave(slot);
        self.alarms[slot].sequence = at.map_or(0, |at| self.push(at, Target::Alarm(AlarmId::new(slot))));
    }

    /// Takes the alarm of a live entry. The slot is only freed when its owner [stops](Schedule::stop) it.
    fn fire(&mut self, slot: usize, sequence: u64) -> Option<Alarm> {
        let slot = self.alarms.get_mut(slot).filter(|slot| slot.sequence == sequence)?;
        slot.sequence = 0;
        slot.alarm.take()
    }

    fn compact(&mut self) {
        let live = self.heap.len().saturating_sub(self.stale);
        if self.stale > live.max(MAX_STALE) {
            let Self { heap, alarms, .. } = self;
            heap.retain(|Reverse(entry)| entry.is_live(alarms));
            self.stale = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schedule(order: Order) -> Schedule {
        Schedule::new(order, Seed::from_bytes([1; 32]))
    }

    fn alarm(host: HostId, deadline: u64) -> Alarm {
        Alarm { waker: Waker::noop().clone(), host, deadline: Instant::from_nanos(deadline), is_late: false }
    }

    fn set(schedule: &Schedule, host: HostId, at: u64) -> AlarmId {
        schedule.set(Some(Instant::from_nanos(at)), alarm(host, at))
    }

    /// Returns the time of each step, with its task unless it is an alarm.
    fn all(schedule: &Schedule) -> Vec<(u64, Option<TaskId>)> {
        let next = || {
            let due = schedule.next()?;
            let task = if let Due::Task(task) = due { Some(task) } else { None };
            Some((schedule.now().as_nanos(), task))
        };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn tasks_run_before_time_goes_on_and_first_come_first_served() {
        let schedule = schedule(Order::Fifo);
        set(&schedule, 0, 7);
        set(&schedule, 0, 5);
        schedule.run(2);
        schedule.run(1);
        assert_eq!(all(&schedule), [(0, Some(2)), (0, Some(1)), (5, None), (7, None)]);
    }

    #[test]
    fn ties_are_drawn_and_drawn_again_the_same() {
        let run = || {
            let schedule = schedule(Order::Seeded);
            (1..=20).for_each(|task| schedule.run(task));
            all(&schedule)
        };
        let drawn = run();
        assert_eq!(drawn, run());
        let mut sorted = drawn.clone();
        sorted.sort();
        assert_ne!(drawn, sorted);
        assert_eq!(sorted.len(), 20);
    }

    #[test]
    fn an_alarm_that_was_stopped_does_not_go_off_nor_does_time_go_there() {
        let schedule = schedule(Order::Fifo);
        let stopped = set(&schedule, 0, 9);
        schedule.stop(stopped);
        // Reuses the slot of the stopped alarm.
        set(&schedule, 0, 3);
        assert_eq!(all(&schedule), [(3, None)]);
    }

    /// `will_wake` returns false here, as it may for equal wakers.
    #[test]
    fn an_alarm_that_is_kept_stays_in_its_place_and_wakes_whoever_came_last() {
        struct Count(AtomicU64);
        impl std::task::Wake for Count {
            fn wake(self: std::sync::Arc<Self>) {
                self.0.fetch_add(1, Ordering::Relaxed);
            }
        }
        let count = std::sync::Arc::new(Count(AtomicU64::new(0)));
        let schedule = schedule(Order::Seeded);
        let id = set(&schedule, 0, 5);
        let sequence = schedule.lock(|state| state.sequence);
        assert!(schedule.keep(&id, &count.clone().into()));
        assert_eq!(schedule.lock(|state| state.sequence), sequence, "nothing was drawn");
        let Some(Due::Alarm(alarm)) = schedule.next() else { panic!() };
        alarm.waker.wake();
        assert_eq!(count.0.load(Ordering::Relaxed), 1);
        assert!(!schedule.keep(&id, Waker::noop()), "it has gone off");
    }

    #[test]
    fn alarms_that_are_moved_go_off_at_the_new_time_only() {
        let schedule = schedule(Order::Fifo);
        set(&schedule, 1, 5);
        set(&schedule, 2, 5);
        schedule.move_alarms(1, |deadline| Some(Instant::from_nanos(deadline.as_nanos() * 2)));
        assert_eq!(all(&schedule), [(5, None), (10, None)]);
    }

    #[test]
    fn alarms_without_a_time_wait_until_they_are_moved() {
        let schedule = schedule(Order::Fifo);
        set(&schedule, 1, 5);
        schedule.move_alarms(1, |_| None);
        assert_eq!(all(&schedule), []);
        schedule.move_alarms(1, Some);
        assert_eq!(all(&schedule), [(5, None)]);
    }

    #[test]
    fn alarms_set_and_stopped_for_ever_take_no_more_room() {
        let schedule = schedule(Order::Fifo);
        for at in 1..100_000 {
            let id = set(&schedule, 0, at);
            schedule.stop(id);
        }
        let (entries, slots) = schedule.lock(|state| (state.heap.len(), state.alarms.len()));
        assert!(entries <= MAX_STALE + 1, "{entries} entries");
        assert_eq!(slots, 1);
    }

    /// Otherwise every stopped alarm would cause a scan of the heap.
    #[test]
    fn tasks_that_can_run_are_not_taken_for_what_leads_nowhere() {
        let schedule = schedule(Order::Fifo);
        (0..10_000).for_each(|task| schedule.run(task));
        for at in 1..=100 {
            let id = set(&schedule, 0, at);
            schedule.stop(id);
        }
        assert_eq!(schedule.lock(|state| (state.heap.len(), state.stale)), (10_100, 100));
    }

    #[test]
    fn what_leads_nowhere_is_counted_until_it_is_taken_out() {
        let schedule = schedule(Order::Seeded);
        let stopped = set(&schedule, 0, 1);
        schedule.stop(stopped);
        set(&schedule, 1, 2);
        schedule.move_alarms(1, |_| Some(Instant::from_nanos(3)));
        schedule.move_alarms(1, |_| None);
        schedule.move_alarms(1, |_| Some(Instant::from_nanos(4)));
        let gone_off = set(&schedule, 0, 1);
        let counts = || schedule.lock(|state| (state.heap.len(), state.stale));
        assert_eq!(counts(), (5, 3));
        assert_eq!(all(&schedule), [(1, None), (4, None)]);
        assert_eq!(counts(), (0, 0));
        schedule.stop(gone_off);
        assert_eq!(counts(), (0, 0), "it had no entry any more");
    }
}
