//! Queues messages for a peer, with or without waiting for room.

use std::{future::poll_fn, sync::Arc, task::Poll};

use septa_core::{
    PeerId,
    channel::{DropReason, Payload, PushError, Pushed, Ticket, message::TooLong},
};

use super::{
    ChannelShared, SendError, TrySendError,
    form::Encoded,
    outgoing::{Gone, Outgoing},
};

/// Longest message that is copied under the lock that all peers share, in bytes.
const MAX_SHORT_LEN: usize = 1024;

/// A sender's position in the wait queue of one peer.
struct Place {
    outgoing: Arc<Outgoing>,
    ticket: Option<Ticket>,
}

impl Drop for Place {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket.take() {
            self.outgoing.with(|state| {
                state.senders.remove(&ticket);
                #[cfg(not(septa_mutant = "place-in-line-lost"))]
                state.outbox.leave(ticket);
            });
        }
    }
}

/// The result of an attempt to queue a message.
enum Outcome {
    /// The queue was drained and removed meanwhile: look up the current one.
    Again,
    /// The peer was given up while the sender waited.
    GivenUp,
    Done(Result<Pushed, PushError>),
}

/// Queues a short message in the usual case: the peer's task is running, and its queue has room and is not locked.
///
/// Keeping the peers locked saves counting a reference to the queue. `None` changes nothing: [`send`] and [`try_send`]
/// handle every case.
#[inline]
pub(super) fn push_short(channel: &ChannelShared, peer: &PeerId, message: &Encoded<'_>) -> Option<Pushed> {
    if message.len > channel.options.config.max_message_len.min(MAX_SHORT_LEN) {
        return None;
    }
    let peers = channel.lock_peers();
    if channel.is_closed() {
        return None;
    }
    let (pushed, task) = peers.of.get(peer)?.push_now(message.payload())?;
    drop(peers);
    if let Some(task) = task {
        task.wake();
    }
    Some(pushed)
}

pub(super) async fn send(
    channel: &Arc<ChannelShared>,
    peer: PeerId,
    message: &Encoded<'_>,
) -> Result<Pushed, SendError> {
    channel.check_len(peer, message)?;
    loop {
        let mut place = Place { outgoing: channel.outgoing(peer)?, ticket: None };
        let outcome = poll_fn(|cx| {
            let Place { outgoing, ticket } = &mut place;
            let (outcome, must_start) = outgoing.with(|state| {
                match state.gone {
                    Some(Gone::GivenUp) if ticket.take().is_some() => return (Poll::Ready(Outcome::GivenUp), false),
                    Some(_) => {
                        *ticket = None;
                        return (Poll::Ready(Outcome::Again), false);
                    }
                    None => {}
                }
                let outcome = match state.outbox.enter(ticket, message.payload()) {
                    Err(PushError::Full) => {
                        if let Some(ticket) = ticket {
                            state.senders.insert(*ticket, cx.waker().clone());
                        }
                        Poll::Pending
                    }
                    outcome => Poll::Ready(Outcome::Done(outcome)),
                };
                (outcome, state.must_start())
            });
            if must_start {
                outgoing.start(channel);
            }
            outcome
        })
        .await;
        match outcome {
            Outcome::Again => {}
            Outcome::GivenUp => return Err(channel.given_up(peer)),
            Outcome::Done(outcome) => return outcome.map_err(|error| channel.send_error(peer, error)),
        }
    }
}

pub(super) fn try_send(
    channel: &Arc<ChannelShared>,
    peer: PeerId,
    message: &Encoded<'_>,
) -> Result<Pushed, TrySendError> {
    channel.check_len(peer, message)?;
    loop {
        let outgoing = channel.outgoing(peer)?;
        let (outcome, must_start) = outgoing.with(|state| match state.gone {
            Some(_) => (None, false),
            None => (Some(state.outbox.push(message.payload())), state.must_start()),
        });
        if must_start {
            outgoing.start(channel);
        }
        match outcome {
            None => {}
            Some(Err(PushError::Full)) => return Err(TrySendError::Full { peer, channel: channel.protocol.clone() }),
            Some(outcome) => return Ok(outcome.map_err(|error| channel.send_error(peer, error))?),
        }
    }
}

pub(super) async fn ready(channel: &Arc<ChannelShared>, peer: PeerId) -> Result<(), SendError> {
    let Some(outgoing) = channel.find(peer)? else { return channel.check_open() };
    let mut waiting = Waiting { outgoing: &outgoing, key: None };
    poll_fn(|cx| {
        let Waiting { outgoing, key } = &mut waiting;
        outgoing.with(|state| {
            if state.gone.is_some() || state.outbox.is_ready() || channel.is_closed() {
                return Poll::Ready(());
            }
            state.ready.wait(key, cx.waker());
            Poll::Pending
        })
    })
    .await;
    channel.check_open()
}

/// A future's entry among those that wait for room.
struct Waiting<'a> {
    outgoing: &'a Outgoing,
    key: Option<u64>,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if self.key.is_some() {
            self.outgoing.with(|state| state.ready.forget(self.key));
        }
    }
}

impl ChannelShared {
    /// Converts a message to its wire form.
    #[inline]
    pub(super) fn encode<'m>(&self, message: Payload<'m>) -> Encoded<'m> {
        self.form.encode(message, self.options.config.max_message_len)
    }

    fn check_open(&self) -> Result<(), SendError> {
        if self.is_closed() { Err(SendError::Closed { channel: self.protocol.clone() }) } else { Ok(()) }
    }

    /// Refuses a message that is too long, before a queue is created for the peer.
    fn check_len(&self, peer: PeerId, message: &Encoded<'_>) -> Result<(), SendError> {
        let (len, max) = (message.len, self.options.config.max_message_len);
        if len <= max {
            return Ok(());
        }
        self.lock_peers().past.dropped.add(DropReason::TooLong, 1);
        Err(self.send_error(peer, PushError::TooLong(TooLong { len, max })))
    }

    fn given_up(&self, peer: PeerId) -> SendError {
        if self.is_closed() {
            return SendError::Closed { channel: self.protocol.clone() };
        }
        SendError::PeerGone { peer, channel: self.protocol.clone(), kept: self.options.keep }
    }

    fn send_error(&self, peer: PeerId, error: PushError) -> SendError {
        let channel = self.protocol.clone();
        match error {
            PushError::TooLong(error) => SendError::TooLong { peer, channel, error },
            PushError::TooManyWaiting => SendError::TooManyWaiting { peer, channel },
            _ => SendError::Closed { channel },
        }
    }
}
