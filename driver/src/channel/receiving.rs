//! Hands received messages to the application.

use std::task::{Context, Poll};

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
        let channel = self.channel;
        loop {
            let mut is_closed = false;
            let taken = channel.with_inboxes(|inboxes, tasks| {
                let taken = inboxes.recv(tasks);
                is_closed = inboxes.is_closed();
                if taken.is_none() && !is_closed {
                    tasks.receivers.wait(&mut self.key, cx.waker());
                }
                taken
            });
            let (key, connection, Message { epoch, body }) = match taken {
                Some(Delivery::Message { key, connection, message }) => (key, connection, message),
                Some(Delivery::Lost { peer, epoch }) => return Poll::Ready(Some(Received::Lost { peer, epoch })),
                None if is_closed => return Poll::Ready(None),
                None => return Poll::Pending,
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
}

impl Drop for Receiving<'_> {
    #[inline]
    fn drop(&mut self) {
        if self.key.is_some() {
            self.channel.lock_inbound().receivers.forget(self.key);
        }
    }
}
