//! The cache's messages. Each has a serial number after its kind, which the response repeats.

use core::{num::NonZeroU64, time::Duration};

use bytes::Bytes;
use septa_core::{machine::Violation, trace::TraceContext};

use super::config::{MAX_BUCKET_LEN, MAX_KEY_LEN, MAX_VALUE_LEN};
use crate::{
    clock::Stamp,
    placement::MemberSet,
    wire::{CACHE, Reader, Writer},
};

const READ: u8 = 0;
const FOUND: u8 = 1;
const WRITE: u8 = 2;
const CLEAR: u8 = 3;
const WRITTEN: u8 = 4;
const COPIES: u8 = 5;
const COPIED: u8 = 6;
const ASK_LEASE: u8 = 7;
const LEASE: u8 = 8;
/// Other messages, each after its length. It has no serial number.
pub(super) const BATCH: u8 = 9;

/// Marks a trace context after the fields of a read, a write or a clear.
const TRACE: u8 = 1;
/// Marks the skipped positions above 63 after the fields of a write.
const WIDE: u8 = 2;

const MAX_FULL_KEY_LEN: usize = 1 + MAX_BUCKET_LEN + MAX_KEY_LEN;
const MAX_TAGGED_LEN: usize = 16 + MAX_VALUE_LEN;

/// Returns a key as it is sent and stored: after its bucket's name, and that name's length.
pub(super) fn full_key(bucket: &str, key: &[u8]) -> Bytes {
    [&[bucket.len() as u8], bucket.as_bytes(), key].concat().into()
}

pub(super) fn bucket_of(full_key: &[u8]) -> &str {
    Reader::new(full_key).str(MAX_BUCKET_LEN).unwrap_or_default()
}

/// A value as it is written and stored.
pub(super) struct Tagged<'a> {
    pub(super) tag: u64,
    /// The last part of the entry's life, in which the value only stands in for a failed load.
    pub(super) stale_for: Duration,
    pub(super) value: &'a [u8],
}

impl<'a> Tagged<'a> {
    pub(super) fn encode(&self) -> Bytes {
        [&self.tag.to_be_bytes(), &nanos(self.stale_for).to_be_bytes(), self.value].concat().into()
    }

    pub(super) fn decode(bytes: &'a [u8]) -> Option<Self> {
        let (tag, rest) = bytes.split_first_chunk()?;
        let (stale_for, value) = rest.split_first_chunk()?;
        let stale_for = Duration::from_nanos(u64::from_be_bytes(*stale_for));
        Some(Self { tag: u64::from_be_bytes(*tag), stale_for, value })
    }
}

/// One version of a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Entry<'a> {
    pub(super) key: &'a [u8],
    pub(super) version: Stamp,
    pub(super) expires_in: Duration,
    /// An encoded [`Tagged`]; `None` for a removal.
    pub(super) value: Option<&'a [u8]>,
}

impl<'a> Entry<'a> {
    pub(super) fn encode(&self, to: &mut Writer) {
        to.bytes(self.key).array(&self.version.to_bytes()).u64(nanos(self.expires_in));
        to.bytes(self.value.unwrap_or_default());
    }

    pub(super) fn decode(from: &mut Reader<'a>) -> Result<Self, Violation> {
        Ok(Self {
            key: from.bytes(MAX_FULL_KEY_LEN)?,
            version: Stamp::from_bytes(from.array()?),
            expires_in: Duration::from_nanos(from.u64()?),
            value: Some(from.bytes(MAX_TAGGED_LEN)?).filter(|value| !value.is_empty()),
        })
    }
}

/// A put, a removal or a fill.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Write<'a> {
    pub(super) entry: Entry<'a>,
    pub(super) is_fill: bool,
    /// The holders that the coordinator does not wait for, by their positions in its view.
    pub(super) skipped: MemberSet,
}

/// The response to a read.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) struct Found<'a> {
    /// Whether no other holder needs to be asked.
    pub(super) is_final: bool,
    /// Whether there is a value, and its time to live has not ended.
    pub(super) is_fresh: bool,
    /// Zero if the holder has no entry.
    pub(super) version: Stamp,
    /// The stamp for the fill, if a load has missed.
    pub(super) miss: Option<Stamp>,
    pub(super) value: Option<&'a [u8]>,
}

/// The response to a write or a clear.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Written {
    /// The holder's clock, if the write's stamp was too low.
    pub(super) overruled: Option<Stamp>,
    /// Time until the leases of the holders that lack the write have ended.
    pub(super) wait: Duration,
    /// The holder's memory limit, if the entry is too large for it.
    pub(super) exceeded: Option<NonZeroU64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Message<'a> {
    Read {
        key: &'a [u8],
        tag: u64,
        is_load: bool,
    },
    Found(Found<'a>),
    Write(Write<'a>),
    Clear {
        bucket: &'a str,
        stamp: Stamp,
    },
    Written(Written),
    /// Encoded entries, one after the other.
    Copies(&'a [u8]),
    Copied,
    /// Also announces the digest of the view under which the following messages are sent.
    AskLease {
        view: u64,
    },
    Lease,
}

impl<'a> Message<'a> {
    pub(super) fn encode<'w>(&self, serial: u64, to: &'w mut Writer) -> &'w [u8] {
        to.begin(CACHE, self.kind()).u64(serial);
        match *self {
            Self::Read { key, tag, is_load } => _ = to.bytes(key).u64(tag).u8(is_load.into()),
            Self::Found(found) => {
                to.u8(found.is_final.into()).u8(found.is_fresh.into()).array(&found.version.to_bytes());
                write_stamp(to, found.miss).u8(found.value.is_some().into()).bytes(found.value.unwrap_or_default());
            }
            Self::Write(write) => {
                let MemberSet([low, high @ ..]) = write.skipped;
                write.entry.encode(to.u8(write.is_fill.into()).u64(low));
                if high.iter().any(|word| *word != 0) {
                    high.into_iter().fold(to.u8(WIDE), Writer::u64);
                }
            }
            Self::Clear { bucket, stamp } => _ = to.str(bucket).array(&stamp.to_bytes()),
            Self::Written(written) => {
                write_stamp(to, written.overruled).u64(nanos(written.wait));
                to.u64(written.exceeded.map_or(0, NonZeroU64::get));
            }
            Self::Copies(entries) => _ = to.bytes(entries),
            Self::AskLease { view } => _ = to.u64(view),
            Self::Copied | Self::Lease => {}
        }
        to.as_bytes()
    }

    /// Works like [`encode`](Self::encode), for a request that can be part of a trace.
    pub(super) fn encode_in<'w>(&self, context: Option<TraceContext>, serial: u64, to: &'w mut Writer) -> &'w [u8] {
        self.encode(serial, to);
        if let Some(context) = context {
            to.u8(TRACE).array(&context.to_bytes());
        }
        to.as_bytes()
    }

    /// Returns the serial number, the message and its trace context, or `None` for a kind of a later version.
    pub(super) fn decode(bytes: &'a [u8]) -> Result<Option<(u64, Self, Option<TraceContext>)>, Violation> {
        let from = &mut Reader::new(bytes);
        let [_, kind] = from.array()?;
        let serial = from.u64();
        let message = match kind {
            READ => Self::Read { key: from.bytes(MAX_FULL_KEY_LEN)?, tag: from.u64()?, is_load: flag(from)? },
            FOUND => Self::Found(Found {
                is_final: flag(from)?,
                is_fresh: flag(from)?,
                version: Stamp::from_bytes(from.array()?),
                miss: read_stamp(from)?,
                value: flag(from)?.then_some(from.bytes(MAX_VALUE_LEN)?),
            }),
            WRITE => {
                let is_fill = flag(from)?;
                let mut skipped = MemberSet::NONE;
                let MemberSet([low, high @ ..]) = &mut skipped;
                *low = from.u64()?;

                let entry = Entry::decode(from)?;
                if from.take_marker(WIDE) {
                    for word in high {
                        *word = from.u64()?;
                    }
                }
                Self::Write(Write { entry, is_fill, skipped })
            }
            CLEAR => Self::Clear { bucket: from.str(MAX_BUCKET_LEN)?, stamp: Stamp::from_bytes(from.array()?) },
            WRITTEN => Self::Written(Written {
                overruled: read_stamp(from)?,
                wait: Duration::from_nanos(from.u64()?),
                exceeded: NonZeroU64::new(from.u64()?),
            }),
            COPIES => Self::Copies(from.bytes(bytes.len())?),
            COPIED => Self::Copied,
            ASK_LEASE => Self::AskLease { view: from.u64()? },
            LEASE => Self::Lease,
            _ => return Ok(None),
        };
        let context = from.take_marker(TRACE).then(|| from.array::<{ TraceContext::LEN }>().ok()).flatten();
        Ok(Some((serial?, message, context.and_then(|bytes| TraceContext::from_bytes(&bytes)))))
    }

    /// Names a request in a span.
    pub(super) fn operation(&self) -> &'static str {
        if matches!(self, Self::Read { .. }) { "read" } else { "write" }
    }

    fn kind(&self) -> u8 {
        match self {
            Self::Read { .. } => READ,
            Self::Found(_) => FOUND,
            Self::Write(_) => WRITE,
            Self::Clear { .. } => CLEAR,
            Self::Written(_) => WRITTEN,
            Self::Copies(_) => COPIES,
            Self::Copied => COPIED,
            Self::AskLease { .. } => ASK_LEASE,
            Self::Lease => LEASE,
        }
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

fn flag(from: &mut Reader<'_>) -> Result<bool, Violation> {
    Ok(from.u8()? != 0)
}

fn write_stamp(to: &mut Writer, stamp: Option<Stamp>) -> &mut Writer {
    match stamp {
        Some(stamp) => to.u8(1).array(&stamp.to_bytes()),
        None => to.u8(0),
    }
}

fn read_stamp(from: &mut Reader<'_>) -> Result<Option<Stamp>, Violation> {
    if flag(from)? { Ok(Some(Stamp::from_bytes(from.array()?))) } else { Ok(None) }
}
