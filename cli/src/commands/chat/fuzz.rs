//! The fuzz targets for the messages of a chat, for what its guests type, and for its file of keys.

use super::{
    authorized_keys::AuthorizedKeys,
    editor::Editor,
    input::{Input, Splitter},
    wire::{Guest, MAX_GUESTS, MAX_LINE, Presence},
};
use crate::{escape, fuzz::assert_short};

/// Input: a line or an announcement. What is parsed survives a round trip, and a name cannot imitate the rest of a line.
pub(crate) fn chat_message(data: &[u8]) {
    let is_plain = |guest: &Guest| !guest.to_string().contains(|it| escape::is_control(it) || " <>@".contains(it));
    let line = String::from_utf8_lossy(data);
    if let Some((guest, text)) = Guest::of_line(&line) {
        assert!(is_plain(&guest) && guest.sign(text) == line);
    }
    let Some(presence) = Presence::parse(data) else { return };
    if let Presence::Guests(guests) = &presence {
        assert!(guests.len() <= MAX_GUESTS && guests.iter().all(is_plain));
    }
    assert_eq!(Presence::parse(presence.to_string().as_bytes()), Some(presence));
}

/// A line admits at most one key, and none if it has an option that would limit it.
pub(crate) fn authorized_keys(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let file = AuthorizedKeys::parse(&text);
    assert!(file.keys.len() <= text.lines().count());
    file.mistake.iter().chain(&file.skipped).for_each(assert_short);
    let limited = String::from_iter(text.lines().map(|line| format!("restrict,from=\"192.0.2.1\" {line}\n")));
    assert!(AuthorizedKeys::parse(&limited).keys.is_empty());
}

/// Input: the width of the terminal, whether a line that is nearly too long comes first, and keys.
pub(crate) fn chat_keys(data: &[u8]) {
    let [columns, mode, keys @ ..] = data else { return };
    let mut typed = if *mode == b'L' { vec![b'x'; MAX_LINE - 4] } else { Vec::new() };
    typed.extend_from_slice(keys);

    edit(&typed, usize::from(*columns));
    split(&typed);
}

/// No control character reaches a line or the terminal, and a line exceeds the limit by at most one character.
fn edit(typed: &[u8], columns: usize) {
    let mut editor = Editor::default();
    for byte in typed {
        if let Some(Input::Line(line)) = editor.handle(*byte) {
            assert!(line.len() <= MAX_LINE + char::MAX.len_utf8());
            assert!(!line.is_empty() && !line.contains(escape::is_control), "{line:?}");
        }
    }

    let row = editor.row(columns);
    let (text, up_to_cursor) = row.split_once('\r').expect("the cursor is placed");
    assert!(text.starts_with(up_to_cursor) && !text.contains(escape::is_control), "{row:?}");
}

/// Each line arrives as it was typed. One that is too long stays too long, so that it is refused instead of cut.
fn split(typed: &[u8]) {
    let mut splitter = Splitter::default();
    for line in typed.split(|byte| *byte == b'\n') {
        for byte in line {
            let early = splitter.handle(*byte);
            assert!(early.is_none());
        }
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        match splitter.handle(b'\n') {
            Some(Input::Line(text)) if line.len() > MAX_LINE => assert!(text.len() > MAX_LINE),
            Some(Input::Line(text)) => assert_eq!(text, String::from_utf8_lossy(line)),
            _ => assert!(line.is_empty()),
        }
    }
}
