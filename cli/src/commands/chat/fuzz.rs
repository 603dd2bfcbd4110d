//! The fuzz targets for the messages of a chat, and for its file of keys.

use super::{
    authorized_keys::AuthorizedKeys,
    wire::{Guest, MAX_GUESTS, Presence},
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
