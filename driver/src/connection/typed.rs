//! A stream whose messages are serde types.

use std::{
    fmt,
    future::poll_fn,
    marker::PhantomData,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    task::Poll,
};

use septa_core::{
    Format, FormatError,
    channel::message::{self, MessageReader, TooLong},
    connection::{ReadError, WriteError, codes},
};
use serde::{Serialize, de::DeserializeOwned};

use super::Stream;
use crate::decoding::decode;

/// Longest message in bytes, as on a channel. Stops a peer from filling memory with one message.
const MAX_MESSAGE_LEN: usize = 1024 * 1024;

/// A [`Stream`] that sends values of the type `S` and receives values of the type `R`.
///
/// Each value follows its length as a varint, and can have 1 MiB. This server streams its response:
///
/// ```
/// # use septa_core::{AnyError, Format};
/// # fn serve(node: &septa_driver::Node) -> Result<(), AnyError> {
/// node.serve("/words/1", |_peer, stream| async move {
///     let mut stream = stream.typed::<str, String>(Format::Cbor);
///     let text = stream.recv().await?.ok_or("the peer has sent no text")?;
///     for word in text.split_whitespace() {
///         stream.send(word).await?;
///     }
///     Ok(())
/// })?;
/// # Ok(())
/// # }
/// ```
pub struct TypedStream<S: ?Sized, R> {
    stream: Stream,
    format: Format,
    reader: MessageReader,
    is_finished: bool,
    types: PhantomData<fn(&S) -> R>,
}

/// The half of a [split](TypedStream::split) stream that sends.
///
/// [Finish](Self::finish) it before you drop it. Otherwise the peer would wait for more values, so the next `recv` that has
/// to wait resets the stream.
pub struct TypedSender<S: ?Sized> {
    stream: Arc<Stream>,
    is_finished: bool,
    is_sender_given_up: Arc<AtomicBool>,
    format: Format,
    value: PhantomData<fn(&S)>,
}

/// The half of a [split](TypedStream::split) stream that receives.
pub struct TypedReceiver<R> {
    stream: Arc<Stream>,
    /// Whether the other half was dropped unfinished.
    is_sender_given_up: Arc<AtomicBool>,
    format: Format,
    reader: MessageReader,
    value: PhantomData<fn() -> R>,
}

/// A call on a [`TypedStream`] has failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TypedStreamError {
    /// The stream or its connection has ended during `recv`.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The stream or its connection has ended during `send`.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The peer's message is too long, or its stream ends inside one. No further message can be read.
    #[error("the peer's stream has no valid message: {0}")]
    Malformed(#[from] message::Error),
    /// The value was not sent, and the stream is still usable.
    #[error("{0}; split it, and hold binary data in `septa::Bytes`")]
    TooLong(#[from] TooLong),
    /// The value was not sent, and the stream is still usable.
    #[error("the value cannot be encoded as {0}")]
    Unencodable(FormatError),
    /// One message was skipped, and the stream is still usable.
    #[error("the peer's message cannot be decoded from {0}")]
    Undecodable(FormatError),
    /// The [`TypedSender`] was dropped unfinished, so the stream is reset.
    #[error("the sending half was dropped unfinished; call its `finish` first")]
    Unfinished,
}

impl Stream {
    /// Makes the stream send values of the type `S`, and receive values of the type `R`.
    pub fn typed<S: ?Sized, R>(self, format: Format) -> TypedStream<S, R> {
        let reader = MessageReader::new(MAX_MESSAGE_LEN);
        TypedStream { stream: self, format, reader, is_finished: false, types: PhantomData }
    }
}

impl<S: Serialize + ?Sized, R> TypedStream<S, R> {
    /// Sends a value. Returns once it is queued; waits while the peer does not read.
    ///
    /// If the future is dropped, nothing of the value is sent. To receive meanwhile, [split](Self::split) the stream.
    ///
    /// # Errors
    /// See [`TypedStreamError`].
    pub async fn send(&mut self, value: &S) -> Result<(), TypedStreamError> {
        send(&self.stream, self.format, value).await
    }
}

impl<S: ?Sized, R: DeserializeOwned> TypedStream<S, R> {
    /// Waits for the next value. `None` once the peer has finished its half. Dropping the future loses nothing.
    ///
    /// # Errors
    /// See [`TypedStreamError`]. A stream that is cut off is an error, so a part is never taken for the whole.
    pub async fn recv(&mut self) -> Result<Option<R>, TypedStreamError> {
        recv(&self.stream, self.format, &mut self.reader).await
    }
}

impl<S: ?Sized, R> TypedStream<S, R> {
    /// Tells the peer that no further value follows. Call it before the stream is dropped, as for a [`Stream`].
    ///
    /// # Errors
    /// This half has already ended.
    pub fn finish(&mut self) -> Result<(), WriteError> {
        self.is_finished = true;
        self.stream.finish()
    }

    /// Waits until the peer's node has all values so far; see [`Stream::confirmed`].
    ///
    /// # Errors
    /// Some may not have arrived.
    pub async fn confirmed(&mut self) -> Result<(), WriteError> {
        self.stream.confirmed().await
    }

    /// Waits until the peer is gone; see [`Stream::cancelled`].
    pub fn cancelled(&self) -> impl Future<Output = ()> + Send + use<S, R> {
        self.stream.cancelled()
    }

    /// Returns two halves that work at once, in one task or in two. The stream is dropped with the last of them.
    ///
    /// Two peers that both send much need this. Otherwise each would wait in `send` for the other to read.
    #[doc(alias = "into_split")]
    pub fn split(self) -> (TypedSender<S>, TypedReceiver<R>) {
        let Self { stream, format, reader, is_finished, .. } = self;
        let stream = Arc::new(stream);
        let is_sender_given_up = Arc::new(AtomicBool::new(false));
        let sender = TypedSender {
            stream: stream.clone(),
            is_finished,
            is_sender_given_up: is_sender_given_up.clone(),
            format,
            value: PhantomData,
        };
        (sender, TypedReceiver { stream, is_sender_given_up, format, reader, value: PhantomData })
    }

    /// Returns the stream of bytes, for `reset` and `set_priority`. Do not read or write it.
    pub fn untyped_mut(&mut self) -> &mut Stream {
        &mut self.stream
    }
}

impl<S: Serialize + ?Sized> TypedSender<S> {
    /// Works like [`TypedStream::send`].
    ///
    /// # Errors
    /// See [`TypedStreamError`].
    pub async fn send(&mut self, value: &S) -> Result<(), TypedStreamError> {
        send(&self.stream, self.format, value).await
    }
}

impl<S: ?Sized> TypedSender<S> {
    /// Tells the peer that no further value follows.
    ///
    /// # Errors
    /// This half has already ended.
    pub fn finish(&mut self) -> Result<(), WriteError> {
        self.is_finished = true;
        self.stream.finish_writing()
    }

    /// Works like [`TypedStream::confirmed`].
    ///
    /// # Errors
    /// Some values may not have arrived.
    pub async fn confirmed(&mut self) -> Result<(), WriteError> {
        poll_fn(|cx| self.stream.poll_confirmed(cx)).await
    }

    /// Waits until the peer is gone; see [`Stream::cancelled`].
    pub fn cancelled(&self) -> impl Future<Output = ()> + Send + use<S> {
        self.stream.cancelled()
    }

    /// Resets both halves, as [`Stream::reset`] does.
    pub fn reset(&mut self, code: u32) {
        self.stream.cut_off(code);
    }
}

impl<S: ?Sized> Drop for TypedSender<S> {
    fn drop(&mut self) {
        // No reset yet, because a handler that returns now has its stream finished.
        if !self.is_finished {
            self.is_sender_given_up.store(true, SeqCst);
            self.stream.shared.wake_stream(self.stream.id);
        }
    }
}

impl<R: DeserializeOwned> TypedReceiver<R> {
    /// Works like [`TypedStream::recv`].
    ///
    /// # Errors
    /// See [`TypedStreamError`].
    pub async fn recv(&mut self) -> Result<Option<R>, TypedStreamError> {
        let mut next = pin!(recv(&self.stream, self.format, &mut self.reader));
        poll_fn(|cx| match next.as_mut().poll(cx) {
            Poll::Pending if self.is_sender_given_up.load(SeqCst) && self.stream.is_receiving() => {
                self.stream.cut_off(codes::stream::NO_ERROR);
                Poll::Ready(Err(TypedStreamError::Unfinished))
            }
            polled => polled,
        })
        .await
    }
}

async fn send<S: Serialize + ?Sized>(stream: &Stream, format: Format, value: &S) -> Result<(), TypedStreamError> {
    let body = format.encode(value).map_err(TypedStreamError::Unencodable)?;
    let message = message::encode(&[&body], MAX_MESSAGE_LEN)?;
    drop(body);

    poll_fn(|cx| stream.budgeted(cx, |cx| stream.poll_write_whole(cx, &message))).await?;
    stream.shared.flush();
    Ok(())
}

async fn recv<R: DeserializeOwned>(
    stream: &Stream,
    format: Format,
    reader: &mut MessageReader,
) -> Result<Option<R>, TypedStreamError> {
    loop {
        // Later messages stay in the stream, so that the node reports them if they are dropped.
        let wanted = reader.wanted();
        let read = poll_fn(|cx| stream.budgeted(cx, |cx| stream.poll_read_up_to(cx, wanted)));
        let Some(mut chunk) = read.await? else {
            reader.handle_eof()?;
            return Ok(None);
        };

        if let Some(body) = reader.handle_chunk(&mut chunk)? {
            return decode(format, &body).map(Some).map_err(TypedStreamError::Undecodable);
        }
    }
}

impl<S: ?Sized> fmt::Debug for TypedSender<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TypedSender").field(&self.stream).field(&self.format).finish()
    }
}

impl<R> fmt::Debug for TypedReceiver<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TypedReceiver").field(&self.stream).field(&self.format).finish()
    }
}

impl<S: ?Sized, R> fmt::Debug for TypedStream<S, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TypedStream").field(&self.stream).field(&self.format).finish()
    }
}
