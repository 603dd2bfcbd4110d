//! Draws a transcript as a sequence diagram: a column for each host, and a row for each message or line.

use std::{collections::BTreeMap, fmt::Write as _};

use septa_core::Instant;

use super::{
    Level, Report,
    escape::{self, html as escaped},
    transcript::{Delivery, Entry, Line, LineKind, Message, Transcript},
    wording,
};

/// Maximum number of hosts with a column of their own. The others share one.
const MAX_COLUMNS: usize = 8;
/// In pixels.
const COLUMN_WIDTH: usize = 72;
/// Number of characters of a name that fit above a column.
const TITLE_LIMIT: usize = 10;
/// The height of arrows and dots within a row, in pixels.
const MIDDLE: usize = 10;
/// Maximum number of characters shown of a log line or a message.
const ROW_LIMIT: usize = 1_000;

const LOG_GROUP: &str = "log lines";
const OPAQUE: &str = "<p class=\"legend\">Some traffic is not shown. The simulator cannot read UDP, and so QUIC, \
                      nor relayed connections, nor the bytes that another implementation sends.</p>\n";

pub(super) fn write(report: &Report, transcript: &Transcript, out: &mut String) {
    if !transcript.rows.is_empty() {
        out.push_str("<h2>The last messages and log lines</h2>\n");
        switches(transcript, out);
        Diagram::new(report, transcript, out).draw(transcript);
    }
    if transcript.has_opaque_traffic {
        out.push_str(OPAQUE);
    }
}

/// Writes a checkbox for each protocol and for the log. They need the script, so they are hidden until it runs.
fn switches(transcript: &Transcript, out: &mut String) {
    let hides_housekeeping = transcript.hides_housekeeping();
    let mut groups =
        BTreeMap::from_iter(transcript.messages().map(|message| (group(message), message.is_housekeeping)));
    groups.insert(LOG_GROUP.to_owned(), false);
    out.push_str("<p id=\"protocols\" hidden>");
    for (group, is_housekeeping) in groups {
        let checked = if is_housekeeping && hides_housekeeping { "" } else { " checked" };
        let _ = write!(out, "<label><input type=\"checkbox\" value=\"{group}\"{checked}> {group}</label>");
    }
    out.push_str("Click an item of the timeline to scroll to it.</p>\n");
}

/// Returns the name of the checkbox of a message, as HTML.
fn group(message: &Message) -> String {
    if message.is_housekeeping { "built-in protocols".to_owned() } else { escaped(&wording::protocol(&message.route)) }
}

struct Diagram<'d> {
    report: &'d Report,
    /// The host of each column. `None` stands for all hosts without one.
    columns: Vec<Option<usize>>,
    out: &'d mut String,
}

impl<'d> Diagram<'d> {
    /// Gives columns to the failed host and to those that were active last.
    fn new(report: &'d Report, transcript: &Transcript, out: &'d mut String) -> Self {
        let mut rows = Vec::from_iter(transcript.rows.iter().rev());
        rows.sort_by_key(|row| row.is_housekeeping());

        let mut columns = Vec::from_iter(report.failed_host().map(Some));
        for host in rows.into_iter().flat_map(|row| row.hosts()) {
            if columns.contains(&Some(host)) {
                continue;
            }
            if columns.len() == MAX_COLUMNS {
                columns.push(None);
                break;
            }
            columns.push(Some(host));
        }
        columns.sort_by_key(|host| host.unwrap_or(usize::MAX));
        Self { report, columns, out }
    }

    fn draw(&mut self, transcript: &Transcript) {
        let hides_housekeeping = transcript.hides_housekeeping();
        self.out.push_str("<div id=\"sequence\" tabindex=\"0\">\n");
        self.titles();
        for row in &transcript.rows {
            if row.gap > 0 {
                let _ = writeln!(self.out, "<div class=\"gap\">{} left out</div>", row.gap);
            }
            match &row.entry {
                Entry::Message(message) => self.message(row.at, message, message.is_housekeeping && hides_housekeeping),
                Entry::Line(line) => self.line(row.at, line),
            }
        }
        if let Some(failure) = &self.report.failure {
            let mark = failure.host.map(|host| cross(self.x(host))).unwrap_or_default();
            let summary = escape::line(failure.message.lines().next().unwrap_or_default(), ROW_LIMIT);
            self.row("class=\"row last\"", failure.at, &mark, &format!("<b>{}</b>", escaped(&summary)));
        }
        self.out.push_str("</div>\n");
    }

    fn titles(&mut self) {
        let _ = write!(self.out, "<div class=\"row titles\"><time></time><svg width=\"{}\">", self.width());
        for (column, host) in self.columns.iter().enumerate() {
            let name = host.map_or_else(|| "others".to_owned(), |host| self.report.name(host));
            // Similar names usually differ at their end.
            let title = match name.chars().count().saturating_sub(TITLE_LIMIT) {
                0 => name,
                excess => format!("\u{2026}{}", String::from_iter(name.chars().skip(excess + 1))),
            };
            let _ = write!(self.out, "<text x=\"{}\" y=\"15\">{}</text>", centre(column), escaped(&title));
        }
        self.out.push_str("</svg></div>\n");
    }

    fn message(&mut self, at: Instant, message: &Message, is_hidden: bool) {
        let route = &message.route;
        let from = self.x(route.from);
        let to = self.x(route.to);
        let short_of_it = if from < to { to - COLUMN_WIDTH / 3 } else { to + COLUMN_WIDTH / 3 };
        let (class, shapes) = match message.delivery {
            Delivery::Arrived(_) => ("arrived", shaft(from, to) + &head(from, to)),
            Delivery::InFlight => ("in-flight", shaft(from, short_of_it) + &head(from, short_of_it)),
            Delivery::Lost => ("lost", shaft(from, short_of_it) + &cross(short_of_it)),
        };

        let ends = escaped(&wording::ends(self.report, route));
        let mut text = String::new();
        if self.columns.contains(&None) {
            let _ = write!(text, "{ends} ");
        }
        if let Some(mishap) = wording::mishap(at, message.delivery) {
            let _ = write!(text, "<em>{mishap}</em> ");
        }
        let content = escaped(&escape::line(&message.text, ROW_LIMIT));
        let _ = write!(text, "<i>{}</i> {content}", escaped(&wording::protocol(route)));

        let mut attributes = format!("class=\"row {class}\" data-group=\"{}\" title=\"{ends}", group(message));
        if let Delivery::Arrived(arrival) = message.delivery {
            let _ = write!(attributes, ", arrives at {}", wording::seconds(arrival));
        }
        attributes += if is_hidden { "\" hidden" } else { "\"" };
        self.row(&attributes, at, &shapes, &text);
    }

    fn line(&mut self, at: Instant, line: &Line) {
        let class = match line.kind {
            LineKind::Log(Level::Info) => "logged",
            LineKind::Log(Level::Warning) => "warned",
            LineKind::FaultBegins | LineKind::FaultEnds | LineKind::Effect => "struck",
            LineKind::Connection | LineKind::Socket => "connected",
        };
        let mut dots = String::new();
        for host in &line.hosts {
            let _ = write!(dots, "<circle cx=\"{}\" cy=\"{MIDDLE}\" r=\"4\"/>", self.x(*host));
        }
        let subject = escaped(&wording::subject(self.report, line));
        let text = escaped(&escape::line(&line.text, ROW_LIMIT));
        let group = if matches!(line.kind, LineKind::Log(_)) { LOG_GROUP } else { "" };
        self.row(
            &format!("class=\"row {class}\" data-group=\"{group}\""),
            at,
            &dots,
            &format!("<b>{subject}:</b> {text}"),
        );
    }

    /// Writes a row with its part of each host's line. The arguments are HTML.
    fn row(&mut self, attributes: &str, at: Instant, shapes: &str, text: &str) {
        let _ =
            write!(self.out, "<div {attributes}><time>{}</time><svg width=\"{}\">", wording::seconds(at), self.width());
        for (column, host) in self.columns.iter().enumerate() {
            let class = if host.is_some_and(|host| self.is_struck(host, at)) { " class=\"faulty\"" } else { "" };
            let _ = write!(self.out, "<line{class} x1=\"{0}\" x2=\"{0}\" y2=\"100%\"/>", centre(column));
        }
        let _ = writeln!(self.out, "{shapes}</svg><span>{text}</span></div>");
    }

    fn is_struck(&self, host: usize, at: Instant) -> bool {
        self.report.faults.iter().any(|fault| fault.from < at && at < fault.to && fault.hosts.contains(&host))
    }

    fn x(&self, host: usize) -> usize {
        centre(self.columns.iter().position(|column| *column == Some(host)).unwrap_or(MAX_COLUMNS))
    }

    fn width(&self) -> usize {
        self.columns.len() * COLUMN_WIDTH
    }
}

fn centre(column: usize) -> usize {
    column * COLUMN_WIDTH + COLUMN_WIDTH / 2
}

fn shaft(from: usize, to: usize) -> String {
    format!("<path class=\"shaft\" d=\"M{from} {MIDDLE}H{to}\"/>")
}

fn head(from: usize, to: usize) -> String {
    let back = if from < to { -8 } else { 8 };
    format!("<path d=\"M{to} {MIDDLE}l{back} -3v6z\"/>")
}

fn cross(x: usize) -> String {
    format!("<path d=\"M{x} {MIDDLE}m-5 -5l10 10m0 -10l-10 10\"/>")
}
