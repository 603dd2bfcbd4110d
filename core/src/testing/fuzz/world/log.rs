//! The list of what happened in a run. A report shows it, also after a hang or an abort.

use alloc::{collections::VecDeque, string::String};
use core::{fmt, time::Duration};
use std::{
    env,
    io::{self, Write},
    sync::{Mutex, MutexGuard, PoisonError},
};

use super::journal::Journal;
use crate::{Instant, stream_id::StreamId};

/// Only the last lines are kept.
const MAX_LINES: usize = 100;
/// Bytes that are shown of a message.
const MAX_SHOWN: usize = 128;
/// Lines about the output of machines after one step. Endless output would displace its cause.
const MAX_REACTIONS: usize = 12;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Who {
    Peer(usize),
    Machine,
    Partner,
    /// The text names its subject.
    Other,
}

/// One line. During repetitions it allocates nothing, so that it does not disturb a count of the heap.
pub(crate) struct Line {
    who: Who,
    text: &'static str,
    stream: Option<StreamId>,
    bytes: Option<([u8; MAX_SHOWN], usize)>,
    value: Option<String>,
    time: Option<Duration>,
    count: Option<usize>,
}

impl Line {
    pub(crate) fn new(who: Who, text: &'static str) -> Self {
        Self { who, text, stream: None, bytes: None, value: None, time: None, count: None }
    }

    pub(crate) fn on(self, stream: StreamId) -> Self {
        Self { stream: Some(stream), ..self }
    }

    pub(crate) fn bytes(self, bytes: &[u8]) -> Self {
        let (mut shown, len) = ([0; MAX_SHOWN], bytes.len().min(MAX_SHOWN));
        shown[..len].copy_from_slice(&bytes[..len]);
        Self { bytes: Some((shown, bytes.len())), ..self }
    }

    pub(crate) fn value(self, value: String) -> Self {
        Self { value: Some(value), ..self }
    }

    pub(crate) fn time(self, time: Duration) -> Self {
        Self { time: Some(time), ..self }
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.who {
            Who::Peer(peer) => write!(f, "peer {peer} ")?,
            Who::Machine => f.write_str("the machine ")?,
            Who::Partner => f.write_str("the partner ")?,
            Who::Other => {}
        }
        f.write_str(self.text)?;
        if let Some(value) = &self.value {
            write!(f, " {value}")?;
        }
        self.stream.map_or(Ok(()), |id| write!(f, " stream {}", id.stream.get()))?;
        self.time.map_or(Ok(()), |time| write!(f, " {time:?}"))?;
        self.count.filter(|count| *count > 0).map_or(Ok(()), |count| write!(f, " ({count} times)"))?;
        match &self.bytes {
            Some((shown, len)) if *len > MAX_SHOWN => write!(f, ": b\"{}\"... ({len} bytes)", shown.escape_ascii()),
            Some((shown, len)) => write!(f, ": b\"{}\"", shown[..*len].escape_ascii()),
            None => Ok(()),
        }
    }
}

/// Shared with the watchdog, which prints it if the machine hangs.
pub(crate) struct Log(Mutex<State>);

#[derive(Default)]
struct State {
    lines: VecDeque<(Instant, Line)>,
    omitted: usize,
    reactions: usize,
    /// Depth of the repetitions that are running. They add no lines.
    repeating: usize,
    work: usize,
    heartbeats: usize,
    is_traced: bool,
    journal: Option<Journal>,
}

impl Log {
    /// With `SEPTA_TRACE`, each line is also written to standard error at once.
    pub(crate) fn new() -> Self {
        Self(Mutex::new(State { is_traced: env::var_os("SEPTA_TRACE").is_some(), ..State::default() }))
    }

    /// Arranges for the current run to be printed if the process ends, where the system allows that.
    pub(crate) fn open_journal(&self) {
        self.state().journal = Journal::start().ok();
    }

    pub(crate) fn close_journal(&self) {
        self.state().journal = None;
    }

    /// Sets the text that the journal has above the following runs.
    pub(crate) fn set_heading(&self, heading: String) {
        if let Some(journal) = &mut self.state().journal {
            journal.heading = heading;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn clear(&self) {
        let state = &mut *self.state();
        state.lines.clear();
        (state.omitted, state.repeating) = (0, 0);
        state.write_journal(Journal::begin_run);
        if state.is_traced {
            let _ = writeln!(io::stderr(), "a new run:");
        }
    }

    /// Adds an action of a peer, the application or the clock.
    pub(crate) fn action(&self, now: Instant, line: Line) {
        let state = &mut *self.state();
        state.reactions = 0;
        state.push(now, line);
    }

    /// Adds something that follows from the last action.
    pub(crate) fn reaction(&self, now: Instant, line: Line) {
        let state = &mut *self.state();
        state.reactions += 1;
        match state.reactions {
            ..MAX_REACTIONS => state.push(now, line),
            MAX_REACTIONS => state.push(now, Line::new(Who::Other, "...")),
            _ => {}
        }
    }

    /// Adds a line that stands for all lines until [`end_repeats`](Self::end_repeats).
    pub(crate) fn begin_repeats(&self, now: Instant, line: Line) {
        self.action(now, Line { count: Some(0), ..line });
        self.state().repeating += 1;
    }

    pub(crate) fn count_repeat(&self) {
        let state = &mut *self.state();
        if let (1, Some((_, Line { count: Some(count), .. }))) = (state.repeating, state.lines.back_mut()) {
            *count += 1;
        }
    }

    pub(crate) fn is_repeating(&self) -> bool {
        self.state().repeating > 0
    }

    pub(crate) fn end_repeats(&self) {
        self.state().repeating -= 1;
    }

    pub(crate) fn add_work(&self, rounds: usize) {
        self.state().work += rounds;
    }

    /// Tells the watchdog that the fuzzer itself is waiting.
    pub(crate) fn heartbeat(&self) {
        self.state().heartbeats += 1;
    }

    /// A number that grows unless a call hangs.
    pub(crate) fn progress(&self) -> usize {
        let state = self.state();
        state.work + state.heartbeats
    }

    /// Rounds of carriers in all runs so far: a measure of cost that needs no clock.
    pub(crate) fn work(&self) -> usize {
        self.state().work
    }
}

impl State {
    /// Closes the journal after an error, because it would then blame the wrong step.
    fn write_journal(&mut self, write: impl FnOnce(&mut Journal) -> io::Result<()>) {
        if let Some(journal) = &mut self.journal
            && write(journal).is_err()
        {
            self.journal = None;
        }
    }

    fn push(&mut self, now: Instant, line: Line) {
        if self.repeating > 0 {
            return;
        }
        self.write_journal(|journal| journal.add(&line));
        if self.is_traced {
            let _ = writeln!(io::stderr(), "  {line}");
        }
        if self.lines.len() == MAX_LINES {
            self.lines.pop_front();
            self.omitted += 1;
        }
        self.lines.push_back((now, line));
    }
}

impl fmt::Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.state();
        if state.omitted > 0 {
            writeln!(f, "  ({} earlier lines are left out)", state.omitted)?;
        }
        state.lines.iter().try_for_each(|(at, line)| {
            let millis = at.as_nanos() / 1_000_000;
            writeln!(f, "{:>5}.{:03}s  {line}", millis / 1000, millis % 1000)
        })
    }
}
