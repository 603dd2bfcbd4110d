//! Asks a full peer again for a stream, by the core's [rule](open_retry_delay).

use std::{
    collections::BTreeMap,
    future::poll_fn,
    slice,
    sync::{Mutex, MutexGuard, PoisonError},
    task::{Poll, Waker},
};

use septa_core::{
    PeerId, ProtocolId,
    connection::{RefuseReason, codes::stream::RESOURCE_LIMIT, open_retry_delay},
};

use super::{Node, OpenError};
use crate::{connection::Stream, error::OpenStreamError};

impl Node {
    /// Opens a stream, and waits until the peer has agreed. Nothing is written by then, so asking again is safe.
    pub(super) async fn open_negotiated(&self, peer: PeerId, protocol: &ProtocolId) -> Result<Stream, OpenError> {
        let protocols = slice::from_ref(protocol);
        let mut stream = self.open_stream(&peer, protocols).await?;
        let mut first_refusal = None;
        loop {
            let error = match stream.negotiated().await {
                Ok(_) => return Ok(stream),
                Err(error @ OpenStreamError::Refused(RefuseReason::Reset(RESOURCE_LIMIT))) => error,
                // A handler's reset has overtaken the agreement. The first read reports it, as it otherwise would.
                Err(OpenStreamError::Refused(RefuseReason::Reset(_))) => return Ok(stream),
                Err(error) => return Err(OpenError::Stream { peer, error }),
            };
            drop(stream);

            let now = self.shared.now();
            let waited = now.saturating_duration_since(*first_refusal.get_or_insert(now));
            let delay = open_retry_delay(RESOURCE_LIMIT, waited).ok_or(OpenError::Stream { peer, error })?;

            let _turn = self.shared.retries.turn(peer).await;
            if self.connection(&peer).is_some() {
                self.runtime().sleep(delay).await;
            }
            stream = self.open_stream(&peer, protocols).await?;
        }
    }
}

/// The calls that wait to ask again, by peer and place. Bounded by the futures that exist: each removes itself.
#[derive(Default)]
pub(super) struct Retries(Mutex<Queue>);

type Queue = BTreeMap<(PeerId, u64), Waker>;

impl Retries {
    /// Waits until all earlier calls for `peer` have dropped their turns.
    async fn turn(&self, peer: PeerId) -> Turn<'_> {
        let turn = self.enqueue(peer);
        poll_fn(|cx| {
            let mut queue = self.lock();
            queue.insert((peer, turn.place), cx.waker().clone());
            let is_first = queue.range((peer, 0)..(peer, turn.place)).next().is_none();
            if is_first { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
        turn
    }

    fn enqueue(&self, peer: PeerId) -> Turn<'_> {
        let mut queue = self.lock();
        let last = queue.range((peer, 0)..=(peer, u64::MAX)).next_back();
        let place = last.map_or(0, |((_, place), _)| place + 1);
        queue.insert((peer, place), Waker::noop().clone());
        Turn { retries: self, peer, place }
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Turn<'a> {
    retries: &'a Retries,
    peer: PeerId,
    place: u64,
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut queue = self.retries.lock();
        queue.remove(&(self.peer, self.place));
        let first = queue.range((self.peer, 0)..=(self.peer, u64::MAX)).next().map(|(_, waker)| waker.clone());
        drop(queue);

        if let Some(waker) = first {
            waker.wake();
        }
    }
}
