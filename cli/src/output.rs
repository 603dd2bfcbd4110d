//! The output of the program: readable text or one JSON object per line.

use std::{
    fmt::Display,
    io::{IsTerminal, stderr, stdout},
};

use serde_json::{Value, json};
use tracing::Level;

use crate::{
    console::{Console, STDERR, STDOUT, WhenFull},
    escape,
    failure::Failure,
    log::line::{self, Line},
};

/// How to print. Printing never waits for a reader, unless the output is [lossless](Self::lossless).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Output {
    json: bool,
    is_terminal: bool,
    is_lossless: bool,
    is_on_stderr: bool,
}

impl Output {
    pub(crate) fn new(json: bool) -> Self {
        Self { json, is_terminal: stdout().is_terminal(), is_lossless: false, is_on_stderr: false }
    }

    /// Prints to standard error, for a command whose standard output carries data.
    pub(crate) fn on_stderr(self) -> Self {
        Self { is_terminal: stderr().is_terminal(), is_on_stderr: true, ..self }
    }

    /// The stream to which it prints.
    pub(crate) fn console(self) -> &'static Console {
        if self.is_on_stderr { &STDERR } else { &STDOUT }
    }

    /// The number of columns of its terminal.
    pub(crate) fn columns(self) -> usize {
        if self.is_on_stderr { ::console::Term::stderr() } else { ::console::Term::stdout() }.size().1.into()
    }

    /// Waits for a slow reader instead of dropping lines. For commands without a node that could be delayed.
    pub(crate) fn lossless(self) -> Self {
        Self { is_lossless: true, ..self }
    }

    /// Prints one event, as text or JSON.
    pub(crate) fn print(self, text: impl Display, json: Value) {
        let line = if self.json { escape::json(&json) } else { escape::line(&text.to_string()) };
        self.console().print(line, self.when_full());
    }

    /// Works like [`print`](Self::print), for data that a script needs whole. If it is dropped, the program fails at its end.
    pub(crate) fn data(self, text: impl Display, json: Value) {
        let line = if self.json { escape::json(&json) } else { escape::line(&text.to_string()) };
        self.console().print(line, WhenFull::Lose(self.notice_of_gap()));
    }

    /// Prints the result of a command, which is never dropped. The text may have several lines.
    pub(crate) fn result(self, text: impl Display, json: Value) {
        let text = if self.json { escape::json(&json) } else { escape::lines(&text.to_string()) };
        self.console().print(text, if self.is_lossless { WhenFull::Wait } else { WhenFull::Exceed });
    }

    /// Prints a stored value and a line break. Only a terminal gets it escaped, so that a script reads what it wrote.
    pub(crate) fn verbatim(self, value: &str) {
        self.console().print(if self.is_terminal { escape::lines(value) } else { value.to_owned() }, WhenFull::Exceed);
    }

    /// Prints a JSON object on a line of its own, even without `--json`.
    pub(crate) fn json_line(self, json: Value) {
        Self { json: true, ..self }.print("", json);
    }

    /// Whether `--json` was given.
    pub(crate) fn is_json(self) -> bool {
        self.json
    }

    /// Whether a person reads the output, so that no program has to parse it.
    pub(crate) fn is_for_people(self) -> bool {
        self.is_terminal && !self.json
    }

    /// Prints a JSON object on a line of its own if `--json` was given.
    pub(crate) fn json_only(self, json: impl FnOnce() -> Value) {
        if self.json {
            self.json_line(json());
        }
    }

    /// Prints text, but not with `--json`. It can have several lines.
    pub(crate) fn note(self, text: impl Display) {
        if !self.json {
            self.console().print(escape::lines(&text.to_string()), self.when_full());
        }
    }

    /// Reports the failure that ends the program.
    pub(crate) fn fail(self, failure: &Failure) {
        if self.json {
            self.result("", failure.to_json());
        }
        if line::is_json() {
            let json = failure.to_json();
            let fields =
                ["code", "retriable", "mistakes"].into_iter().filter_map(|name| Some((name, json.get(name)?.clone())));
            let line = fields.fold(Line::new(Level::ERROR, failure), |line, (name, value)| line.with(name, value));
            return STDERR.print(line.render(), WhenFull::Exceed);
        }
        STDERR.print(escape::line(&format!("septa: {failure}")), WhenFull::Exceed);
        for mistake in failure.mistakes() {
            STDERR.print(format!("  {}", escape::line(mistake)), WhenFull::Exceed);
        }
    }

    fn when_full(self) -> WhenFull {
        if self.is_lossless { WhenFull::Wait } else { WhenFull::Drop(self.notice_of_gap()) }
    }

    fn notice_of_gap(self) -> fn(u64) -> String {
        if self.json { |lines| json!({ "event": "lines dropped", "lines": lines }).to_string() } else { dropped }
    }
}

/// Prints a warning on standard error. Never waits for a reader.
pub(crate) fn warn(what: impl Display) {
    let line = if line::is_json() {
        Line::new(Level::WARN, what).render()
    } else {
        escape::line(&format!("septa: warning: {}", crate::settings::advice(what)))
    };
    STDERR.print(line, WhenFull::Drop(line::dropped));
}

/// Formats the notice that takes the place of dropped lines of text.
pub(crate) fn dropped(lines: u64) -> String {
    format!("{}: {lines}", line::DROPPED)
}

/// Escapes control characters in a peer's text, so that it can be shown on a terminal and within a line.
pub(crate) fn untrusted(text: &str) -> String {
    escape::line(text)
}
