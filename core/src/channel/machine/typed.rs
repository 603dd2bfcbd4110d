//! Receives messages that are serde types.

use serde::de::DeserializeOwned;

use super::{Channel, Malformed, Rejection};
use crate::{Format, PeerId, channel::inboxes::Delivery};

impl Channel {
    /// Works like [`recv`](Self::recv), and decodes the message. The sender passes [`Format::encode`] to
    /// [`try_send`](Self::try_send).
    ///
    /// A message that is not a `T` is rejected, together with the later ones that its sender has in flight. This node
    /// reports [`Undecodable`](crate::node::Event::Undecodable), and the sender's node reports the messages as
    /// [`Undelivered`](crate::node::Event::Undelivered). Other peers are not affected.
    ///
    /// It skips [`Received::Lost`](super::Received::Lost), because `Undelivered` reports each loss.
    pub fn recv_as<T: DeserializeOwned>(&mut self, format: Format) -> Option<(PeerId, T)> {
        loop {
            let Delivery::Message { key, connection, message } = self.recv_encoded()? else { continue };
            match self.codec.decode(message.body).map(|body| format.decode(&body)) {
                Ok(Ok(value)) => return Some((key.peer(), value)),
                Ok(Err(error)) => {
                    self.reject(&key, connection, &Malformed { is_too_long: false });
                    self.rejected.insert((key.peer(), connection), Rejection::Undecodable(error));
                }
                Err(malformed) => self.reject(&key, connection, &malformed),
            }
        }
    }
}
