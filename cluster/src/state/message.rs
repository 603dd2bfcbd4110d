//! The wire form of the state's messages.

use septa_core::machine::Violation;

use super::{
    config::{MAX_KEY_LEN, MAX_VALUE_LEN},
    map::{Id, Sums, Write},
};
use crate::{
    clock::{Reading, Stamp},
    wire::{Reader, STATE, Writer},
};

const SUMMARY: u8 = 0;
const ASK: u8 = 1;
const SET: u8 = 2;
const DELETE: u8 = 3;
const CLEAR: u8 = 4;
const END: u8 = 5;
const CONFIRM: u8 = 6;

const LEAVES: usize = 1 << u8::BITS;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Message<'a> {
    /// Opens a comparison. A sender that is leaving gets an `Ask` in any case.
    Summary { clock: Reading, digest: u128, is_leaving: bool },
    /// Asks for the entries of all leaves whose sums differ from these.
    Ask(Sums),
    /// A new write, or a part of the response to `Ask`.
    Entry(Stamp, Write<'a>),
    /// Ends the response to `Ask`. A sender that is leaving gets a `Confirm`.
    End { is_leaving: bool },
    /// Everything up to `End` has arrived.
    Confirm,
}

impl<'a> Message<'a> {
    /// Returns `None` for an unknown kind.
    pub(super) fn decode(message: &'a [u8]) -> Result<Option<Self>, Violation> {
        let mut reader = Reader::new(message);
        let [_part, kind] = reader.array()?;
        Ok(Some(match kind {
            SUMMARY => Self::Summary {
                clock: Reading { wall: reader.u64()?, hybrid: reader.u64()? },
                digest: u128::from_be_bytes(reader.array()?),
                is_leaving: reader.u8()? != 0,
            },
            ASK => {
                let sums = (0..reader.count(LEAVES)?).map(|_| Ok((reader.u8()?, u128::from_be_bytes(reader.array()?))));
                Self::Ask(sums.collect::<Result<_, Violation>>()?)
            }
            SET => Self::Entry(
                Stamp::from_bytes(reader.array()?),
                Write::Set { key: reader.str(MAX_KEY_LEN)?, value: reader.bytes(MAX_VALUE_LEN)? },
            ),
            DELETE => Self::Entry(Stamp::from_bytes(reader.array()?), Write::Delete(Id(reader.array()?))),
            CLEAR => Self::Entry(Stamp::from_bytes(reader.array()?), Write::Clear { bucket: reader.str(MAX_KEY_LEN)? }),
            END => Self::End { is_leaving: reader.u8()? != 0 },
            CONFIRM => Self::Confirm,
            _ => return Ok(None),
        }))
    }

    pub(super) fn encode<'w>(&self, writer: &'w mut Writer) -> &'w [u8] {
        match self {
            Self::Summary { clock, digest, is_leaving } => {
                writer.begin(STATE, SUMMARY).u64(clock.wall).u64(clock.hybrid);
                writer.array(&digest.to_be_bytes()).u8(u8::from(*is_leaving))
            }
            Self::Ask(sums) => {
                writer.begin(STATE, ASK).count(sums.len());
                sums.iter().fold(writer, |writer, (&leaf, sum)| writer.u8(leaf).array(&sum.to_be_bytes()))
            }
            Self::Entry(stamp, write) => match write {
                Write::Set { key, value } => writer.begin(STATE, SET).array(&stamp.to_bytes()).str(key).bytes(value),
                Write::Delete(id) => writer.begin(STATE, DELETE).array(&stamp.to_bytes()).array(&id.0),
                Write::Clear { bucket } => writer.begin(STATE, CLEAR).array(&stamp.to_bytes()).str(bucket),
            },
            Self::End { is_leaving } => writer.begin(STATE, END).u8(u8::from(*is_leaving)),
            Self::Confirm => writer.begin(STATE, CONFIRM),
        }
        .as_bytes()
    }
}
