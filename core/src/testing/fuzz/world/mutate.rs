//! Makes new messages from samples, words of a dictionary, and the messages of a run.

use alloc::{collections::VecDeque, rc::Rc, string::String, vec::Vec};

use super::edit::{self, Edit, word_at};
use crate::{testing::fuzz::input::Input, varint};

/// Number of recent messages that are remembered in each direction.
const MAX_RECENT: usize = 16;
/// Messages neither grow nor are remembered beyond this length. It is above the default limit of a machine.
const MAX_LEN: usize = 80 * 1024;

/// Words that break parsers of text and of varints.
const WORDS: [&[u8]; 14] = [
    b"0",
    b"-1",
    b"256",
    b"65536",
    b"4294967295",
    b"9223372036854775807",
    b"18446744073709551615",
    b" ",
    b"\n",
    b"../",
    "\u{e9}".as_bytes(),
    "\u{1f600}".as_bytes(),
    b"\xff\xff\xff\xff\x0f",
    b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
];

type Repair = Rc<dyn Fn(&mut Vec<u8>)>;

/// What the user knows about the messages.
#[derive(Clone, Default)]
pub(crate) struct Format {
    pub(crate) samples: Vec<Vec<u8>>,
    pub(crate) dictionary: Vec<Vec<u8>>,
    pub(crate) repair: Option<Repair>,
    /// For a typed handler. The bytes of a step are then choices, and the samples are JSON.
    pub(crate) values: Option<Rc<dyn Values>>,
}

/// The values of a serde type.
pub(crate) trait Values {
    /// Learns the type, and forgets which parts of it were tested.
    fn begin_search(&self, known: &Format);

    /// Forgets the responses.
    fn begin_run(&self);

    /// Returns the message that `choices` and `edits` describe, unless the type refuses them.
    fn make(&self, choices: &[u8], edits: &[Edit], known: &Format) -> Option<Vec<u8>>;

    /// Makes the next request count as tested, and its response available to edits.
    fn record_next(&self);

    /// Returns the debug form of the message that was made last.
    fn show(&self, message: &[u8]) -> Option<String>;

    /// Names the variants and fields that no request of the search has had.
    fn untested(&self) -> Vec<String>;

    /// Whether some part of the type could not be learned.
    fn has_gaps(&self) -> bool;
}

/// The last messages in one direction, the newest first.
#[derive(Default)]
pub(crate) struct Recent(VecDeque<Vec<u8>>);

impl Recent {
    pub(super) fn push(&mut self, message: &[u8]) {
        if message.len() <= MAX_LEN && self.0.front().is_none_or(|newest| newest != message) {
            self.0.truncate(MAX_RECENT - 1);
            self.0.push_front(message.to_vec());
        }
    }

    pub(crate) fn get(&self, index: usize) -> Option<&[u8]> {
        self.0.get(index % self.0.len().max(1)).map(Vec::as_slice)
    }
}

pub(crate) struct Mutator<'a> {
    pub(crate) format: &'a Format,
    /// Messages of the machine.
    pub(crate) sent: Recent,
    /// Messages that the machine has accepted, or that its partner has sent.
    pub(crate) received: Recent,
}

impl Mutator<'_> {
    /// Returns a sample or a message of the run, if there is any.
    pub(crate) fn known(&self, input: &mut Input<'_>) -> Option<&[u8]> {
        let (source, index) = (input.below(4), input.below(256));
        let sample = self.format.samples.get(index % self.format.samples.len().max(1)).map(Vec::as_slice);
        let sources = [sample, self.received.get(index), self.sent.get(index)];
        sources.into_iter().cycle().skip(source % 3).take(3).flatten().next()
    }

    pub(crate) fn word(&self, input: &mut Input<'_>) -> &[u8] {
        match &self.format.dictionary[..] {
            words if !words.is_empty() && input.below(8) != 7 => &words[position(input, words.len())],
            _ => WORDS[input.below(WORDS.len())],
        }
    }

    /// Returns the message that a step describes.
    pub(super) fn make(&self, bytes: &[u8], edits: &[Edit]) -> Vec<u8> {
        if let Some(values) = &self.format.values {
            // The handler refuses an empty message, so the tally counts the choices that gave no value.
            return values.make(bytes, edits, self.format).unwrap_or_default();
        }
        let mut message = bytes.to_vec();
        for edit in edits {
            let input = &mut Input::new(&edit.choices);
            if edit.kind == edit::EditKind::Count {
                edit::count(&mut message, input);
            } else if let Some(response) = self.sent.get(input.below(MAX_RECENT)) {
                edit::quote(response, &mut message, input);
            }
        }
        adjust_lengths(bytes, &mut message);
        message
    }

    pub(super) fn repair(&self, message: &mut Vec<u8>) {
        self.format.repair.iter().for_each(|repair| repair(message));
    }

    /// Changes a message in one to four places. Its length fields follow a new length in half of the cases.
    pub(crate) fn mutate(&self, message: &mut Vec<u8>, input: &mut Input<'_>) {
        for _ in 0..[1, 1, 1, 1, 2, 2, 3, 4][input.below(8)] {
            let before = input.bool().then(|| message.clone());
            self.change(message, input);
            message.truncate(MAX_LEN);
            before.into_iter().for_each(|before| adjust_lengths(&before, message));
        }
    }

    fn change(&self, message: &mut Vec<u8>, input: &mut Input<'_>) {
        let (kind, len) = (input.below(20), message.len());
        let at = position(input, len + usize::from(kind >= 10));
        let end = |input: &mut Input<'_>| len.min(at + 1 + input.below(8));
        match kind {
            0..10 if len == 0 => message.push(input.byte()),
            0 => message[at] ^= 1 << input.below(8),
            1 => message[at] = input.byte(),
            2 => message[at] = input.byte() % 12,
            3 => message[at] = message[at].wrapping_add([1, 255, 2, 254][input.below(4)]),
            4..=6 => overwrite(message, at, &number(input, len - at)),
            7 => message[at..].fill([0, 255][input.below(2)]),
            8 => message.truncate(at),
            9 => _ = message.drain(at..end(input)),
            10 => {
                let count = 1 + input.below(8);
                message.splice(at..at, input.bytes(count).iter().copied());
            }
            11 => {
                let part = if at < len { message[at..end(input)].to_vec() } else { [input.byte()].into() };
                let count = if input.below(16) == 15 { input.size() } else { input.below(256) };
                message.splice(at..at, part.iter().copied().cycle().take(count));
            }
            12 => _ = message.splice(at..at, self.word(input).iter().copied()),
            13 => overwrite(message, at, self.word(input)),
            14 | 15 => {
                // A whole word or number of a text.
                message.splice(word_at(message, at, &[]), self.word(input).iter().copied());
            }
            16 | 17 => {
                let other = self.known(input).unwrap_or_default();
                let from = if kind == 16 { at.min(other.len()) } else { position(input, other.len()) };
                message.splice(at.., other[from..].iter().copied());
            }
            // The id or the challenge that a reply has to quote: at the same place, or at the end of both.
            _ => {
                let other = self.sent.get(0).unwrap_or_default();
                let count = [1, 2, 4, 8, 16, 32, len.saturating_sub(1), len - at][input.below(8)].min(other.len());
                if kind == 18 {
                    overwrite(message, at, &other[at.min(other.len())..other.len().min(at + count)]);
                } else {
                    overwrite(message, len.saturating_sub(count), &other[other.len() - count..]);
                }
            }
        }
    }
}

/// A number below `end`, or 0.
pub(crate) fn position(input: &mut Input<'_>, end: usize) -> usize {
    match end {
        ..=256 => input.below(end),
        // Headers have the most structure.
        _ if input.bool() => input.below(64),
        _ => usize::from(input.u16()) % end,
    }
}

fn overwrite(message: &mut Vec<u8>, at: usize, bytes: &[u8]) {
    message.splice(at..message.len().min(at + bytes.len()), bytes.iter().copied());
}

/// An integer at a boundary, in any width and byte order, for a place that has `room` bytes up to the end.
fn number(input: &mut Input<'_>, room: usize) -> Vec<u8> {
    let width = [1, 2, 4, 8][input.below(4)].min(1 << room.ilog2());
    let (max, rest) = (u64::MAX >> (64 - 8 * width), (room - width) as u64);
    let value = [0, 1, max, max, max - 1, max / 2, max / 2 + 1, rest, rest + 1][input.below(9)];
    encode(value, width, input.bool())
}

fn encode(value: u64, width: usize, is_big_endian: bool) -> Vec<u8> {
    if is_big_endian { value.to_be_bytes()[8 - width..].to_vec() } else { value.to_le_bytes()[..width].to_vec() }
}

/// Updates the first field that held the length of `before`, or of its rest up to a checksum.
fn adjust_lengths(before: &[u8], after: &mut Vec<u8>) {
    let (old, new) = (before.len(), after.len());
    let unchanged = before.iter().zip(&*after).take(32).take_while(|(a, b)| a == b).count();
    for at in (0..unchanged).filter(|_| old != new) {
        for (width, is_big_endian) in [8, 4, 2, 1].into_iter().flat_map(|width| [(width, true), (width, false)]) {
            let Some(field) = before[..unchanged].get(at..at + width) else { continue };
            for uncounted in [0, 1, 2, 4, 8].map(|checksum| at + width + checksum).into_iter().chain([0]) {
                if old > uncounted
                    && new >= uncounted
                    && field == encode((old - uncounted) as u64, width, is_big_endian)
                {
                    let (value, mut field) = ((new - uncounted) as u64, Vec::new());
                    // One byte that is too small for the new length may be a varint.
                    if width == 1 && value > 255 {
                        varint::encode_to(value, &mut field);
                    } else {
                        field = encode(value, width, is_big_endian);
                    }
                    after.splice(at..at + width, field);
                    return;
                }
            }
        }
    }
}
