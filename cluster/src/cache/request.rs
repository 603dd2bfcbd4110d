//! The state of a request at its coordinator.

use core::{num::NonZeroU64, time::Duration};

use bytes::Bytes;
use septa_core::{Instant, PeerId, trace::Span};

use super::{
    config::{Bucket, WriteLevel},
    link::LEASE,
    message::{Entry, Found, Message, Tagged, Write, Written, bucket_of},
};
use crate::{
    clock::Stamp,
    placement::{MemberSet, Segment},
    view::View,
};

/// Longer lifetimes are cut to ten years, so that sums of them do not saturate.
const MAX_TTL: Duration = Duration::from_secs(10 * 365 * 86_400);

#[derive(Debug)]
pub(super) struct Request {
    pub(super) key: Bytes,
    pub(super) tag: u64,
    pub(super) segment: Segment,
    /// When the current read or write began.
    pub(super) began: Instant,
    pub(super) deadline: Instant,
    pub(super) span: Span,
    pub(super) round: Round,
    pub(super) stage: Stage,
}

/// One message to each of several members.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Round {
    pub(super) number: u32,
    pub(super) asked: MemberSet,
    pub(super) answered: MemberSet,
    /// The holders that a write names as skipped.
    pub(super) skipped: MemberSet,
}

impl Round {
    pub(super) fn restart(&mut self, skipped: MemberSet) {
        *self =
            Self { number: self.number.wrapping_add(1), asked: MemberSet::NONE, answered: MemberSet::NONE, skipped };
    }
}

#[derive(Debug)]
pub(super) enum Stage {
    Reading(Reading),
    /// The read has missed, and another caller is loading the key.
    Waiting(Reading),
    /// The caller is loading the key.
    Loading(Option<Miss>),
    Writing(Writing),
}

/// A stamped miss, and the holder that has stamped it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Miss {
    pub(super) stamp: Stamp,
    pub(super) holder: PeerId,
    pub(super) incarnation: u64,
}

/// The best response to a read so far.
#[derive(Default, Debug)]
pub(super) struct Reading {
    /// Until when the caller waits for another one's load; `None` for a plain get.
    pub(super) load_deadline: Option<Instant>,
    pub(super) is_counted: bool,
    pub(super) is_final: bool,
    pub(super) is_fresh: bool,
    pub(super) version: Stamp,
    pub(super) value: Option<Bytes>,
    pub(super) miss: Option<Miss>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    /// A put or a removal.
    Write,
    Fill(Miss),
    Clear,
}

#[derive(Debug)]
pub(super) struct Writing {
    pub(super) kind: Kind,
    pub(super) level: WriteLevel,
    pub(super) version: Stamp,
    value: Option<Bytes>,
    expires: Instant,
    /// The greatest clock among the holders that have found `version` too low.
    pub(super) overruled: Option<Stamp>,
    /// Whether `version` was raised, or was accepted by the holder that stamped the miss.
    pub(super) is_checked: bool,
    /// The end of the leases of skipped holders.
    pub(super) not_before: Option<Instant>,
    /// The memory limit of a holder for which the entry is too large.
    pub(super) exceeded: Option<NonZeroU64>,
}

impl Writing {
    pub(super) fn new(now: Instant, bucket: &Bucket, kind: Kind, version: Stamp, value: Option<(u64, &[u8])>) -> Self {
        let stale_for = bucket.stale_if_error.min(MAX_TTL);
        let value = value.map(|(tag, value)| Tagged { tag, stale_for, value }.encode());
        let expires = now.saturating_add(bucket.ttl.min(MAX_TTL)).saturating_add(stale_for);
        Self {
            kind,
            level: bucket.writes,
            version,
            value,
            expires,
            overruled: None,
            is_checked: false,
            not_before: None,
            exceeded: None,
        }
    }
}

impl Request {
    /// Returns the message of the current round.
    pub(super) fn message(&self, now: Instant) -> Option<Message<'_>> {
        let key = &self.key;
        Some(match &self.stage {
            Stage::Reading(reading) => Message::Read { key, tag: self.tag, is_load: reading.load_deadline.is_some() },
            Stage::Writing(Writing { kind: Kind::Clear, version, .. }) => {
                Message::Clear { bucket: bucket_of(key), stamp: *version }
            }
            Stage::Writing(Writing { kind, version, value, expires, .. }) => {
                let expires_in = expires.saturating_duration_since(now);
                let entry = Entry { key, version: *version, expires_in, value: value.as_deref() };
                Message::Write(Write { entry, is_fill: matches!(kind, Kind::Fill(_)), skipped: self.round.skipped })
            }
            Stage::Waiting(_) | Stage::Loading(_) => return None,
        })
    }

    pub(super) fn handle_found(&mut self, view: &View, member: usize, found: Found<'_>) {
        let Stage::Reading(best) = &mut self.stage else { return };
        self.round.answered.insert(member);
        best.is_final |= found.is_final;
        if found.version >= best.version {
            best.version = found.version;
            best.is_fresh = found.is_fresh;
            best.value = found.value.map(Bytes::copy_from_slice);
        }

        if let (Some(stamp), Some(holder)) = (found.miss, view.members().get(member))
            && best.miss.is_none_or(|miss| miss.stamp < stamp)
        {
            best.miss = Some(Miss { stamp, holder: holder.peer, incarnation: holder.incarnation });
        }
    }

    pub(super) fn handle_written(&mut self, now: Instant, member: usize, written: Written) {
        let Stage::Writing(writing) = &mut self.stage else { return };
        self.round.answered.insert(member);
        writing.overruled = writing.overruled.max(written.overruled);
        writing.exceeded = writing.exceeded.or(written.exceeded);
        if !written.wait.is_zero() {
            writing.not_before = writing.not_before.max(Some(now.saturating_add(written.wait.min(LEASE))));
        }
    }
}
