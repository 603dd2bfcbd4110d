//! When the outbound stream of a lane is opened again.
//!
//! | outbound stream | next | when |
//! |---|---|---|
//! | none | proposed | the peer connects, opens a stream of its own, or a pause ends |
//! | proposed | open | the peer has agreed and arrived: `handle_peer` or `handle_reopened` |
//! | | none | the peer does not serve the protocol: `handle_gone` |
//! | | none, briefly | the peer is closing the connection, and its own stream has not ended |
//! | proposed, open | proposed | it was reset, at most `max_reopens` times in a row |
//! | open | proposed | the peer has not replaced its own stream; this counts as a reset |
//! | proposed, open | none, until the peer's stream or for `reopen_pause` | the peer uses another connection: `handle_gone`, once its stream has ended |
//! | proposed, open | none, for `reopen_pause` | it was reset more often: `handle_gone` |
//! | | none, until a new connection | `max_reopens_per_connection` is used up: `handle_gone` |

use core::{task::Poll, time::Duration};

use super::{Lanes, closing::doubt_until, lane};
use crate::{
    Instant,
    connection::{
        CloseReason, ReadError, RefuseReason,
        codes::{
            self,
            stream::{NO_ERROR, SHUTDOWN, SUPPLANTED},
        },
    },
    machine::{
        Failure, Machine, Peer, Transport, Wish,
        carrier::{
            form::{Context, OPEN_RETRY},
            lane::{Lane, Outbound},
        },
    },
    stream_id::StreamId,
};

/// How long a peer has to replace its stream. After that, this node replaces its own, because js-libp2p opens a stream
/// only in response to a new connection or a new stream.
pub(super) const PROMPT_DELAY: Duration = Duration::from_secs(1);

/// Tells why the peer has reset a stream.
fn read_error(transport: &mut dyn Transport, stream: StreamId) -> Option<ReadError> {
    match transport.poll_read_chunk(stream) {
        Poll::Ready(Err(error)) => Some(error),
        _ => None,
    }
}

/// Whether the peer has ended a stream, or its whole connection, because it uses another connection.
fn is_supplanted(error: &ReadError) -> bool {
    matches!(
        error,
        ReadError::Reset(SUPPLANTED)
            | ReadError::Refused(RefuseReason::Reset(SUPPLANTED))
            | ReadError::ConnectionLost(CloseReason::Remote { code: codes::connection::SUPPLANTED })
    )
}

pub(super) fn has_been_supplanted(transport: &mut dyn Transport, outbound: &Outbound) -> bool {
    transport.poll_lost(outbound.stream).is_ready()
        && read_error(transport, outbound.stream).as_ref().is_some_and(is_supplanted)
}

/// Reports the messages of a lane whose connection ends, if the peer has parked them or could still say so.
pub(super) fn report_if_parked<M: Machine>(cx: &mut Context<'_, M::Event>, machine: &M, lane: &Lane) {
    let Some(outbound) = lane.outbound_in_doubt() else { return };
    if doubt_until(cx, lane).is_some() || has_been_supplanted(cx.transport, outbound) {
        lane.report(cx, machine, outbound.carried);
    }
}

impl Lanes {
    /// Opens the outbound stream, unless it exists or has to wait.
    pub(super) fn open<M: Machine>(&mut self, cx: &mut Context<'_, M::Event>, machine: &M, peer: Peer) {
        let Some(lane) = lane(&mut self.lanes, peer) else { return };
        if lane.outbound.is_some() || self.reopen_at.is_set(peer) {
            return;
        }
        cx.has_worked = true;
        if lane.is_spent(&cx.shared.limits) {
            // Another stream of the peer must not cancel the new dial.
            self.reopen_at.set(peer, cx.after(cx.shared.limits.reopen_pause.max(OPEN_RETRY)));
            return cx.transport.grant(cx.now, &Wish::Reconnect(lane.id));
        }
        let Some(stream) = cx.open(lane.connection, machine.protocols(), machine) else {
            return self.reopen_at.set(peer, cx.after(OPEN_RETRY));
        };
        lane.outbound = Some(Outbound::new(stream));
        self.by_stream.insert(stream, peer);
        self.readers.push(peer);
    }

    /// Replaces the outbound stream, unless it is younger than the loss of the inbound one.
    pub(super) fn prompt<M: Machine>(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, peer: Peer) {
        let Some(lane) = lane(&mut self.lanes, peer) else { return };
        if lane.is_forgotten(cx.transport) {
            // The peer may just be closing the connection, so the application is not told of another process.
            self.lose_parked_outbound(cx, machine, peer);
            return self.dismiss(cx, machine, peer);
        }
        if lane.is_supplanted && lane.outbound.is_none() {
            return self.dismiss_supplanted(cx, machine, peer);
        }
        let Some(Outbound { since: Some(since), .. }) = lane.outbound else { return };
        if since.saturating_add(PROMPT_DELAY) > cx.now {
            return;
        }
        if !lane.is_flushed() {
            return self.prompt_at.set(peer, cx.after(PROMPT_DELAY));
        }
        // After a reset or half a message, js-libp2p forgets the peer, and can do so after it has seen the new stream.
        if let Some(outbound) = lane.outbound.take() {
            self.by_stream.remove(&outbound.stream);
            cx.transport.finish(outbound.stream);
            cx.transport.release(outbound.stream, None);
        }
        self.reopen(cx, machine, peer, Some(since));
    }

    pub(super) fn lose_outbound<M: Machine>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        peer: Peer,
        failure: Failure,
    ) {
        let Some(lane) = lane(&mut self.lanes, peer) else { return };
        let stream = lane.outbound.as_ref().filter(|_| failure == Failure::Reset).map(|outbound| outbound.stream);
        let error = stream.and_then(|stream| read_error(cx.transport, stream));
        if error.as_ref().is_some_and(is_supplanted) {
            // Otherwise `prompt` dismisses the peer. Until then, its last messages arrive, and this node can follow its move.
            let is_over = lane.inbound.is_none() && !self.prompt_at.is_set(peer);
            self.lose_parked_outbound(cx, machine, peer);
            if is_over {
                self.dismiss_supplanted(cx, machine, peer);
            }
            return;
        }
        if failure == Failure::Disconnected {
            report_if_parked(cx, machine, lane);
        }

        let Some(outbound) = lane.take_outbound(cx, machine) else { return };
        self.by_stream.remove(&outbound.stream);
        // The peer has given this node up. The end of its own stream can be far behind.
        if error == Some(ReadError::Reset(NO_ERROR)) {
            lane.is_answered = false;
        }
        let is_peer_closing = error == Some(ReadError::Refused(RefuseReason::Reset(SHUTDOWN)));
        cx.transport.release(outbound.stream, Some(NO_ERROR));
        match failure {
            // The node reports this next.
            Failure::Disconnected => return,
            // Giving the peer up would reset its stream, and with it the messages that its close is delivering.
            _ if is_peer_closing && lane.protocol.is_some() && lane.inbound.is_some() => {
                return self.reopen_at.set(peer, cx.after(OPEN_RETRY));
            }
            // The peer's machine has stopped, but its last messages are still arriving.
            Failure::Unsupported if lane.can_drain(cx.now) => return self.reopen_at.set(peer, cx.after(OPEN_RETRY)),
            // If a new peer has opened a stream, its refusal may be older than that, and another attempt can succeed.
            Failure::Unsupported | Failure::Closed if lane.inbound.is_none() || lane.protocol.is_some() => {
                lane.failures = 0;
                return self.dismiss(cx, machine, peer);
            }
            _ => {}
        }
        self.reopen(cx, machine, peer, outbound.since);
    }

    /// Gives up an outbound stream that the peer has never read. Unless the peer has come meanwhile, none follows soon.
    fn lose_parked_outbound<M: Machine>(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, peer: Peer) {
        let Some(lane) = lane(&mut self.lanes, peer) else { return };
        let Some(outbound) = lane.take_outbound(cx, machine) else { return };
        self.by_stream.remove(&outbound.stream);
        cx.transport.release(outbound.stream, Some(NO_ERROR));
        if outbound.carried > 0 {
            lane.report(cx, machine, outbound.carried);
        }
        if lane.inbound.is_some() && lane.is_answered {
            return self.reopen(cx, machine, peer, outbound.since);
        }

        lane.is_supplanted = true;
        lane.failures = 0;
        self.reopen_at.set(peer, cx.after(cx.shared.limits.reopen_pause));
    }

    fn dismiss_supplanted<M: Machine>(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, peer: Peer) {
        let Some(lane) = lane(&mut self.lanes, peer) else { return };
        lane.report_supplanted(cx, machine);
        self.dismiss(cx, machine, peer);
    }

    /// Replaces the outbound stream as soon as the limits allow. The machine was told of the last one at `since`.
    fn reopen<M: Machine>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &mut M,
        peer: Peer,
        since: Option<Instant>,
    ) {
        let Some(lane) = lane(&mut self.lanes, peer) else { return };
        let limits = cx.shared.limits;
        let has_lasted = since.is_some_and(|since| since.saturating_add(limits.reopen_pause) <= cx.now);
        lane.failures = if has_lasted { 1 } else { lane.failures.saturating_add(1) };
        lane.resets = lane.resets.saturating_add(since.is_some().into());
        if lane.is_spent(&limits) {
            // The minimum age stops a peer that resets every stream from causing a tight loop of connections.
            self.reopen_at.set(peer, lane.created.saturating_add(limits.reopen_pause));
            // That time can have passed.
            cx.has_worked = true;
            self.dismiss(cx, machine, peer);
        } else if lane.failures <= limits.max_reopens {
            self.open(cx, machine, peer);
        } else {
            self.reopen_at.set(peer, cx.after(limits.reopen_pause));
            self.dismiss(cx, machine, peer);
        }
    }
}
