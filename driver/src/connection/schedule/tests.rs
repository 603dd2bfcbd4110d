use std::time::Duration;

use super::{TaskStep::*, *};

/// The size of the buffer that output is framed into.
const BUFFER: usize = 4 * BULK;

#[derive(Default)]
struct FakeCore {
    output: usize,
    wants_shutdown: bool,
    is_done: bool,
    deadline: Option<Instant>,
}

impl Demand for FakeCore {
    fn has_output(&self) -> bool {
        self.output > 0
    }

    fn wants_shutdown(&self) -> bool {
        self.wants_shutdown
    }

    fn is_done(&self) -> bool {
        self.is_done
    }

    fn deadline(&self) -> Option<Instant> {
        self.deadline
    }
}

/// One connection. The methods of handles return whether they wake the task.
struct Scenario {
    schedule: Schedule,
    core: FakeCore,
}

impl Scenario {
    /// The task sleeps, with its timer set to 30 s.
    fn asleep() -> Self {
        let mut it = Self { schedule: Schedule::new(), core: FakeCore::default() };
        it.schedule.set_task(Waker::noop());
        it.core.deadline = Some(at(30));
        it.task_reads(Check, Input::None);
        it.task_sets_timer(0);
        it
    }

    fn wakes(&mut self, event: fn(&mut Schedule, &FakeCore, &mut Woken)) -> bool {
        let mut woken = Woken::default();
        event(&mut self.schedule, &self.core, &mut woken);
        !matches!(woken, Woken::Empty)
    }

    fn handle_writes(&mut self, length: usize) -> bool {
        self.core.output += length;
        self.wakes(Schedule::transferred)
    }

    /// Writes and frames under one lock, like `Stream::send`.
    fn handle_sends(&mut self, length: usize) -> TaskStep {
        self.core.output += length;
        self.frames()
    }

    fn handle_stops_flushing(&mut self) -> bool {
        self.wakes(Schedule::flushed)
    }

    fn handle_sets_deadline(&mut self, seconds: u64) -> bool {
        self.core.deadline = Some(at(seconds));
        self.wakes(Schedule::commanded)
    }

    fn frames(&mut self) -> TaskStep {
        let length = self.core.output.min(BUFFER);
        self.core.output -= length;
        self.schedule.framed(&self.core, length)
    }

    fn task_reads(&mut self, step: TaskStep, input: Input) -> TaskStep {
        self.schedule.read(&self.core, step, input)
    }

    fn task_sets_timer(&mut self, now: u64) -> Option<Instant> {
        self.schedule.arm(&self.core, at(now))
    }
}

fn at(seconds: u64) -> Instant {
    Instant::EPOCH.saturating_add(Duration::from_secs(seconds))
}

#[test]
fn a_burst_of_writes_wakes_the_task_once() {
    let mut it = Scenario::asleep();
    assert!(!it.handle_writes(0));
    assert!(it.handle_writes(100));
    assert!(!it.handle_writes(100));
    assert_eq!(it.task_reads(Check, Input::None), Write);
    assert_eq!(it.frames(), Sleep);
    assert_eq!(it.task_reads(Schedule::wrote(200), Input::None), Sleep);
    assert!(it.handle_writes(100), "the next burst");
}

#[test]
fn a_request_and_its_answer_take_one_decision_each() {
    let mut it = Scenario::asleep();
    assert_eq!(it.handle_sends(32), Sleep);
    assert_eq!(it.task_reads(Check, Input::Last), Sleep);
    assert!(Schedule::is_decided(Sleep));
}

#[test]
fn bulk_data_keeps_the_task_writing_without_wake_ups() {
    let mut it = Scenario::asleep();
    assert!(it.handle_writes(BULK));
    assert_eq!(it.frames(), Write);
    assert!(!it.handle_writes(BULK));
    assert_eq!(it.frames(), Write);
    assert_eq!(it.task_reads(Schedule::wrote(BULK), Input::Last), Write);
    assert_eq!(it.frames(), Sleep);
    assert!(it.handle_writes(1));
}

#[test]
fn bulk_input_keeps_the_task_reading_until_a_window_update_is_due() {
    let mut it = Scenario::asleep();
    assert_eq!(it.task_reads(Check, Input::More), Check);
    it.core.output = 12;
    assert_eq!(it.task_reads(Check, Input::More), Write);
}

#[test]
fn a_handle_that_fills_the_socket_hands_over_to_the_task() {
    let mut it = Scenario::asleep();
    it.handle_sends(100);
    it.schedule.blocked();
    assert!(it.handle_stops_flushing());
    assert_eq!(it.task_reads(Check, Input::None), Write, "the rest of the buffer");
    assert_eq!(it.task_reads(Schedule::wrote(0), Input::None), Sleep);
    assert!(!it.handle_writes(100), "the socket will wake the task");
    assert_eq!(it.task_reads(Check, Input::None), Write);
    it.schedule.drained();
    assert_eq!(it.frames(), Sleep);
    assert!(it.handle_writes(100));
}

#[test]
fn output_queued_during_a_flush_is_not_forgotten() {
    let mut it = Scenario::asleep();
    assert_eq!(it.handle_sends(BULK), Write);
    assert!(!it.handle_writes(100), "the flushing handle is responsible");
    assert!(it.handle_stops_flushing());
}

#[test]
fn the_task_does_not_spin_while_a_handle_flushes() {
    let mut it = Scenario::asleep();
    assert_eq!(it.handle_sends(2 * BUFFER), Write);
    assert_eq!(it.task_reads(Check, Input::Last), Write);
    assert_eq!(it.task_reads(Schedule::wrote(0), Input::None), Sleep);
}

#[test]
fn a_ping_that_becomes_due_after_an_empty_write_is_sent() {
    let mut it = Scenario::asleep();
    assert_eq!(it.frames(), Sleep);
    it.core.output = 12;
    assert_eq!(it.task_reads(Schedule::wrote(0), Input::None), Write);
}

#[test]
fn a_flush_that_starts_an_earlier_deadline_wakes_the_task() {
    let mut it = Scenario::asleep();
    it.core.deadline = Some(at(10));
    assert_eq!(it.handle_sends(32), Check);
    assert!(it.handle_stops_flushing());
}

#[test]
fn a_running_timer_is_advanced_but_never_postponed() {
    let mut it = Scenario::asleep();
    assert!(it.handle_sets_deadline(10), "a stream opens");
    assert_eq!(it.task_sets_timer(0), Some(at(10)));
    assert!(!it.handle_sets_deadline(30), "it ends");
    assert_eq!(it.task_sets_timer(1), Some(at(10)));
    assert!(!it.handle_sets_deadline(11), "the next one opens");
    assert_eq!(it.task_sets_timer(10), Some(at(11)), "the timer has fired");
}

#[test]
fn a_failed_socket_stays_the_concern_of_the_task() {
    let mut it = Scenario::asleep();
    it.schedule.blocked();
    it.frames();
    assert_eq!(it.task_reads(Check, Input::Last), Write);
}

#[test]
fn a_closing_connection_shuts_down_waits_for_the_peer_and_ends() {
    let mut it = Scenario::asleep();
    it.core.wants_shutdown = true;
    assert!(it.wakes(Schedule::commanded));
    assert_eq!(it.task_reads(Check, Input::None), Write);
    it.frames();
    assert_eq!(it.task_reads(Schedule::wrote(0), Input::None), Sleep);
    it.core.is_done = true;
    assert_eq!(it.task_reads(Write, Input::More), End);
}

#[test]
fn an_upgrading_connection_writes_once_even_without_output() {
    let mut it = Scenario::asleep();
    assert_eq!(it.task_reads(Upgrade, Input::None), Write);
    it.frames();
    assert_eq!(it.task_reads(Schedule::wrote(0), Input::None), Sleep);
}

#[test]
fn the_task_yields_once_after_input_for_several_streams_and_not_for_one() {
    let mut schedule = Schedule::new();
    for (streams, expected) in [(1, false), (1, false), (2, true), (0, false), (300, true)] {
        (0..streams).for_each(|_| schedule.readied());
        assert_eq!(schedule.take_should_gather(), expected, "{streams} streams");
    }
}
