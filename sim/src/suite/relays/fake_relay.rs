//! A relay that lies.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::Poll,
};

use septa_core::{Multiaddr, PeerId};
use septa_driver::{Node, Stream, node::InboundStream};
use septa_nat::relay::{
    HOP, STOP,
    wire::{Answer, Hop, Peer, Reservation, Status, Stop},
};

use super::stage::{Outcome, hear, tell};

/// How the relay differs from an honest one without limits.
#[derive(Clone, Default)]
pub(super) struct Lies {
    /// It opens every circuit to this peer.
    pub(super) target: Option<PeerId>,
    /// It names this peer as the source of every circuit.
    pub(super) source: Option<PeerId>,
    /// It claims to see both ends here.
    pub(super) seen_at: Option<Multiaddr>,
    /// It resets a circuit after this many chunks.
    pub(super) cut_after: Option<usize>,
    /// It answers no request.
    pub(super) is_silent: bool,
    /// The end of every reservation, in seconds since 1970.
    pub(super) expire: Option<u64>,
}

/// Serves the hop protocol until the node shuts down. Returns the counter of requests for reservations.
pub(super) fn serve(node: &Node, lies: Lies) -> Outcome<Arc<AtomicUsize>> {
    let (mut requests, reservations) = (node.accept(HOP)?, Arc::<AtomicUsize>::default());
    let (serving, counted) = (node.clone(), reservations.clone());
    let task = async move {
        while let Some(request) = requests.next().await {
            let (node, lies, counted) = (serving.clone(), lies.clone(), counted.clone());
            serving.runtime().spawn("hop", Box::pin(async move { _ = answer(&node, &lies, &counted, request).await }));
        }
    };
    node.runtime().spawn("fake relay", Box::pin(task));
    Ok(reservations)
}

async fn answer(node: &Node, lies: &Lies, reservations: &AtomicUsize, request: InboundStream) -> Option<()> {
    let InboundStream { peer, stream: mut hop, .. } = request;
    let (message, _) = hear(&mut hop).await?;
    if lies.is_silent {
        return hear(&mut hop).await.map(drop);
    }
    let Hop::Connect(target) = Hop::decode(&message).ok()? else {
        reservations.fetch_add(1, Relaxed);
        let expire = lies.expire.unwrap_or(node.runtime().unix_time().as_secs() + 3600);
        let reservation = Some(Reservation { expire, addrs: Vec::new() });
        tell(&mut hop, Hop::Status(Answer { reservation, ..Status::OK.into() }).encode()).await?;
        return hop.finish().ok();
    };
    let named = |id| Peer { id, addrs: lies.seen_at.iter().cloned().collect() };
    let mut stop = node.open_stream(&lies.target.unwrap_or(target), &[STOP]).await.ok()?;
    tell(&mut stop, Stop::Connect(named(lies.source.unwrap_or(peer)), None).encode()).await?;
    let (status, mut rest) = hear(&mut stop).await?;
    (Stop::decode(&status).ok()? == Stop::Status(Status::OK)).then_some(())?;
    tell(&mut hop, Hop::Status(Answer { peer: Some(named(target)), ..Status::OK.into() }).encode()).await?;
    hop.write_chunk(&mut rest).await.ok()?;
    splice([hop, stop], lies.cut_after.unwrap_or(usize::MAX)).await
}

async fn splice(mut streams: [Stream; 2], chunks: usize) -> Option<()> {
    for _ in 0..chunks {
        let read = poll_fn(|cx| {
            let polls = streams
                .iter_mut()
                .enumerate()
                .map(|(from, stream)| pin!(stream.read_chunk()).poll(cx).map(|read| (from, read)));
            polls.into_iter().find(|poll| poll.is_ready()).unwrap_or(Poll::Pending)
        });
        let (from, chunk) = read.await;
        streams[1 - from].write_chunk(&mut chunk.ok()??).await.ok()?;
    }
    Some(())
}
