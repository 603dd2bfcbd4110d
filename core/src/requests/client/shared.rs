//! Opens, uses and closes the streams that [typed requests share](crate::requests::sharing).

use alloc::boxed::Box;
use core::{mem, slice, time::Duration};

use super::{Client, Outbound};
use crate::{
    PeerId,
    connection::Tracking,
    machine::Io,
    multiaddr::Protocol,
    requests::{
        outbound::Multiplexed,
        rpc::{self, PART_LEN},
        setup::Setup,
        sharing::{PERIOD, Sharing},
    },
    stream_id::StreamId,
};

impl Client {
    /// Counts a short exchange that has just succeeded, and opens a shared stream beside it if there are many.
    pub(super) fn count_demand(&mut self, io: &mut Io<'_>, setup: &Setup, id: PeerId, exchange: StreamId) {
        let Some([_, protocol]) = &setup.sharing else { return };
        // At the server, a second stream would replace the first.
        let Some(peer) = self.peers.get_mut(&id).filter(|peer| !peer.has_shared_stream) else { return };
        if !self.demand.count(io.now, id) || !can_share(io, exchange) {
            return;
        }
        let Some(stream) = io.open((id, exchange.connection), slice::from_ref(protocol), setup.options.priority) else {
            return;
        };
        io.transport.set_tracking(stream, Tracking::BestEffort);

        let client = rpc::Client::new(&setup.options.config).with_parts(setup.max_response_len);
        let shared = Multiplexed { sharing: Some(Sharing::default()), ..Multiplexed::new(client, Some(false)) };
        self.streams.insert(stream, (id, Outbound::Multiplexed(Box::new(shared))));
        peer.current = Some(stream);
        peer.has_shared_stream = true;
        self.periods.set(stream, io.now.saturating_add(PERIOD));
        self.due_streams.push(stream);
    }

    /// Moves the short requests at the front of a peer's queue to its shared stream. Returns the number in flight there.
    pub(super) fn send_shared(&mut self, io: &mut Io<'_>, setup: &Setup, id: PeerId) -> Option<usize> {
        let peer = self.peers.get_mut(&id)?;
        let stream = peer.current?;
        let (_, Outbound::Multiplexed(shared)) = self.streams.get_mut(&stream)? else { return None };
        let sharing = shared.sharing.as_mut()?;
        // While short responses are awaited there, exchanges would take the bandwidth from them.
        let has_only_long = !shared.calls.is_empty() && shared.calls.len() == shared.client.long_responses();
        let is_usable = sharing.is_ready && !sharing.has_long_response && !has_only_long;
        let room = setup.max_exchanges().saturating_sub(peer.streams);

        while is_usable
            && shared.calls.len() < room
            && let Some(&call_id) = peer.waiting.first()
            && let Some(call) = self.calls.open.get_mut(&call_id).filter(|call| call.body.len() <= PART_LEN)
            && let Ok(number) = shared.client.request(io.now, &call.body, Duration::MAX)
        {
            peer.waiting.pop_first();
            peer.route.is_dial_explicit = false;
            shared.calls.insert(number, call_id);
            shared.uncounted = shared.uncounted.saturating_add(1);
            sharing.is_used = true;
            call.mark_sent(io.now, stream, Some(number));
            self.due_streams.push(stream);
        }
        Some(shared.calls.len())
    }

    /// Closes a shared stream that was not used in a period, so that it keeps no connection open.
    pub(super) fn end_period(&mut self, io: &Io<'_>, stream: StreamId) {
        let Some((id, Outbound::Multiplexed(shared))) = self.streams.get_mut(&stream) else { return };
        let Some(sharing) = &mut shared.sharing else { return };
        sharing.has_long_response = false;

        if mem::take(&mut sharing.is_used) || !shared.calls.is_empty() {
            self.periods.set(stream, io.now.saturating_add(PERIOD));
        } else if let Some(peer) = self.peers.get_mut(id) {
            peer.current = None;
            self.due_streams.push(stream);
        }
    }

    /// Counts the peers that have nothing but an idle shared stream. They do not count towards `max_peers`.
    pub(super) fn idle_peers(&self) -> usize {
        if self.periods.len() == 0 {
            return 0;
        }
        let quiet = self.peers.values().filter(|peer| peer.waiting.is_empty() && peer.streams == 0);
        quiet.filter(|peer| self.current(peer).is_some_and(|shared| shared.calls.is_empty())).count()
    }
}

/// Over QUIC, each request keeps its stream, so that neither a lost packet nor a long response holds up the others.
fn can_share(io: &mut Io<'_>, exchange: StreamId) -> bool {
    let Some(arrival) = io.transport.arrival(exchange.connection) else { return false };
    io.transport.usability(exchange.connection).is_septa
        && arrival.remote.protocols().all(|part| part != Protocol::QuicV1)
}
