//! Renders the end of a transcript for a terminal.

use super::{
    Report, escape,
    transcript::{Entry, LineKind, Row, Transcript},
    wording,
};

// Each kind of row has its own limit, so that heartbeats cannot displace the log.
const MAX_LOG_LINES: usize = 12;
const MAX_MESSAGES: usize = 6;
const MAX_SOCKET_LINES: usize = 4;
const MAX_FAULT_LINES: usize = 6;
/// Maximum number of characters shown of a log line or a message.
const LINE_LIMIT: usize = 200;

/// Returns whole lines, or nothing if the hosts have neither logged nor sent anything.
pub(crate) fn excerpt(report: &Report, transcript: &Transcript) -> String {
    let mut log_lines = MAX_LOG_LINES;
    let mut messages = MAX_MESSAGES;
    let mut socket_lines = MAX_SOCKET_LINES;
    let mut fault_lines = MAX_FAULT_LINES;
    let mut lines = Vec::new();
    let mut has_gap = false;
    for row in transcript.rows.iter().rev() {
        let room = match &row.entry {
            Entry::Message(message) if message.is_housekeeping => None,
            Entry::Message(_) => Some(&mut messages),
            Entry::Line(line) => match line.kind {
                LineKind::Log(_) => Some(&mut log_lines),
                LineKind::FaultBegins | LineKind::FaultEnds | LineKind::Effect => Some(&mut fault_lines),
                LineKind::Socket => Some(&mut socket_lines),
                LineKind::Connection => None,
            },
        };
        match room {
            Some(0) => has_gap = true,
            Some(room) => {
                *room -= 1;
                lines.push(describe(report, row));
            }
            None => {}
        }
    }

    let mut text = transcript.flood.as_ref().map(|flood| wording::flood(report, flood)).unwrap_or_default();
    if log_lines < MAX_LOG_LINES || messages < MAX_MESSAGES || socket_lines < MAX_SOCKET_LINES {
        text += if has_gap { "the last few " } else { "the " };
        text += "log lines, messages and faults:\n";
        text.extend(lines.into_iter().rev());
    }
    text
}

fn describe(report: &Report, row: &Row) -> String {
    let time = wording::seconds(row.at);
    match &row.entry {
        Entry::Line(line) => {
            format!("  {time:>9}  {}: {}\n", wording::subject(report, line), escape::line(&line.text, LINE_LIMIT))
        }
        Entry::Message(message) => {
            let ends = wording::ends(report, &message.route);
            let mishap = wording::mishap(row.at, message.delivery).map(|it| format!(" ({it})")).unwrap_or_default();
            let protocol = wording::protocol(&message.route);
            format!("  {time:>9}  {ends}{mishap}: {protocol} {}\n", escape::line(&message.text, LINE_LIMIT))
        }
    }
}
