//! The line that a person is typing. It stays on one row, so that it can be redrawn below each incoming message.

use std::{collections::VecDeque, mem};

use unicode_segmentation::UnicodeSegmentation;
use unicode_width::UnicodeWidthStr;

use super::{input::Input, wire::MAX_LINE};
use crate::escape;

const PROMPT: &str = "> ";
/// Number of lines that the Up key can recall.
const MAX_HISTORY: usize = 100;
/// Maximum length of one key's escape sequence, in bytes.
const MAX_KEY: usize = 16;

#[derive(Default)]
pub(super) struct Editor {
    text: String,
    /// A byte offset in `text`.
    cursor: usize,
    /// The bytes of an incomplete key.
    key: Vec<u8>,
    /// Entered lines, the newest first.
    history: VecDeque<String>,
    /// How far back the shown line is; 0 for the new line, which is otherwise saved in `draft`.
    recalled: usize,
    draft: String,
}

impl Editor {
    /// Handles a byte from the keyboard.
    pub(super) fn handle(&mut self, byte: u8) -> Option<Input> {
        // Escape alone, or a broken character, must not swallow the next key.
        let continues = match self.key[..] {
            [0x1b] => matches!(byte, b'[' | b'O'),
            [0x1b, ..] => byte.is_ascii_graphic() && self.key.len() < MAX_KEY,
            _ => matches!(byte, 0x80..=0xbf),
        };
        if !continues {
            self.key.clear();
        }
        self.key.push(byte);
        let is_partial = match self.key[..] {
            [0x1b] | [0x1b, _] => true,
            // ECMA-48, 5.4: parameters precede the final byte.
            [0x1b, ..] => byte < b'@',
            _ => str::from_utf8(&self.key).is_err_and(|error| error.error_len().is_none()),
        };
        if is_partial {
            return None;
        }
        let key = String::from_utf8(mem::take(&mut self.key)).ok()?;
        self.press(&key)
    }

    fn press(&mut self, key: &str) -> Option<Input> {
        let (before, after) = self.text.split_at(self.cursor);
        let left = self.cursor - before.graphemes(true).next_back().map_or(0, str::len);
        let right = self.cursor + after.graphemes(true).next().map_or(0, str::len);
        match key {
            "\r" | "\n" => return self.enter(),
            // Ctrl-D, Delete, Backspace.
            "\x04" if self.text.is_empty() => return Some(Input::End),
            "\x04" | "\x1b[3~" => self.delete_to(right),
            "\x7f" | "\x08" => self.delete_to(left),
            // Ctrl-W, Ctrl-U, Ctrl-K.
            "\x17" => self.delete_to(before.trim_end().rfind(' ').map_or(0, |space| space + 1)),
            "\x15" => self.delete_to(0),
            "\x0b" => self.delete_to(self.text.len()),
            // Left, Right, Home, End, Up, Down, each also as its control key.
            "\x02" | "\x1b[D" | "\x1bOD" => self.cursor = left,
            "\x06" | "\x1b[C" | "\x1bOC" => self.cursor = right,
            "\x01" | "\x1b[H" | "\x1bOH" | "\x1b[1~" => self.cursor = 0,
            "\x05" | "\x1b[F" | "\x1bOF" | "\x1b[4~" => self.cursor = self.text.len(),
            "\x10" | "\x1b[A" | "\x1bOA" => self.recall(self.history.len().min(self.recalled + 1)),
            "\x0e" | "\x1b[B" | "\x1bOB" => self.recall(self.recalled.saturating_sub(1)),
            "\t" => return self.press(" "),
            // The text can exceed the limit by one key, so that it is refused instead of cut.
            _ if key.contains(escape::is_control) || self.text.len() > MAX_LINE => {}
            _ => {
                self.text.insert_str(self.cursor, key);
                self.cursor += key.len();
            }
        }
        None
    }

    fn enter(&mut self) -> Option<Input> {
        (self.cursor, self.recalled) = (0, 0);
        let line = Some(mem::take(&mut self.text)).filter(|line| !line.is_empty())?;
        self.history.push_front(line.clone());
        self.history.truncate(MAX_HISTORY);
        Some(Input::Line(line))
    }

    fn delete_to(&mut self, offset: usize) {
        self.text.drain(offset.min(self.cursor)..offset.max(self.cursor));
        self.cursor = offset.min(self.cursor);
    }

    fn recall(&mut self, back: usize) {
        if self.recalled == 0 {
            self.draft = mem::take(&mut self.text);
        }
        self.text = back.checked_sub(1).map_or(&self.draft, |index| &self.history[index]).clone();
        (self.cursor, self.recalled) = (self.text.len(), back);
    }

    /// Returns the output that draws the text around the cursor on an empty row, and places the cursor.
    pub(super) fn row(&self, columns: usize) -> String {
        // Writing to the last column can wrap.
        let room = columns.saturating_sub(PROMPT.len() + 1);
        let (before, after) = self.text.split_at(self.cursor);
        let before = &before[before.len() - fitting_len(before.graphemes(true).rev(), room)..];
        let after = &after[..fitting_len(after.graphemes(true), room.saturating_sub(before.width()))];
        format!("{PROMPT}{before}{after}\r{PROMPT}{before}")
    }
}

/// Returns the number of bytes that fit into `columns`.
fn fitting_len<'a>(graphemes: impl Iterator<Item = &'a str>, columns: usize) -> usize {
    let fitting = graphemes.scan(columns, |room, grapheme| {
        *room = room.checked_sub(grapheme.width())?;
        Some(grapheme.len())
    });
    fitting.sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn typed(keys: impl AsRef<[u8]>) -> Editor {
        let mut editor = Editor::default();
        keys.as_ref().iter().for_each(|byte| drop(editor.handle(*byte)));
        editor
    }

    #[test]
    fn keys_edit_the_line() {
        for (keys, text) in [
            ("ac\x1b[Db\x01>\x05<", ">abc<"),
            ("né👩‍💻e\u{301}\x7f\x7f", "né"),
            ("one two \x17three", "one three"),
            ("abcd\x02\x02\x15\x1b[3~", "d"),
            ("a\x1b[1;5Pb\x1bc\x07\u{202e}", "abc"),
            ("one\ntwo\n\x1b[A\x1b[A\x1b[A", "one"),
            ("one\ndraft\x1b[A\x1b[B\x1b[B", "draft"),
        ] {
            assert_eq!(typed(keys).text, text, "{keys:?}");
        }
        assert_eq!(typed(b"a\xe9b\xff\x80c").text, "abc");
    }

    #[test]
    fn a_long_line_scrolls_within_its_row() {
        assert_eq!(typed("abc日本語").row(8), "> 本語\r> 本語");
        assert_eq!(typed("abc日本語\x01\x06").row(8), "> abc日\r> a");
        assert_eq!(typed("abc").row(0), "> \r> ");
    }

    #[test]
    fn memory_is_bounded() {
        assert_eq!(typed("x".repeat(MAX_LINE + 9)).text.len(), MAX_LINE + 1);
        assert_eq!(typed("x\n".repeat(MAX_HISTORY + 1)).history.len(), MAX_HISTORY);
        assert!(typed(format!("\x1b[{}", "1".repeat(99))).key.len() <= MAX_KEY);
    }
}
