//! The multiplexer of an open connection: Yamux over a byte stream, or the streams of QUIC.

use alloc::{boxed::Box, vec::Vec};
use core::time::Duration;

use bytes::Bytes;

use crate::{
    Instant, ProtocolId, Role, quic,
    yamux::{
        self, Delivery, DeliveryStatus, DroppedOutputs, Event, KeepAliveTimeout, OpenError, OutputState, Outstanding,
        Priority, Purpose, ReadError, StreamId, StreamStats, WriteError,
    },
};

/// The longest time between two keep-alive packets of QUIC.
const QUIC_KEEP_ALIVE: Duration = Duration::from_secs(5);

/// Both have the calls, errors and events that [`yamux::Session`] documents.
#[allow(clippy::large_enum_variant, reason = "always boxed as a whole")]
pub(super) enum Mux {
    Yamux(yamux::Session),
    Quic(quic::Boxed<quic::Session>),
}

/// Passes calls on to either multiplexer.
macro_rules! forward {
    ($($name:ident($self:ident: $kind:ty $(, $argument:ident: $type:ty)*) $(-> $result:ty)?;)*) => {
        $(
            #[inline]
            pub(super) fn $name($self: $kind $(, $argument: $type)*) $(-> $result)? {
                match $self {
                    Self::Yamux(session) => session.$name($($argument),*),
                    Self::Quic(session) => session.$name($($argument),*),
                }
            }
        )*
    };
}

impl Mux {
    forward! {
        open(self: &mut Self) -> Result<StreamId, OpenError>;
        accept(self: &mut Self) -> Option<StreamId>;
        hand_out(self: &mut Self, id: StreamId);
        refuse_inbound(self: &mut Self, code: u32);
        read(self: &mut Self, id: StreamId, out: &mut [u8]) -> Result<usize, ReadError>;
        read_chunk(self: &mut Self, id: StreamId, max: usize) -> Result<Option<Bytes>, ReadError>;
        read_joined(self: &mut Self, id: StreamId) -> Result<Option<Bytes>, ReadError>;
        peek(self: &mut Self, id: StreamId) -> Result<&[u8], ReadError>;
        consume(self: &mut Self, id: StreamId, len: usize);
        is_receiving(self: &Self, id: StreamId) -> bool;
        reset_code(self: &Self, id: StreamId) -> Option<u32>;
        is_sending(self: &Self, id: StreamId) -> bool;
        write(self: &mut Self, id: StreamId, data: &[u8]) -> Result<usize, WriteError>;
        write_whole(self: &mut Self, id: StreamId, data: &[u8]) -> Result<usize, WriteError>;
        write_chunk(self: &mut Self, id: StreamId, data: &mut Bytes) -> Result<usize, WriteError>;
        lost(self: &mut Self, id: StreamId) -> WriteError;
        flushed(self: &mut Self, id: StreamId) -> Result<(), WriteError>;
        cork(self: &mut Self, id: StreamId);
        uncork(self: &mut Self, id: StreamId);
        set_priority(self: &mut Self, id: StreamId, priority: Priority);
        finish(self: &mut Self, id: StreamId) -> Result<(), WriteError>;
        stop(self: &mut Self, id: StreamId, code: u32);
        reset(self: &mut Self, id: StreamId, code: u32);
        release_with_limit(self: &mut Self, id: StreamId, max_discarded: u64);
        watch_input(self: &mut Self, id: StreamId);
        watch_reset(self: &mut Self, id: StreamId) -> bool;
        has_unread_data(self: &Self, id: StreamId) -> bool;
        output_state(self: &mut Self, id: StreamId) -> Option<&mut OutputState>;
        arrival(self: &Self, id: StreamId) -> Result<(), WriteError>;
        ask_for_arrival(self: &mut Self, id: StreamId);
        track(self: &mut Self, id: StreamId, purpose: Purpose);
        untrack(self: &mut Self, id: StreamId);
        purpose(self: &Self, id: StreamId) -> Purpose;
        outstanding(self: &Self, id: StreamId, purpose: Purpose) -> Outstanding;
        outstanding_of_released(self: &Self) -> Outstanding;
        released(self: &Self) -> Vec<StreamId>;
        stream_stats(self: &Self, id: StreamId) -> Option<StreamStats>;
        stream_count(self: &Self) -> usize;
        has_events(self: &Self) -> bool;
        poll_event(self: &mut Self) -> Option<Event>;
        poll_timeout(self: &Self) -> Option<Instant>;
        handle_timeout(self: &mut Self, now: Instant) -> Result<(), KeepAliveTimeout>;
        wants_transmit(self: &Self) -> bool;
        is_flushed(self: &Self) -> bool;
        probe(self: &mut Self) -> bool;
        traffic(self: &Self) -> u32;
        awaits_response(self: &Self, role: Role) -> bool;
        rtt(self: &Self) -> Option<Duration>;
        last_pong(self: &Self) -> u32;
        memory_used(self: &Self) -> usize;
        widen(self: &mut Self, config: yamux::Config);
        end(self: &mut Self);
    }

    /// The session, for what only Yamux has: frames, pings that overtake nothing, and spare blocks.
    #[inline]
    pub(super) fn yamux(&self) -> Option<&yamux::Session> {
        if let Self::Yamux(session) = self { Some(session) } else { None }
    }

    #[inline]
    pub(super) fn yamux_mut(&mut self) -> Option<&mut yamux::Session> {
        if let Self::Yamux(session) = self { Some(session) } else { None }
    }

    /// Whether tracked output was dropped since the connection last looked.
    #[inline]
    pub(super) fn has_dropped(&self) -> bool {
        match self {
            Self::Yamux(session) => !session.dropped.is_empty(),
            Self::Quic(session) => !session.dropped.is_empty(),
        }
    }

    pub(super) fn dropped(&mut self) -> &mut DroppedOutputs {
        match self {
            Self::Yamux(session) => &mut session.dropped,
            Self::Quic(session) => &mut session.dropped,
        }
    }

    /// The protocol of the last input that was dropped unread and is not yet reported.
    #[inline]
    pub(super) fn unread(&mut self) -> &mut Option<Box<ProtocolId>> {
        match self {
            Self::Yamux(session) => &mut session.unread,
            Self::Quic(session) => &mut session.unread,
        }
    }

    pub(super) fn last_received(&self) -> Instant {
        match self {
            Self::Yamux(session) => session.last_received,
            Self::Quic(session) => session.last_received,
        }
    }

    pub(super) fn frames_received(&self) -> u64 {
        match self {
            Self::Yamux(session) => session.stats().frames_received,
            Self::Quic(session) => session.status.frames_received,
        }
    }

    /// A number that changes when the peer shows that data of this end arrives.
    #[allow(clippy::cast_possible_truncation, reason = "it wraps around")]
    pub(super) fn acks(&self) -> u32 {
        match self {
            Self::Yamux(session) => session.acks(),
            Self::Quic(session) => session.status.acks_received as u32,
        }
    }

    /// The longest time between two keep-alive pings.
    pub(super) fn ping_interval(&self, keep_alive: yamux::KeepAlive) -> Duration {
        match self {
            Self::Yamux(_) => keep_alive.interval,
            Self::Quic(_) => keep_alive.interval.min(QUIC_KEEP_ALIVE),
        }
    }

    /// Sends the next keep-alive ping now.
    pub(super) fn ping_early(&mut self) {
        match self {
            Self::Yamux(session) => session.ping_early(),
            Self::Quic(session) => _ = session.probe(),
        }
    }

    /// Whether a message may be queued behind the data of other streams. QUIC interleaves them.
    pub(super) fn may_have_backlog(&self) -> bool {
        self.yamux().is_some_and(yamux::Session::may_have_backlog)
    }

    pub(super) fn check_delivery(&mut self, delivery: &mut Delivery, now: Instant) -> DeliveryStatus {
        self.yamux_mut().map_or(DeliveryStatus::Over, |session| session.check_delivery(delivery, now))
    }
}
