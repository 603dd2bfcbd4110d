//! A stream whose messages are serde types.

use std::{fmt, future::poll_fn, marker::PhantomData};

use bytes::Bytes;
use septa_core::{
    Format, FormatError,
    channel::message::{self, MessageReader, TooLong},
    connection::{ReadError, WriteError},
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
    /// The rest of a message whose `send` was dropped.
    unsent: Bytes,
    types: PhantomData<fn(&S) -> R>,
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
}

impl Stream {
    /// Makes the stream send values of the type `S`, and receive values of the type `R`.
    pub fn typed<S: ?Sized, R>(self, format: Format) -> TypedStream<S, R> {
        TypedStream {
            stream: self,
            format,
            reader: MessageReader::new(MAX_MESSAGE_LEN),
            unsent: Bytes::new(),
            types: PhantomData,
        }
    }
}

impl<S: Serialize + ?Sized, R> TypedStream<S, R> {
    /// Sends a value. Returns once it is queued; waits while the peer does not read.
    ///
    /// If the future is dropped, the next call may still send the value, but never a part of it.
    ///
    /// # Errors
    /// See [`TypedStreamError`].
    pub async fn send(&mut self, value: &S) -> Result<(), TypedStreamError> {
        let body = self.format.encode(value).map_err(TypedStreamError::Unencodable)?;
        let message = message::encode(&[&body], MAX_MESSAGE_LEN)?;

        self.stream.write_chunk(&mut self.unsent).await?;
        self.unsent = message.into();
        self.stream.write_chunk(&mut self.unsent).await?;
        self.stream.shared.flush();
        Ok(())
    }
}

impl<S: ?Sized, R: DeserializeOwned> TypedStream<S, R> {
    /// Waits for the next value. `None` once the peer has finished its half. Dropping the future loses nothing.
    ///
    /// # Errors
    /// See [`TypedStreamError`]. A stream that is cut off is an error, so a part is never taken for the whole.
    pub async fn recv(&mut self) -> Result<Option<R>, TypedStreamError> {
        loop {
            // Later messages stay in the stream, so that the node reports them if they are dropped.
            let wanted = self.reader.wanted();
            let read = poll_fn(|cx| self.stream.budgeted(cx, |cx| self.stream.poll_read_up_to(cx, wanted)));
            let Some(mut chunk) = read.await? else {
                self.reader.handle_eof()?;
                return Ok(None);
            };

            if let Some(body) = self.reader.handle_chunk(&mut chunk)? {
                return decode(self.format, &body).map(Some).map_err(TypedStreamError::Undecodable);
            }
        }
    }
}

impl<S: ?Sized, R> TypedStream<S, R> {
    /// Tells the peer that no further value follows. Call it before the stream is dropped, as for a [`Stream`].
    ///
    /// # Errors
    /// This half has already ended.
    pub fn finish(&mut self) -> Result<(), WriteError> {
        self.stream.finish()
    }

    /// Returns the stream of bytes, for `reset` and `set_priority`. Do not read or write it.
    pub fn untyped_mut(&mut self) -> &mut Stream {
        &mut self.stream
    }
}

impl<S: ?Sized, R> fmt::Debug for TypedStream<S, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TypedStream").field(&self.stream).field(&self.format).finish()
    }
}
