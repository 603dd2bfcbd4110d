//! The application's streams that a shutdown waits for or cuts off, and those that the peer has certainly not handled.

use alloc::vec::Vec;
use core::mem;

use super::{Entry, EntryState, Streams};
use crate::{
    ProtocolId,
    connection::{
        Connection, RefuseReason,
        codes::stream::{NOT_HANDLED, RESOURCE_LIMIT, SHUTDOWN},
        mux::Mux,
    },
    node::{self, UndeliveredCause},
    yamux::{Outcome, OutputState, StreamId},
};

impl Connection {
    /// Whether the application has an open stream. If so, the node gets a message once it has none.
    ///
    /// A stream is open until it is released, or until both halves have ended and all its input is read. So it can outlive
    /// its connection, whose owner then has to ask again after each call.
    #[doc(hidden)]
    pub fn watch_open_streams(&mut self) -> bool {
        let Some(streams) = self.any_streams() else { return false };
        let has_open_stream = streams.open_of_application().next().is_some();
        streams.are_watched = has_open_stream;
        has_open_stream
    }

    /// Prepares the close for a shutdown: reports open streams and circuits. Only the deadline ends that close.
    ///
    /// Returns the reports if the connection has ended, because the node may no longer hear from it.
    #[doc(hidden)]
    #[must_use]
    pub fn cut_open_streams(&mut self) -> Vec<node::Event> {
        let (Some(peer), Some(streams)) = (self.peer(), self.any_streams()) else { return Vec::new() };
        streams.is_patient = true;
        let open = Vec::from_iter(streams.open_of_application());
        if streams.lost {
            let protocols = open.into_iter().filter_map(|id| streams.give_up_input(id));
            return protocols.map(|protocol| node::Event::Unread { peer, protocol }).collect();
        }

        for id in open {
            streams.cut(id);
        }
        streams.report_circuits();
        Vec::new()
    }
}

impl Streams {
    fn open_of_application(&self) -> impl Iterator<Item = StreamId> {
        let is_open = |id: StreamId, entry: &Entry| {
            let can_write = self.session.is_sending(id) && !entry.finish_when_agreed;
            let is_live = !self.lost && (can_write || self.session.is_receiving(id));
            let has_unread_data = !self.drops_input && self.session.has_unread_data(id);
            entry.is_held() && entry.is_work && (is_live || has_unread_data)
        };
        self.entries.iter().filter(move |(id, entry)| is_open(**id, entry)).map(|(id, _)| *id)
    }

    /// Keeps the unread input of a stream from being reported again. Returns its protocol.
    fn give_up_input(&mut self, id: StreamId) -> Option<ProtocolId> {
        let entry = self.entries.get_mut(&id)?;
        entry.is_work = false;
        entry.is_input_excused = true;
        entry.output.protocol.clone()
    }

    /// Whether the node waits for the news that no stream is open any more, and can have it now.
    #[inline]
    pub(in crate::connection) fn have_watched_ended(&self) -> bool {
        self.are_watched && self.open_of_application().next().is_none()
    }

    /// Reports the unfinished uploads that a shutdown ends.
    pub(in crate::connection) fn cut_uploads(&mut self) {
        for id in self.unfinished_uploads() {
            self.cut(id);
        }
    }

    /// Reports the unfinished uploads that the end of their connection cuts off. Their owners may make no further call.
    ///
    /// They keep their outcome, because the data so far may well have arrived.
    pub(super) fn report_uploads(&mut self, cause: UndeliveredCause) {
        for id in self.unfinished_uploads() {
            let unreported = self.entries.get(&id).filter(|entry| !entry.unreturned.has_count());
            if let Some(entry) = unreported.filter(|_| !self.session.has_unread_data(id)) {
                self.report(Some(id), &entry.output.clone(), cause);
            }
        }
    }

    /// The streams that this end has opened, written last, and not finished.
    fn unfinished_uploads(&self) -> Vec<StreamId> {
        let is_upload = |id: &StreamId| {
            let Some(entry) = self.entries.get(id).filter(|entry| !entry.output.is_given_up()) else { return false };
            self.session.is_sending(*id) && !entry.finish_when_agreed && entry.is_upload()
        };
        self.open_of_application().filter(is_upload).collect()
    }

    /// Reports a stream that a shutdown ends. Its input is cut off even if its output has another outcome.
    fn cut(&mut self, id: StreamId) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        entry.is_work = false;
        let cause = UndeliveredCause::StillOpen;
        if entry.output.outcome().is_none() {
            entry.output.end(Outcome::Lost(cause));
        }
        // Without the stream's ID, because the error that its owner gets next does not excuse the shutdown.
        let state = entry.output.clone();
        self.report(None, &state, cause);
    }

    /// Reports the circuits that this node relays.
    ///
    /// A shutdown does not wait for them. An idle circuit never ends, and its peers would not move to the relay's next
    /// process.
    fn report_circuits(&mut self) {
        let mut circuits: Vec<OutputState> = Vec::new();
        for (id, entry) in &mut self.entries {
            let is_live = self.session.is_sending(*id) || self.session.is_receiving(*id);
            if mem::take(&mut entry.is_relayed) && entry.is_held() && is_live {
                circuits.push(entry.output.clone());
            }
        }
        for circuit in circuits {
            self.report(None, &circuit, UndeliveredCause::StillRelaying);
        }
    }

    /// Whether an outbound stream has failed before the peer's application could see it.
    pub(in crate::connection) fn is_unhandled(&self, id: StreamId) -> bool {
        // Other implementations use the same codes, but promise nothing by them.
        let Some(entry) = self.entries.get(&id).filter(|_| self.is_septa) else { return false };
        match (&entry.state, &self.session) {
            (EntryState::Refused(RefuseReason::Reset(NOT_HANDLED | SHUTDOWN)), _) => true,
            (EntryState::Refused(RefuseReason::Reset(RESOURCE_LIMIT)), Mux::Yamux(_)) => true,
            (EntryState::Negotiating(_), Mux::Yamux(session)) => {
                session.remote_close.as_ref().is_some_and(|close| close.has_answered_all)
            }
            (_, Mux::Yamux(_)) => false,
            (_, Mux::Quic(session)) => session.quic.last_stream_of_close().is_some_and(|last| id.get() > last),
        }
    }
}
