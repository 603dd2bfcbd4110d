//! The tasks that accept and read inbound streams.

use std::{
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use septa_core::{
    ConnectionId, PeerId, Role,
    channel::{
        Epoch,
        inboxes::{AddError, InboxKey, Inboxes, Opener, Stopped},
    },
    connection::{ReadError, codes},
};

use super::{
    ChannelShared, Mode,
    inbound::{Reader, Tasks},
};
use crate::{connection::Stream, node::InboundStream, waiters::Woken};

/// Chunks that a reader takes in a row, each at most 64 KiB. Then other tasks get their turn, however fast the peer is.
const MAX_CHUNKS_AT_ONCE: usize = 16;

/// Size of a full block of a stream, in bytes.
const BLOCK_LEN: usize = 16 * 1024;

/// Accepts the streams that peers open, until the channel is closed or the node shuts down.
pub(super) async fn run(channel: Arc<ChannelShared>) {
    // Closes the channel even if this task is cancelled: no message can be sent or received without it.
    let _closes = CloseOnDrop(&channel);
    loop {
        let next = poll_fn(|cx| {
            {
                let mut inbound = channel.lock_inbound();
                if inbound.inboxes.is_closed() {
                    return Poll::Ready(None);
                }
                inbound.listener = Some(cx.waker().clone());
            }
            channel.streams.poll_next(cx)
        });
        match next.await {
            Some(stream) => accept(&channel, stream),
            None => return,
        }
    }
}

struct CloseOnDrop<'a>(&'a ChannelShared);

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Starts reading a stream that a peer opened, or resets it.
fn accept(channel: &Arc<ChannelShared>, inbound: InboundStream) {
    let InboundStream { peer, connection, mut stream, .. } = inbound;
    stream.set_priority(channel.options.config.priority);
    let stream = Arc::new(stream);
    let code = match channel.begin_reading(peer, connection, Opener::Remote, &stream) {
        Ok(_) => return channel.accepted(peer, connection, &stream),
        Err(AddError::Closed) => codes::stream::NO_ERROR,
        Err(AddError::Duplicate) => codes::stream::PROTOCOL_VIOLATION,
        Err(AddError::Full) => codes::stream::RESOURCE_LIMIT,
    };
    stream.cut_off(code);
}

/// Reads one stream until it ends.
async fn read(channel: Arc<ChannelShared>, key: InboxKey, connection: ConnectionId, stream: Arc<Stream>) {
    let end = Reading { channel: &channel, key: &key, stream: &stream, is_busy: false }.run().await;
    match end {
        End::Violated => stream.cut_off(codes::stream::PROTOCOL_VIOLATION),
        // Tell the peer at once that its messages are no longer accepted.
        End::Closed if channel.mode == Mode::Named => stream.cut_off(codes::stream::NO_ERROR),
        End::Closed | End::Reset | End::Over => {}
    }
    let (peer, ended) = (key.peer(), channel.with_inboxes(|inboxes, tasks| inboxes.end(&key, tasks)));
    if ended.was_too_long {
        channel.report_too_long(peer, connection);
    }
    if end == End::Reset && ended.was_unanswered {
        channel.reset_unread(peer, connection);
    }
    if channel.mode == Mode::Shared {
        channel.wake_sender(&peer);
    }
    // A named channel finished its half when it accepted the stream. On other channels this half ends here, unless this
    // end still sends on it: then the sender ends it.
    if channel.mode != Mode::Named
        && let Some(mut stream) = Arc::into_inner(stream)
    {
        match end {
            End::Closed => stream.reset(codes::stream::NO_ERROR),
            _ => {
                let _ = stream.finish();
            }
        }
    }
}

struct Reading<'a> {
    channel: &'a ChannelShared,
    key: &'a InboxKey,
    stream: &'a Stream,
    /// The last chunk was a full block.
    is_busy: bool,
}

/// How a stream ended for its reader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    /// The peer finished it, or the connection was lost.
    Over,
    /// The channel was closed.
    Closed,
    /// The peer reset it.
    Reset,
    /// The peer violated the protocol.
    Violated,
}

impl From<Stopped> for End {
    fn from(stopped: Stopped) -> Self {
        match stopped {
            Stopped::Closed => Self::Closed,
            Stopped::Violation => Self::Violated,
        }
    }
}

impl Reading<'_> {
    async fn run(mut self) -> End {
        poll_fn(|cx| {
            for _ in 0..MAX_CHUNKS_AT_ONCE {
                match self.read_chunk(cx) {
                    Poll::Ready(None) => {}
                    Poll::Ready(Some(end)) => return Poll::Ready(end),
                    Poll::Pending => return Poll::Pending,
                }
            }
            cx.waker().wake_by_ref();
            Poll::Pending
        })
        .await
    }

    /// Reads a chunk. Returns the reason once the stream has ended.
    fn read_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<End>> {
        match self.wants_input(cx) {
            Ok(true) => {}
            Ok(false) => return Poll::Pending,
            Err(stopped) => return Poll::Ready(Some(stopped.into())),
        }
        let chunk = match self.poll_chunk(cx) {
            Poll::Ready(Ok(chunk)) => chunk,
            Poll::Ready(Err(ReadError::Reset(_))) => return Poll::Ready(Some(End::Reset)),
            Poll::Ready(Err(_)) => return Poll::Ready(Some(End::Over)),
            Poll::Pending => return Poll::Pending,
        };
        let handled = self.channel.with_inboxes(|inboxes, tasks| match chunk {
            Some(mut chunk) => inboxes.handle_chunk(self.key, &mut chunk, tasks).map(|()| None),
            None => inboxes.handle_eof(self.key, tasks).map(|()| Some(End::Over)),
        });
        Poll::Ready(handled.unwrap_or_else(|stopped| Some(stopped.into())))
    }

    /// Takes the next block of the stream, or copies it if the stream is busy.
    ///
    /// A copied block is used again for the next input. Taking a whole window of blocks and freeing them costs more:
    /// the allocator returns their pages to the system, and then faults them in again.
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, ReadError>> {
        let chunk = if self.is_busy {
            let mut chunk = vec![0; BLOCK_LEN];
            self.stream.poll_read_and_flush(cx, &mut chunk).map_ok(|len| {
                chunk.truncate(len);
                (len > 0).then(|| chunk.into_boxed_slice().into())
            })
        } else {
            self.stream.poll_read_chunk(cx)
        };
        self.is_busy = matches!(&chunk, Poll::Ready(Ok(Some(chunk))) if chunk.len() >= BLOCK_LEN);
        chunk
    }

    fn wants_input(&self, cx: &Context<'_>) -> Result<bool, Stopped> {
        self.channel.with_inboxes(|inboxes, tasks| {
            let step = inboxes.poll_read(self.key, tasks)?;
            // Registered even if input is wanted: closing the channel must wake a task that waits for data.
            step.stream.task = Some(cx.waker().clone());
            Ok(step.wants_input)
        })
    }
}

impl ChannelShared {
    /// The stream to send on, where both ends share one.
    pub(super) fn preferred_stream(
        &self,
        peer: &PeerId,
        connection: ConnectionId,
        role: Role,
    ) -> Option<(InboxKey, Arc<Stream>)> {
        match self.mode {
            Mode::Named | Mode::OneWay => None,
            Mode::Shared => {
                let inbound = self.lock_inbound();
                inbound.inboxes.preferred(peer, connection, role).map(|(key, reader)| (key, reader.stream.clone()))
            }
        }
    }

    /// Registers a stream and spawns the task that reads it.
    pub(super) fn begin_reading(
        self: &Arc<Self>,
        peer: PeerId,
        connection: ConnectionId,
        opener: Opener,
        stream: &Arc<Stream>,
    ) -> Result<InboxKey, AddError> {
        let reader = Reader { stream: stream.clone(), task: None };
        let key = self.with_inboxes(|inboxes, tasks| inboxes.add(peer, connection, opener, reader, tasks))?;
        self.node.spawn("channel from a peer", read(self.clone(), key, connection, stream.clone()));
        Ok(key)
    }

    fn accepted(&self, peer: PeerId, connection: ConnectionId, stream: &Stream) {
        if self.mode == Mode::Named {
            // This end sends nothing on the stream. Finishing tells the peer that messages are accepted.
            let _ = stream.finish_writing();
        }
        let outgoing = self.lock_peers().of.get(&peer).cloned();
        if let Some(outgoing) = outgoing {
            outgoing.note_inbound();
            if outgoing.take_unread(connection, self.node.runtime().now()) {
                self.report_lost(peer, Epoch::of(connection));
            }
        }
    }

    /// Handles a peer's reset of a stream on which this end sent messages and received none.
    ///
    /// If the peer has opened a stream of its own, it uses that one, and has not read the messages.
    fn reset_unread(&self, peer: PeerId, connection: ConnectionId) {
        let now = self.node.runtime().now();
        let outgoing = self.lock_peers().of.get(&peer).cloned();
        // Noted before the streams are checked, so that a stream accepted in between finds the note.
        outgoing.iter().for_each(|outgoing| outgoing.note_unread(connection, now));
        if self.lock_inbound().inboxes.has_remote_stream(&peer, connection)
            && outgoing.is_none_or(|outgoing| outgoing.take_unread(connection, now))
        {
            self.report_lost(peer, Epoch::of(connection));
        }
    }

    /// Reports that a message of a peer exceeded the limit.
    pub(super) fn report_too_long(&self, peer: PeerId, connection: ConnectionId) {
        self.refusals.tell(&self.node, (peer, connection), &self.protocol, self.options.config.max_message_len);
    }

    /// Tells the sending task that the stream to send on may have changed.
    fn wake_sender(&self, peer: &PeerId) {
        let outgoing = self.lock_peers().of.get(peer).cloned();
        if let Some(outgoing) = outgoing {
            outgoing.wake_task();
        }
    }

    /// Reports that a message to `peer` was being sent when its stream was lost.
    pub(super) fn report_lost(&self, peer: PeerId, epoch: Epoch) {
        self.with_inboxes(|inboxes, tasks| inboxes.report_lost(peer, epoch, tasks));
    }

    /// Runs `f` on the received messages, then wakes the tasks concerned.
    #[inline]
    pub(super) fn with_inboxes<T>(&self, f: impl FnOnce(&mut Inboxes<Reader>, &mut Tasks<'_>) -> T) -> T {
        let mut woken = Woken::default();
        let result = self.lock_inbound().with(&mut woken, f);
        woken.wake();
        result
    }
}
