//! The task that sends to one peer.

use std::{
    future::poll_fn,
    pin::pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use septa_core::{
    ConnectionId,
    channel::{
        DropReason, Epoch,
        inboxes::{InboxKey, Opener},
    },
    connection::WriteError,
};

use super::{
    ChannelShared, Mode,
    outgoing::{Outgoing, State},
};
use crate::{
    connection::{Connection, Stream, linger},
    time::after,
};

/// First and longest pause before retrying a peer that does not accept the channel. It may open the channel later.
const RETRY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// How long a peer has to finish a stream on which everything was sent. Then it is reset.
const LINGER: Duration = Duration::from_secs(10);

/// How sending on a stream ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    /// Every message was sent, and the channel is closed.
    Finished,
    /// Messages move to another connection.
    Moved,
    /// Messages move to another stream of the same connection.
    Switched,
    /// The peer finished the stream after it had accepted messages.
    Ended,
    /// The peer does not support the protocol or reset the stream, or the connection was lost.
    Lost,
}

/// Sends the messages queued for one peer until none are left.
pub(super) async fn run(channel: Arc<ChannelShared>, outgoing: Arc<Outgoing>) {
    let task = Task { channel, outgoing };
    let (channel, outgoing) = (&task.channel, &task.outgoing);
    let mut retry = RETRY.0;
    // The node may still return a connection that has ended, until it learns of the end.
    let mut ended = None;
    while !channel.end_outgoing(outgoing, None) {
        let connection = match task.established(ended.take()).await {
            Ok(connection) => connection,
            Err(Unreachable::InTime) => {
                channel.end_outgoing(outgoing, Some(DropReason::PeerGone));
                return;
            }
            Err(Unreachable::Ever) => return channel.close(),
        };
        let begun = channel.node.runtime().now();
        let end = match task.begin(&connection).await {
            Some(sending) => sending.run().await,
            None => End::Lost,
        };
        let gives_way = connection.is_giving_way();
        match end {
            End::Finished | End::Switched | End::Ended => {}
            End::Moved => ended = connection.id(),
            End::Lost if gives_way => ended = connection.id(),
            // The stream was accepted for a while, so its loss was an accident or the peer has restarted.
            End::Lost if channel.node.runtime().now().saturating_duration_since(begun) >= retry => retry = RETRY.0,
            End::Lost => {
                let is_cut_short = task.pause(retry, connection.id()).await;
                retry = if is_cut_short { RETRY.0 } else { (retry * 2).min(RETRY.1) };
            }
        }
    }
}

/// A task that sends to one peer. Dropping it drops the queued messages.
struct Task {
    channel: Arc<ChannelShared>,
    outgoing: Arc<Outgoing>,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.channel.end_outgoing(&self.outgoing, Some(DropReason::Closed));
    }
}

/// Why there is no connection to the peer.
enum Unreachable {
    /// None was established within the time that messages are kept.
    InTime,
    /// The channel was closed or the node has shut down.
    Ever,
}

impl Task {
    /// Waits for a connection to the peer.
    async fn established(&self, except: Option<ConnectionId>) -> Result<Connection, Unreachable> {
        let mut waiting = pin!(self.channel.node.established(self.outgoing.peer, except));
        let runtime = self.channel.node.runtime();
        let mut timer = None;
        poll_fn(|cx| {
            if self.outgoing.with(|state| state.wait_closed(cx)) {
                return Poll::Ready(Err(Unreachable::Ever));
            }
            if let Poll::Ready(connection) = waiting.as_mut().poll(cx) {
                return Poll::Ready(connection.ok_or(Unreachable::Ever));
            }
            let timer = timer.get_or_insert_with(|| {
                let mut timer = runtime.timer();
                timer.reset(Some(runtime.now().saturating_add(self.channel.options.keep)));
                timer
            });
            timer.poll_expired(cx).map(|()| Err(Unreachable::InTime))
        })
        .await
    }

    /// Waits for `length`, for another connection than `current`, or for a stream from the peer.
    ///
    /// True in the latter two cases: the peer may support the protocol by now.
    async fn pause(&self, length: Duration, current: Option<ConnectionId>) -> bool {
        let runtime = self.channel.node.runtime();
        let mut timer = runtime.timer();
        timer.reset(Some(runtime.now().saturating_add(length)));
        let mut other = pin!(self.channel.node.established(self.outgoing.peer, current));
        poll_fn(|cx| {
            let (is_closed, has_inbound) = self.outgoing.with(|state| (state.wait_closed(cx), state.has_inbound));
            if is_closed || has_inbound {
                return Poll::Ready(has_inbound);
            }
            if other.as_mut().poll(cx).is_ready() {
                return Poll::Ready(true);
            }
            timer.poll_expired(cx).map(|()| false)
        })
        .await
    }

    /// Returns the shared stream, or opens one and waits until the peer has accepted it.
    ///
    /// Messages sent before that would be lost if the peer refuses. `None` if no stream could be opened.
    async fn begin<'a>(&'a self, connection: &'a Connection) -> Option<Sending<'a>> {
        let Self { channel, outgoing } = self;
        let id = connection.id()?;
        let sent = outgoing.with(|state| {
            state.has_inbound = false;
            state.outbox.stats().sent_messages
        });
        if let Some((key, stream)) = channel.preferred_stream(&outgoing.peer, id, connection.role()) {
            return Some(Sending { channel, outgoing, connection, id, stream, inbox: Some(key), sent });
        }
        let mut opening = pin!(async {
            let mut stream = connection.open_stream(std::slice::from_ref(&channel.protocol)).await.ok()?;
            stream.set_priority(channel.options.config.priority);
            stream.negotiated().await.ok()?;
            match channel.mode {
                // A peer that accepts messages finishes its own half at once.
                Mode::Named if stream.read_chunk().await == Ok(None) => Some(stream),
                Mode::Named => None,
                Mode::OneWay | Mode::Shared => Some(stream),
            }
        });
        let stream = poll_fn(|cx| {
            if outgoing.with(|state| state.wait_closed(cx)) {
                return Poll::Ready(None);
            }
            opening.as_mut().poll(cx)
        })
        .await?;
        let stream = Arc::new(stream);
        let inbox = match channel.mode {
            Mode::Shared => Some(channel.begin_reading(outgoing.peer, id, Opener::Local, &stream).ok()?),
            Mode::Named | Mode::OneWay => None,
        };
        Some(Sending { channel, outgoing, connection, id, stream, inbox, sent })
    }
}

/// A stream that accepts messages.
struct Sending<'a> {
    channel: &'a Arc<ChannelShared>,
    outgoing: &'a Outgoing,
    connection: &'a Connection,
    id: ConnectionId,
    stream: Arc<Stream>,
    /// Set if the stream is also read, as on a shared channel.
    inbox: Option<InboxKey>,
    /// Messages sent earlier, on other streams.
    sent: u64,
}

impl Sending<'_> {
    async fn run(self) -> End {
        let is_closed = self.outgoing.with(|state| {
            (state.has_stream, state.is_used) = (!state.closed, false);
            let lost = state.outbox.stream_opened(Epoch::of(self.id));
            debug_assert!(lost.is_none(), "the stream before was lost");
            state.closed
        });
        let end = if is_closed { End::Finished } else { self.send().await };
        let lost = self.outgoing.with(|state| {
            (state.has_stream, state.is_idle) = (false, false);
            state.outbox.stream_lost()
        });
        if let Some(lost) = lost {
            self.channel.report_lost(self.outgoing.peer, lost.epoch);
        }
        self.end(end);
        end
    }

    /// Ends this end's half of the stream.
    fn end(self, end: End) {
        match (self.channel.mode, end) {
            // Dropping the stream resets it, unless its connection was lost.
            (Mode::Named | Mode::OneWay, End::Lost | End::Ended | End::Switched) => {}
            (Mode::Named | Mode::OneWay, End::Finished | End::Moved) | (Mode::Shared, End::Finished) => self.finish(),
            // The reader handles the rest.
            (Mode::Shared, _) => {
                let _ = self.stream.finish_writing();
                if let Some(key) = &self.inbox {
                    self.channel.lock_inbound().inboxes.retire(key);
                }
            }
        }
    }

    /// Finishes the stream and waits in a task of its own for the peer to do the same.
    ///
    /// Dropping the stream earlier would cut off data in flight.
    fn finish(self) {
        let _ = self.stream.finish_writing();
        let runtime = self.channel.node.runtime().clone();
        let (stream, may_write) = (self.stream, self.channel.mode == Mode::Shared);
        self.channel.node.spawn("end of a channel", async move {
            linger(&stream, &*runtime, after(&*runtime, LINGER), may_write).await;
        });
    }

    async fn send(&self) -> End {
        let mut over = pin!(self.connection.closed());
        poll_fn(|cx| {
            let end = self.outgoing.with(|state| self.transmit(state, cx));
            if end.is_ready() {
                return end;
            }
            over.as_mut().poll(cx).map(|_| End::Lost)
        })
        .await
    }

    /// Writes as much as the stream accepts.
    fn transmit(&self, state: &mut State, cx: &mut Context<'_>) -> Poll<End> {
        let elsewhere = self.elsewhere(state, cx);
        // A message that was begun on this stream must end on it.
        let limit = if elsewhere.is_some() { state.outbox.begun_left() } else { usize::MAX };
        match self.write(state, cx, limit) {
            Poll::Ready(Ok(())) => {}
            Poll::Ready(Err(_)) => return Poll::Ready(End::Lost),
            Poll::Pending => {
                state.sleep(cx, false);
                return Poll::Pending;
            }
        }
        if let Some(end) = elsewhere {
            return Poll::Ready(end);
        }
        if state.outbox.is_finished() {
            return Poll::Ready(End::Finished);
        }
        state.sleep(cx, true);
        Poll::Pending
    }

    /// Writes at most `limit` bytes.
    fn write(&self, state: &mut State, cx: &mut Context<'_>, mut limit: usize) -> Poll<Result<(), WriteError>> {
        while limit > 0 && state.outbox.wants_transmit() {
            let written = match state.outbox.peek_shared() {
                Some(mut chunk) => {
                    chunk.truncate(limit);
                    self.stream.poll_write_chunk(cx, &mut chunk)
                }
                None => {
                    let bytes = state.outbox.peek_transmit();
                    self.stream.poll_write_slice(cx, bytes.get(..limit).unwrap_or(bytes))
                }
            };
            let Poll::Ready(count) = written? else { return Poll::Pending };
            state.outbox.transmitted(count);
            if let Some(key) = &self.inbox
                && !state.is_used
                && state.outbox.stats().sent_messages > self.sent
            {
                state.is_used = true;
                self.channel.lock_inbound().inboxes.mark_sent(key);
            }
            limit = limit.saturating_sub(count);
        }
        Poll::Ready(Ok(()))
    }

    /// Where to continue once no message is partly written, if not on this stream.
    fn elsewhere(&self, state: &State, cx: &mut Context<'_>) -> Option<End> {
        if state.closed {
            return None;
        }
        if self.connection.is_giving_way() {
            return Some(End::Moved);
        }
        if self.channel.mode != Mode::Shared {
            return None;
        }
        match self.channel.preferred_stream(&self.outgoing.peer, self.id, self.connection.role()) {
            Some((_, stream)) if Arc::ptr_eq(&stream, &self.stream) => None,
            Some(_) => Some(End::Switched),
            None => Some(match self.stream.poll_read_chunk(cx) {
                Poll::Ready(Ok(None)) if state.outbox.stats().sent_messages > self.sent => End::Ended,
                _ => End::Lost,
            }),
        }
    }
}
