//! Hands received messages to the application.

use std::task::{Context, Poll, ready};

use septa_core::channel::{Message, inboxes::Delivery};

use super::{ChannelShared, Received, form::Malformed};

/// One call of [`Channel::recv`](super::Channel::recv), with its entry among the receivers that wait.
pub(super) struct Receiving<'a> {
    channel: &'a ChannelShared,
    key: Option<u64>,
}

impl<'a> Receiving<'a> {
    #[inline]
    pub(super) fn new(channel: &'a ChannelShared) -> Self {
        Self { channel, key: None }
    }

    /// Takes the next event. `None` once the channel is closed and empty.
    #[inline]
    pub(super) fn poll(&mut self, cx: &Context<'_>) -> Poll<Option<Received>> {
        if self.channel.form.is_plain() { self.take(cx, as_it_arrived) } else { self.poll_decoded(cx) }
    }

    #[inline(never)]
    fn poll_decoded(&mut self, cx: &Context<'_>) -> Poll<Option<Received>> {
        let channel = self.channel;
        loop {
            let (key, connection, Message { epoch, body }) = match ready!(self.take(cx, |delivery| delivery)) {
                Some(Delivery::Message { key, connection, message }) => (key, connection, message),
                other => return Poll::Ready(other.map(as_it_arrived)),
            };
            // Inflating takes time, so no lock is held.
            match channel.form.decode(body, channel.options.config.max_message_len) {
                Ok(body) => return Poll::Ready(Some(Received::Message { peer: key.peer(), epoch, body })),
                Err(Malformed { is_too_long }) => {
                    channel.with_inboxes(|inboxes, tasks| inboxes.reject(&key, is_too_long, tasks));
                    if is_too_long {
                        channel.report_too_long(key.peer(), connection);
                    }
                }
            }
        }
    }

    /// Takes the next delivery or waits for it. It is converted under the lock, which saves moving it field by field.
    #[inline]
    fn take<T>(&mut self, cx: &Context<'_>, convert: impl FnOnce(Delivery) -> T) -> Poll<Option<T>> {
        self.channel.with_inboxes(|inboxes, tasks| match inboxes.recv(tasks) {
            Some(delivery) => Poll::Ready(Some(convert(delivery))),
            None if inboxes.is_closed() => Poll::Ready(None),
            None => {
                tasks.receivers.wait(&mut self.key, cx.waker());
                Poll::Pending
            }
        })
    }
}

#[inline]
fn as_it_arrived(delivery: Delivery) -> Received {
    match delivery {
        Delivery::Message { key, message: Message { epoch, body }, .. } => {
            Received::Message { peer: key.peer(), epoch, body }
        }
        Delivery::Lost { peer, epoch } => Received::Lost { peer, epoch },
    }
}

impl Drop for Receiving<'_> {
    #[inline]
    fn drop(&mut self) {
        if self.key.is_some() {
            self.channel.lock_inbound().receivers.forget(self.key);
        }
    }
}
