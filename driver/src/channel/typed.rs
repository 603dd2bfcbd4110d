//! A channel whose messages are a serde type.

use std::{fmt, marker::PhantomData, sync::Once};

use septa_core::{Format, PeerId, node::Undelivered};
use serde::{Serialize, de::DeserializeOwned};

use super::{Channel, ChannelError, ChannelShared, Pushed, SendError, TrySendError};
use crate::{Node, decoding::decode};

/// A [`Channel`] whose messages have the type `T`. Cheap to clone.
///
/// Each accepted message reaches the peer's application once and in order, also across reconnects, or the node reports
/// it as [`Undelivered`]. Dropping the last clone closes the channel.
///
/// ```
/// # use septa_core::{Format, PeerId};
/// # use septa_driver::Node;
/// async fn chat(node: &Node, friend: PeerId) -> Result<(), Box<dyn std::error::Error>> {
///     let chat = node.typed_channel::<String>("chat", Format::Cbor)?;
///     chat.send(friend, &"hello".to_owned()).await?;
///
///     while let Some((peer, line)) = chat.recv().await {
///         println!("{peer}: {line:?}");
///     }
///     Ok(())
/// }
/// ```
pub struct TypedChannel<T> {
    channel: Channel,
    format: Format,
    /// Only a handle that sends tells the channel its format.
    declaration: Once,
    message: PhantomData<fn(T) -> T>,
}

/// # Typed channels
impl Node {
    /// Opens the channel `name` for messages of the type `T`. For other options, see [`Channel::typed`].
    ///
    /// # Errors
    /// See [`ChannelError`].
    pub fn typed_channel<T>(&self, name: &str, format: Format) -> Result<TypedChannel<T>, ChannelError> {
        Ok(self.channel(name)?.typed(format))
    }
}

impl Channel {
    /// Gives the messages of this channel the type `T`. It keeps its protocol and its options.
    pub fn typed<T>(self, format: Format) -> TypedChannel<T> {
        TypedChannel { channel: self, format, declaration: Once::new(), message: PhantomData }
    }
}

impl<T: Serialize> TypedChannel<T> {
    /// Sends a message to a peer, as [`Channel::send`] does. Returns once it is queued; waits while the queue is full.
    ///
    /// # Errors
    /// See [`SendError`]. Nothing was sent.
    pub fn send<'a>(
        &'a self,
        peer: PeerId,
        message: &T,
    ) -> impl Future<Output = Result<Pushed, SendError>> + Send + use<'a, T> {
        let body = self.encode(message);
        async move { self.channel.send(peer, body?).await }
    }

    /// Queues a message for a peer without waiting.
    ///
    /// # Errors
    /// See [`TrySendError`]. Nothing was sent.
    pub fn try_send(&self, peer: PeerId, message: &T) -> Result<Pushed, TrySendError> {
        self.channel.try_send(peer, self.encode(message)?)
    }

    fn encode(&self, message: &T) -> Result<Vec<u8>, SendError> {
        self.declaration.call_once(|| self.channel.shared.machine.with(|channel| channel.declare_format(self.format)));
        self.format.encode(message).map_err(SendError::Unencodable)
    }
}

impl<T: DeserializeOwned> TypedChannel<T> {
    /// Waits for the next message of any peer, and returns it with its sender.
    ///
    /// `None` means that the channel is closed or the node has shut down, and that every received message was taken.
    /// Several tasks can call this at once. Dropping the future loses nothing.
    ///
    /// A message that is not a `T`, or was sent in another format, is skipped. This node reports
    /// [`Undecodable`](septa_core::node::Event::Undecodable). The sender's [`flush`](Self::flush) fails, and its channel
    /// [hands the message back](Channel::take_returned). That, and the check of the format, need a named channel.
    pub async fn recv(&self) -> Option<(PeerId, T)> {
        let ChannelShared { machine, codecs, .. } = &*self.channel.shared;
        loop {
            let mut loan = self.channel.take(|channel| channel.lend(self.format)).await?;
            let decoded = match codecs {
                None => loan.decode(None, decode),
                Some(codecs) => codecs.with(|codec| loan.decode(Some(codec), decode)),
            };
            machine.with(|channel| channel.end_loan(loan));
            if decoded.is_some() {
                return decoded;
            }
        }
    }
}

impl<T> TypedChannel<T> {
    /// Waits until the peer's application has taken every message that was accepted for it so far.
    ///
    /// # Errors
    /// See [`Channel::flush`].
    pub async fn flush(&self, peer: PeerId) -> Result<(), Undelivered> {
        self.channel.flush(peer).await
    }

    /// Returns the channel of bytes, which has the counters, the settings, the returned messages and `close`.
    pub fn untyped(&self) -> &Channel {
        &self.channel
    }
}

impl<T> Clone for TypedChannel<T> {
    fn clone(&self) -> Self {
        self.channel.clone().typed(self.format)
    }
}

impl<T> fmt::Debug for TypedChannel<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TypedChannel").field(self.channel.protocol()).field(&self.format).finish()
    }
}
