//! The messages of a chat.
//!
//! The topic carries each line as plain UTF-8, so that any gossipsub peer can take part. A node signs for its guests, and
//! begins their lines with `<NICK#TAG> `. `TOPIC/presence` carries `here NICK`, `guests NICK#TAG ...` and `bye`.

use std::{collections::BTreeSet, fmt};

use crate::args;

/// Maximum length of a line that is sent or shown, in bytes. Stops one message from filling many screens.
pub(super) const MAX_LINE: usize = 4096;
/// Maximum number of guests of one node. Stops a node that invents guests from filling the roster.
pub(crate) const MAX_GUESTS: usize = 128;
/// Characters of a peer ID or of a key's fingerprint that follow each nick: almost 47 bits.
pub(super) const TAG_LEN: usize = 8;

/// A person for whom a node signs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Guest {
    pub(super) nick: String,
    /// The start of the SSH key's fingerprint.
    pub(super) tag: String,
}

impl Guest {
    fn parse(text: &str) -> Option<Self> {
        let (nick, tag) = text.split_once('#')?;
        let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || b"+/".contains(&byte);
        let tag = Some(tag).filter(|tag| tag.len() == TAG_LEN && tag.bytes().all(is_base64))?;
        Some(Self { nick: args::nick(nick).ok()?, tag: tag.to_owned() })
    }

    /// Returns the message for a line of this guest.
    pub(super) fn sign(&self, text: &str) -> String {
        format!("<{self}> {text}")
    }

    /// Splits a message that has a guest's prefix.
    pub(super) fn of_line(line: &str) -> Option<(Self, &str)> {
        let (name, text) = line.strip_prefix('<')?.split_once("> ")?;
        Some((Self::parse(name)?, text))
    }
}

impl fmt::Display for Guest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.nick, self.tag)
    }
}

/// A message of `TOPIC/presence`.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum Presence {
    Here(String),
    /// All guests of the author.
    Guests(BTreeSet<Guest>),
    Bye,
}

impl Presence {
    /// Skips words that name no guest, so that a later version can add some.
    pub(super) fn parse(data: &[u8]) -> Option<Self> {
        let text = str::from_utf8(data).ok()?;
        match text.split_once(' ').unwrap_or((text, "")) {
            _ if text == "bye" => Some(Self::Bye),
            ("here", nick) => args::nick(nick).ok().map(Self::Here),
            ("guests", list) => Some(Self::Guests(list.split(' ').take(MAX_GUESTS).filter_map(Guest::parse).collect())),
            _ => None,
        }
    }
}

impl fmt::Display for Presence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Here(nick) => write!(f, "here {nick}"),
            Self::Guests(guests) => {
                f.write_str("guests").and_then(|()| guests.iter().try_for_each(|it| write!(f, " {it}")))
            }
            Self::Bye => f.write_str("bye"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_prefix_names_a_guest() {
        let alice = Guest { nick: "älice".to_owned(), tag: "Kf3x+Q2/".to_owned() };
        assert_eq!(Guest::of_line("<älice#Kf3x+Q2/> <b#12345678> hi"), Some((alice, "<b#12345678> hi")));
        for line in [" <a#12345678> hi", "<a#1234567> hi", "<a#1234567@> hi", "<#12345678> hi", "<a b#12345678> hi"] {
            assert_eq!(Guest::of_line(line), None, "{line}");
        }
    }

    #[test]
    fn a_list_of_guests_is_bounded() {
        let list = String::from_iter((0..=MAX_GUESTS).map(|number| format!(" a#{number:08}")));
        let Some(Presence::Guests(guests)) = Presence::parse(format!("guests{list}").as_bytes()) else { panic!() };
        assert_eq!(guests.len(), MAX_GUESTS);
        assert_eq!(Presence::parse(b"guests"), Some(Presence::Guests(BTreeSet::new())));
    }
}
