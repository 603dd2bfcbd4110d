//! The output of a chat. On a terminal it appears above the line that is being typed.

use std::{
    cell::RefCell,
    env,
    fmt::Display,
    io::{IsTerminal, stdin},
};

use ::console::Term;
use serde_json::{Value, json};

use super::{editor::Editor, input::Input};
use crate::{
    console::{STDERR, STDOUT, WhenFull},
    escape,
    output::{Output, dropped},
    settings::advice,
    signals, terminal,
};

pub(super) const CLEAR_ROW: &str = "\r\x1b[K";

/// Escapes everything that it prints. Dropping it restores the terminal.
pub(super) struct Screen {
    output: Output,
    editor: Option<RefCell<Editor>>,
}

impl Screen {
    pub(super) fn new(output: Output) -> Self {
        let can_draw = output.is_for_people() && env::var_os("TERM").is_none_or(|name| name != "dumb");
        let can_edit = can_draw && stdin().is_terminal();
        if can_edit {
            signals::watch_hangup();
        }
        Self { output, editor: (can_edit && terminal::read_keys()).then(RefCell::default) }
    }

    pub(super) fn has_editor(&self) -> bool {
        self.editor.is_some()
    }

    /// Passes a byte to the editor.
    pub(super) fn handle_key(&self, byte: u8) -> Option<Input> {
        let input = self.editor.as_ref()?.borrow_mut().handle(byte);
        self.draw("");
        input
    }

    /// Prints a message of a participant.
    pub(super) fn message(&self, line: &str, json: Value) {
        if !self.output.is_for_people() {
            return self.output.data(line, json);
        }
        let rows = rows(line, columns());
        if self.has_editor() { self.draw(&(rows + "\n")) } else { self.output.note(rows) }
    }

    /// Makes the program fail at its end if a script has not got these messages. A person has seen the notice.
    pub(super) fn note_missed(&self, count: u64) {
        if !self.output.is_for_people() {
            STDOUT.note_lost(count);
        }
    }

    /// Prints a line of the program itself. As text, it stays out of a pipe, which gets only messages.
    pub(super) fn event(&self, text: impl Display, json: Value) {
        let line = escape::line(&format!("* {text}"));
        if self.output.is_json() {
            self.output.json_line(json);
        } else if self.has_editor() {
            self.draw(&(line + "\n"));
        } else {
            STDERR.print(line, WhenFull::Drop(dropped));
        }
    }

    /// Prints an event that consists of its text.
    pub(super) fn notice(&self, text: impl Display) {
        let text = advice(text);
        self.event(&text, json!({ "event": "notice", "text": text }));
    }

    fn draw(&self, lines: &str) {
        if let Some(editor) = &self.editor {
            STDOUT.print_raw(format!("{CLEAR_ROW}{lines}{}", editor.borrow().row(columns())), WhenFull::Drop(dropped));
        }
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        if self.has_editor() {
            STDOUT.print_raw(CLEAR_ROW.to_owned(), WhenFull::Exceed);
            terminal::restore();
        }
    }
}

/// Escapes a line and wraps it. If the terminal did, a padded message could begin a row with another participant's name.
pub(super) fn rows(line: &str, columns: usize) -> String {
    textwrap::fill(&escape::line(line), textwrap::Options::new(columns).subsequent_indent("  | "))
}

fn columns() -> usize {
    Term::stdout().size().1.into()
}
