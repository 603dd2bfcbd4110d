//! Formats the lines of standard error as text or JSON.

use std::{
    fmt::Debug,
    io::{Write, stderr},
    panic,
    str::FromStr,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use serde_json::Value;
use tracing::{
    Event, Level,
    field::{Field, Visit},
};
use tracing_subscriber::fmt::{
    format::Writer,
    time::{FormatTime, SystemTime},
};

use crate::{
    escape,
    settings::{advice, limit_advice},
};

pub(crate) const DROPPED: &str = "lines dropped because the output was not read";

static IS_JSON: AtomicBool = AtomicBool::new(false);

/// The values of `--log-format`.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Format {
    Text,
    Json,
}

impl FromStr for Format {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.trim().to_ascii_lowercase().as_str() {
            "text" => Ok(Self::Text),
            "json" => Ok(Self::Json),
            _ => Err("write text or json".to_owned()),
        }
    }
}

/// Chooses the format of all later lines.
pub(crate) fn set_format(format: Option<Format>) {
    if format == Some(Format::Json) {
        IS_JSON.store(true, Relaxed);
        // Not queued, because the process can end before the queue is written.
        panic::set_hook(Box::new(|panic| drop(writeln!(stderr(), "{}", Line::new(Level::ERROR, panic).render()))));
    }
}

pub(crate) fn is_json() -> bool {
    IS_JSON.load(Relaxed)
}

/// Formats the notice that takes the place of dropped lines.
pub(crate) fn dropped(lines: u64) -> String {
    if is_json() {
        Line::new(Level::WARN, DROPPED).with("lines", lines).render()
    } else {
        format!("{DROPPED}: {lines}")
    }
}

/// An event of the log.
pub(crate) struct Line {
    pub(super) level: Level,
    pub(super) target: &'static str,
    pub(super) message: String,
    pub(super) fields: Vec<(&'static str, Value)>,
}

impl Line {
    /// Creates a line of the program itself.
    pub(crate) fn new(level: Level, message: impl ToString) -> Self {
        Self { level, target: "septa", message: message.to_string(), fields: Vec::new() }
    }

    pub(super) fn of(event: &Event<'_>) -> Self {
        let mut line = Self { target: event.metadata().target(), ..Self::new(*event.metadata().level(), "") };
        event.record(&mut line);

        let limit = line.fields.iter().find(|(name, _)| *name == "limit").and_then(|(_, value)| value.as_str());
        if let Some(remedy) = limit.and_then(limit_advice) {
            return line.with("try", remedy);
        }
        line
    }

    pub(crate) fn with(mut self, name: &'static str, value: impl Into<Value>) -> Self {
        self.fields.push((name, value.into()));
        self
    }

    /// Returns one line. It is escaped here, because other crates, such as the resolver, do not escape what they log.
    pub(crate) fn render(self) -> String {
        let (Self { level, target, message, fields }, mut time) = (self, String::new());
        let _ = SystemTime.format_time(&mut Writer::new(&mut time));
        if is_json() {
            let own = [
                ("timestamp", time),
                ("level", level.to_string()),
                ("target", target.to_owned()),
                ("message", advice(message)),
            ];
            return escape::json(&fields.into_iter().chain(own.map(|(name, text)| (name, text.into()))).collect());
        }
        let field = |(name, value): (_, Value)| {
            format!(" {name}={}", value.as_str().map_or_else(|| value.to_string(), str::to_owned))
        };
        let fields: String = fields.into_iter().map(field).collect();
        escape::line(&format!("{time} {level:>5} {target}: {}{fields}", advice(message)))
    }
}

impl Visit for Line {
    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "message" => self.message += value,
            name => self.fields.push((name, advice(value).into())),
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}
