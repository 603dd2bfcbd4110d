//! Describes operations for people.

use std::fmt::{self, Debug, Write as _};

use septa_core::Instant;

use super::record::{Checkable, Ending, Moment, Record};
use crate::report::escape;

/// Maximum number of bytes that are shown of a value, a key or a name.
pub(super) const MAX_TEXT: usize = 100;

/// Returns the start of a value's `Debug` form as one line. The rest of a long value is never formatted.
pub(super) fn brief(value: &dyn Debug) -> String {
    let mut start = Start(String::new());
    let is_cut = write!(start, "{value:?}").is_err();
    let line = escape::line(&start.0, MAX_TEXT);
    if is_cut { line + "..." } else { line }
}

struct Start(String);

impl fmt::Write for Start {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for char in text.chars() {
            if self.0.len() + char.len_utf8() > MAX_TEXT {
                return Err(fmt::Error);
            }
            self.0.push(char);
        }
        Ok(())
    }
}

/// Returns the words that introduce a text about a key.
pub(super) fn key_prefix(key: &str) -> String {
    if key.is_empty() { String::new() } else { format!("key {}: ", escape::line(key, MAX_TEXT)) }
}

/// Describes an operation with its outcome.
pub(super) fn operation<C: Checkable>(record: &Record<C>) -> String {
    let outcome = match &record.ending {
        Ending::Ok(_, response) => brief(response),
        Ending::Failed(_) => "failed".to_owned(),
        Ending::Unknown => "unknown".to_owned(),
    };
    format!("{} -> {outcome}", brief(&record.request))
}

/// Returns a line for each record, with its true times and its host.
pub(super) fn table<C: Checkable>(records: &[&Record<C>]) -> String {
    let host = |record: &Record<C>| escape::line(&record.host, MAX_TEXT);
    let width = records.iter().map(|record| host(record).chars().count()).max().unwrap_or_default();

    let mut table = String::new();
    for record in records {
        let start = seconds(record.start);
        let end = match record.ending {
            Ending::Ok(end, _) | Ending::Failed(end) => seconds(end),
            Ending::Unknown => "?".to_owned(),
        };
        let _ = writeln!(table, "  {start:>11} to {end:>11}  {:width$}  {}", host(record), operation(record));
    }
    table
}

fn seconds(moment: Moment) -> String {
    format!("{:.6}s", moment.at.saturating_duration_since(Instant::EPOCH).as_secs_f64())
}
