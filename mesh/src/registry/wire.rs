//! The messages between followers, as `docs/reference/wire.md` describes them.

use alloc::vec::Vec;
use core::ops::Range;

use bytes::BufMut;
use septa_core::{PeerId, machine::Violation};

use super::{Head, MAX_INDEX_LEN, MAX_PUBLISHERS, head::Mark};
use crate::{hash::ContentId, take::Take};

/// The length of each part of an index but the last. Stops a peer from showing progress a byte at a time.
pub(super) const PART_LEN: usize = 16 * 1024;
/// The longest message is a comparison: a tag, a round, and a mark for each key and for an owner without a name.
pub(super) const MAX_MESSAGE_LEN: usize = 5 + (MAX_PUBLISHERS + 1) * size_of::<Mark>();

const COMPARE: u8 = 1;
const COMPARED: u8 = 2;
const HEAD: u8 = 3;
const WANT: u8 = 4;
const PART: u8 = 5;
const WATCH: u8 = 6;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Message<'a> {
    /// Asks for all heads but those with these marks.
    Compare {
        round: u32,
        marks: &'a [Mark],
    },
    /// Follows those heads.
    Compared {
        round: u32,
    },
    /// The sender has this head and its index.
    Head(Head),
    /// Asks for the current head of a key, and for the one that gossip has announced as soon as its index has come.
    Watch(PeerId),
    Want(Want),
    /// The next bytes for the oldest open want. Empty if the sender no longer has them.
    Part {
        request: u32,
        bytes: &'a [u8],
    },
}

/// Asks for bytes of an index.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Want {
    pub(super) request: u32,
    pub(super) range: Range<usize>,
    pub(super) id: ContentId,
    pub(super) key: PeerId,
}

impl<'a> Message<'a> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let numbered = |tag: u8, number: &u32, rest: &[u8]| [&[tag][..], &number.to_be_bytes(), rest].concat();
        match self {
            Self::Compare { round, marks } => numbered(COMPARE, round, marks.as_flattened()),
            Self::Compared { round } => numbered(COMPARED, round, &[]),
            Self::Head(head) => [&[HEAD][..], &head.encode()].concat(),
            Self::Watch(key) => [&[WATCH], key.as_bytes()].concat(),
            Self::Want(Want { request, range, id, key }) => {
                let mut out = numbered(WANT, request, &[]);
                out.put_u32(range.start as u32);
                out.put_u32(range.end as u32);
                out.put_slice(id.as_bytes());
                out.put_slice(key.as_bytes());
                out
            }
            Self::Part { request, bytes } => numbered(PART, request, bytes),
        }
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Self, Violation> {
        bytes.split_first().and_then(|(tag, rest)| Self::read(*tag, rest)).ok_or(Violation)
    }

    fn read(tag: u8, mut rest: &'a [u8]) -> Option<Self> {
        if tag == HEAD {
            return Head::decode(rest).map(Self::Head);
        } else if tag == WATCH {
            return PeerId::from_bytes(rest).ok().map(Self::Watch);
        }

        let number = rest.take_u32()?;
        match (tag, rest.as_chunks()) {
            (COMPARE, (marks, [])) => Some(Self::Compare { round: number, marks }),
            (COMPARED, ([], [])) => Some(Self::Compared { round: number }),
            (WANT, _) => {
                let range = rest.take_u32()? as usize..rest.take_u32()? as usize;
                let (id, key) = rest.split_first_chunk().filter(|_| !range.is_empty() && range.end <= MAX_INDEX_LEN)?;
                let id = ContentId::from_bytes(*id);
                let key = PeerId::from_bytes(key).ok()?;
                Some(Self::Want(Want { request: number, range, id, key }))
            }
            (PART, _) if rest.len() <= PART_LEN => Some(Self::Part { request: number, bytes: rest }),
            _ => None,
        }
    }
}
