//! Asks the long-lived streams of channels and requests to end when their connection runs out of streams.
//!
//! Only the end that has opened such a stream can end it without a loss. So each end asks its own streams, and begins
//! before the limit is reached, which leaves room for the streams of the peer.

use super::Streams;
use crate::{
    connection::event::Events,
    yamux::{Purpose, StreamId},
};

/// One stream in this many is kept free.
const RESERVE_DIVISOR: usize = 16;

/// Whether a stream gives up its place when it is idle.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum GivingWay {
    Never,
    IfAsked,
    Asked,
}

impl Streams {
    /// Notes whether a call waits on a stream. Returns whether the stream should end once it is idle.
    pub(in crate::connection) fn set_idle(&mut self, id: StreamId, is_idle: bool) -> bool {
        let Some((_, entry)) = self.held(id) else { return false };
        entry.is_idle = is_idle;
        let giving_way = entry.giving_way;
        if giving_way == GivingWay::Never && entry.purpose == Purpose::Unsolicited {
            entry.giving_way = GivingWay::IfAsked;
            self.has_unasked = true;
        }
        giving_way == GivingWay::Asked
    }

    /// Asks the oldest streams for the places that the reserve lacks. If an open `is_blocked`, it asks all streams.
    #[inline]
    pub(in crate::connection) fn make_room(&mut self, max_streams: usize, is_blocked: bool, events: &mut Events) {
        if !self.has_unasked {
            return;
        }
        let usable = max_streams.saturating_sub((max_streams / RESERVE_DIVISOR).max(1));
        let mut lacking = if is_blocked { usize::MAX } else { self.session.stream_count().saturating_sub(usable) };

        for (id, entry) in &mut self.entries {
            if lacking == 0 {
                return;
            }
            if entry.giving_way == GivingWay::IfAsked {
                entry.giving_way = GivingWay::Asked;
                entry.wake_readable(*id, events);
                lacking = lacking.saturating_sub(1);
            }
        }
        self.has_unasked = false;
    }
}
