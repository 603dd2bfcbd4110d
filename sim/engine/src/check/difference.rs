//! Finds the first event in which two runs of one plan differ.

use std::{
    io::{self, Write},
    sync::{Arc, Mutex, PoisonError},
};

use crate::{Scenario, plan::Plan, play_exported, quiet::quietly, report::escape};

/// Maximum number of bytes of a run's events that are kept for the comparison.
const MAX_LOG_LEN: usize = 64 << 20;
/// Number of runs that are compared with the first. A coin that is tossed once falls the same way half the time.
const ATTEMPTS: usize = 8;
/// Number of equal events that are shown before the difference.
const CONTEXT: usize = 3;
/// Maximum number of characters that are shown of an event.
const MAX_LINE: usize = 400;

/// Describes the first difference, with the events that lead to it.
pub(super) fn describe(scenario: &dyn Scenario, plan: &Plan) -> String {
    let first = events(scenario, plan);
    let found = (0..ATTEMPTS).find_map(|_| compare(&first, &events(scenario, plan)));
    found.unwrap_or_else(|| match first.len() < MAX_LOG_LEN {
        true => format!("{ATTEMPTS} more runs were equal, so it is rare, or only the first run in a process differs\n"),
        false => format!("the runs are equal in the first {} MiB of their events\n", MAX_LOG_LEN >> 20),
    })
}

fn compare(first: &str, again: &str) -> Option<String> {
    let place = first.lines().zip(again.lines()).position(|(one, other)| one != other)?;
    let line = |label: &str, log: &str, place| {
        format!("  {label:6} {}\n", escape::line(log.lines().nth(place).unwrap_or_default().trim(), MAX_LINE))
    };
    let before = (place.saturating_sub(CONTEXT)..place).map(|place| line("both", first, place));
    let lines = String::from_iter(before.chain([line("first", first, place), line("second", again, place)]));
    Some(format!("the first difference, with time, step and host:\n{lines}"))
}

fn events(scenario: &dyn Scenario, plan: &Plan) -> String {
    let log = Log::default();
    // Writing to memory does not fail.
    let _ = quietly(|| play_exported(scenario, plan, log.clone()));
    String::from_utf8_lossy(&log.0.lock().unwrap_or_else(PoisonError::into_inner)).into_owned()
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut log = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let room = MAX_LOG_LEN - log.len();
        log.extend_from_slice(&bytes[..bytes.len().min(room)]);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
