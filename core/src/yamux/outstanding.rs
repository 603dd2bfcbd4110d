//! Written data that the remote may not have yet. A graceful close waits for it, and its loss is reported.

use alloc::vec::Vec;

use super::{
    INITIAL_WINDOW, OutputState, Session, StreamId, WriteError,
    stream::{Opening, RecvHalf, SendHalf, Stream},
};
use crate::connection::codes;

/// Readers grant credit when they have read half of their window, which has at least its initial size.
const GRANT_THRESHOLD: u32 = INITIAL_WINDOW / 2;
/// The most protocols that the report of unconfirmed streams can name, once both ends have finished those.
const MAX_FORGOTTEN: usize = 64;

/// How much the output of a stream matters to the application.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Purpose {
    /// Not at all, or its owner watches it.
    #[default]
    Untracked,
    /// It mixes the application's messages with control messages.
    Gossip,
    /// The remote has opened the stream or responded on it, so it knows what it gives up by closing.
    Expected,
    /// The remote may not know of it.
    Unsolicited,
    /// It was expected, and all that matters has left the queue. Only refusals follow.
    Answered,
}

/// The state of tracked output, in rising order of doubt.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) enum Outstanding {
    /// The remote has all of it.
    #[default]
    Nothing,
    /// Gossip was sent, and its arrival is not confirmed.
    Gossip,
    /// Other data was sent, and its arrival is not confirmed.
    Unconfirmed,
    /// Unconfirmed data is on a stream on which the remote has shown no reaction.
    Unanswered,
    /// Data is still queued.
    Unsent,
}

impl Purpose {
    /// Whether all of the stream is the application's.
    pub(crate) fn is_of_application(self) -> bool {
        matches!(self, Self::Expected | Self::Unsolicited)
    }

    /// Whether output matters that is still queued.
    pub(crate) fn tracks_queue(self) -> bool {
        !matches!(self, Self::Untracked | Self::Answered)
    }

    /// Whether the remote's reset of a released stream shows that it has not taken the output.
    ///
    /// Code 0 shows nothing, because peers also drop a stream that they have read to its end.
    pub(crate) fn is_rejected_by(self, code: u32, bytes_sent: u64) -> bool {
        self == Self::Unsolicited && code != 0 && codes::stream::missing(code, bytes_sent) != Some(0)
    }

    /// The state of sent, unconfirmed output. `is_receiving` is true while the remote's half is open.
    pub(crate) fn unconfirmed(self, is_receiving: bool) -> Outstanding {
        match self {
            Self::Untracked => Outstanding::Nothing,
            Self::Gossip => Outstanding::Gossip,
            Self::Unsolicited if is_receiving => Outstanding::Unanswered,
            Self::Expected | Self::Unsolicited | Self::Answered => Outstanding::Unconfirmed,
        }
    }
}

impl Stream {
    /// Whether this end has sent its FIN, and the remote has not.
    pub(super) fn is_half_closed(&self) -> bool {
        (self.send_half, self.recv_half) == (SendHalf::Finished, RecvHalf::Open)
    }

    pub(super) fn has_tracked_queue(&self) -> bool {
        self.purpose.tracks_queue() && !self.send.is_empty()
    }
}

impl Session {
    /// Sets the purpose of a finished stream, which also applies after its release.
    pub(crate) fn track(&mut self, id: StreamId, purpose: Purpose) {
        if let Some(stream) = self.held_stream(id) {
            stream.purpose = purpose;
        }
    }

    /// The state of a stream's output, which counts from its release on.
    pub(crate) fn output_state(&mut self, id: StreamId) -> Option<&mut OutputState> {
        self.streams.get_mut(&id).map(|stream| &mut stream.output_state)
    }

    /// Undoes [`track`](Self::track), also for a released stream.
    pub(crate) fn untrack(&mut self, id: StreamId) {
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.purpose = Purpose::Untracked;
        }
    }

    pub(crate) fn purpose(&self, id: StreamId) -> Purpose {
        self.streams.get(&id).map_or(Purpose::Untracked, |stream| stream.purpose)
    }

    /// The state of a stream's output, if it has this purpose.
    pub(crate) fn outstanding(&self, id: StreamId, purpose: Purpose) -> Outstanding {
        match self.streams.get(&id).filter(|stream| purpose != Purpose::Untracked && !stream.is_reset()) {
            Some(stream) if purpose.tracks_queue() && !stream.send.is_empty() => Outstanding::Unsent,
            Some(stream) if !self.pinger.is_answered(stream.confirming_ping) => {
                purpose.unconfirmed(stream.recv_half == RecvHalf::Open)
            }
            _ => Outstanding::Nothing,
        }
    }

    /// The state of the output of all released streams. Looks at every stream.
    pub(crate) fn outstanding_of_released(&self) -> Outstanding {
        let is_confirmed = self.forgotten.as_slice().iter().all(|(_, ping)| self.pinger.is_answered(*ping));
        let forgotten = if is_confirmed { Outstanding::Nothing } else { Outstanding::Unconfirmed };
        let released = self.streams.iter().filter(|(_, stream)| stream.released);
        released.map(|(id, stream)| self.outstanding(*id, stream.purpose)).fold(forgotten, Ord::max)
    }

    pub(crate) fn released(&self) -> Vec<StreamId> {
        self.streams.iter().filter(|(_, stream)| stream.released).map(|(id, _)| *id).collect()
    }

    /// Keeps the state of a finished stream that is forgotten, until a pong confirms its data.
    pub(super) fn remember_unconfirmed(&mut self, stream: &mut Stream) {
        if self.pinger.is_answered(stream.confirming_ping) {
            return;
        }
        let is_alike = |a: &OutputState, b: &OutputState| a.protocol == b.protocol && a.is_response == b.is_response;
        let earlier = self.forgotten.as_slice().iter().filter(|(state, _)| is_alike(state, &stream.output_state));
        let ping = earlier.map(|(_, ping)| *ping).fold(stream.confirming_ping, Ord::max);

        let latest = (stream.output_state.take(), ping);
        self.forgotten.push_latest(latest, MAX_FORGOTTEN, |(new, _), (old, _)| is_alike(new, old));
    }

    /// Stops tracking the forgotten streams that the remote has opened.
    pub(crate) fn excuse_forgotten_responses(&mut self) {
        for kept in self.forgotten.take().into_iter().filter(|(state, _)| !state.is_response) {
            self.forgotten.push(kept);
        }
    }

    /// Takes the states of the forgotten streams whose data is unconfirmed.
    pub(crate) fn take_unconfirmed(&mut self) -> Vec<OutputState> {
        let forgotten = self.forgotten.take().into_iter();
        forgotten.filter(|(_, ping)| !self.pinger.is_answered(*ping)).map(|(state, _)| state).collect()
    }

    /// Succeeds if the remote has all that was written, and the FIN if there is one.
    pub(crate) fn arrival(&self, id: StreamId) -> Result<(), WriteError> {
        let stream = self.streams.get(&id).ok_or(WriteError::Unknown)?;
        let ping = match stream.send_half {
            SendHalf::Reset(code) => return Err(WriteError::Reset(code)),
            SendHalf::Shed => return Err(WriteError::ResourceLimit),
            _ if stream.is_unflushed() => return Err(WriteError::Blocked),
            SendHalf::Finished => stream.ping_after_fin,
            _ => stream.confirming_ping,
        };
        if self.pinger.is_answered(ping) { Ok(()) } else { Err(WriteError::Blocked) }
    }

    /// Sends the ping that [`arrival`](Self::arrival) waits for, once the output is framed. Repeat it after each pong.
    pub(crate) fn ask_for_arrival(&mut self, id: StreamId) {
        if self.arrival(id) != Err(WriteError::Blocked) {
            return;
        }
        self.uncork(id);
        match self.streams.get_mut(&id) {
            Some(stream) if stream.is_unflushed() => stream.wants_ping = true,
            _ => self.pinger.force(),
        }
    }

    /// Whether the remote has yet to end a finished stream. Looks at every stream.
    pub(crate) fn has_half_closed(&self) -> bool {
        self.streams.values().any(|stream| stream.is_half_closed())
    }

    /// Whether the remote has yet to end a finished stream for which it may still grant credit. Looks at every stream.
    pub(crate) fn awaits_reader(&self) -> bool {
        let is_long = |stream: &Stream| stream.stats.bytes_sent >= u64::from(GRANT_THRESHOLD);
        self.streams.values().any(|stream| stream.is_half_closed() && is_long(stream))
    }

    /// Whether a remote that had read all of a stream would have granted more credit.
    pub(crate) fn is_credit_due(&self, id: StreamId) -> bool {
        self.streams.get(&id).is_some_and(|stream| stream.send_window.credit() <= GRANT_THRESHOLD)
    }

    /// The streams that the remote knows, and for which it has got neither a FIN nor a reset.
    pub(crate) fn without_fin(&self) -> impl Iterator<Item = StreamId> {
        let is_cut = |stream: &Stream| {
            stream.opening != Opening::Unsent && stream.send_half != SendHalf::Finished && !stream.is_reset()
        };
        self.streams.iter().filter(move |(_, stream)| is_cut(stream)).map(|(id, _)| *id)
    }

    /// Whether [`confirm`](Self::confirm) would send a ping.
    pub(crate) fn can_confirm(&self) -> bool {
        !self.pinger.is_pending()
    }

    /// Asks the remote to confirm all that was framed, even if keep-alive is off.
    pub(crate) fn confirm(&mut self) {
        self.pinger.force();
    }
}
