//! Accepts the streams that [typed requests share](crate::requests::sharing), and paces their long responses.

use alloc::{boxed::Box, vec::Vec};
use core::task::Poll;

use super::{Inbound, Server};
use crate::{
    Instant, PeerId,
    channel::transmit::Source,
    connection::{
        Tracking,
        codes::stream::{DISCARDED, NOT_HANDLED},
    },
    grace::Grace,
    machine::{Io, report_loss},
    node::UndeliveredCause,
    requests::{
        rpc::answering::Ending,
        setup::Setup,
        sharing::{READY, reason_of},
    },
    stream_id::StreamId,
};

/// The rest of a response that is kept for a peer that does not read, in bytes. A stream of its own would hold as much.
///
/// A response with a longer rest is dropped after `read_timeout`.
const MAX_UNREAD_LEN: usize = 256 * 1024;

/// The state of a shared stream at its server.
#[derive(Default)]
pub(super) struct Shared {
    /// When the peer has left the long responses unread for too long.
    pub(super) deadline: Option<Instant>,
    grace: Grace,
    /// Whether a loss of the output is reported. That of [`READY`] alone is not.
    is_tracked: bool,
}

impl Server {
    pub(super) fn accept_shared(&mut self, io: &mut Io<'_>, setup: &Setup, peer: PeerId, stream: StreamId) {
        io.transport.set_tracking(stream, Tracking::BestEffort);
        // Rates can make a request wait in its stream, which would hold up the others.
        let is_taken = self.limits.is_none() && !self.scheduler.is_closed();
        if !is_taken || io.transport.poll_write_slice(stream, READY) != Poll::Ready(Ok(READY.len())) {
            return io.transport.release(stream, Some(NOT_HANDLED));
        }

        let admitted = self.scheduler.admit_multiplexed(peer, stream.connection, io.now, |mut requests| {
            requests.use_parts(setup.max_response_len);
            let inbound = Inbound { shared: Some(Shared::default()), ..Inbound::new(requests, None) };
            self.streams.insert(stream, Box::new(inbound));
            stream
        });
        if let Some(replaced) = admitted.and_then(|admitted| admitted.replaced) {
            self.settle(replaced, |requests, wake| requests.end(Ending::Lost, wake));
        }
        io.transport.set_priority(stream, setup.options.priority);
        self.due.push(stream);
    }

    /// Sends the peers back to exchanges.
    pub(in crate::requests) fn stop_sharing(&mut self) {
        let shared = self.streams.iter().filter(|(_, inbound)| inbound.shared.is_some());
        for stream in shared.map(|(stream, _)| *stream).collect::<Vec<_>>() {
            self.settle(stream, |requests, wake| requests.go_away(wake));
        }
    }

    /// Writes the next part of a long response only once all else has left the stream, so that short ones wait for little.
    pub(super) fn write_parts(&mut self, io: &mut Io<'_>, setup: &Setup, stream: StreamId) {
        let Some(inbound) = self.streams.get_mut(&stream) else { return };
        let Inbound { shared: Some(shared), requests, has_response, .. } = &mut **inbound else { return };
        if *has_response && !shared.is_tracked {
            shared.is_tracked = true;
            io.transport.set_tracking(stream, Tracking::Responses);
        }

        let queued = requests.stats().queued_bytes;
        while requests.has_parts()
            && requests.write_to(io.transport, stream) == Poll::Ready(Ok(()))
            && io.transport.poll_flushed(stream) == Poll::Ready(Ok(()))
        {
            requests.queue_part();
            shared.deadline = None;
        }
        if requests.stats().queued_bytes < queued {
            shared.deadline = None;
        }

        match &mut shared.deadline {
            Some(deadline) => *deadline = shared.grace.extend(*deadline, io.now).unwrap_or(*deadline),
            None => shared.grace = Grace::default(),
        }
        if shared.deadline.take_if(|deadline| *deadline <= io.now).is_some() {
            let count = requests.drop_parts(MAX_UNREAD_LEN, &reason_of(DISCARDED));
            if count > 0 {
                let peer = requests.key().peer();
                report_loss(io.transport, Some(peer), Some(&setup.protocol), count, UndeliveredCause::NotTaken);
            }
        }
        let deadline = shared.deadline.unwrap_or(io.now.saturating_add(setup.options.read_timeout));
        shared.deadline = requests.has_parts().then_some(deadline);
    }
}
