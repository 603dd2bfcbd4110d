//! A channel of an async node.

use std::{
    collections::BTreeMap,
    task::{Context, Poll},
    time::Duration,
};

use septa_core::{
    Multiaddr, PeerId,
    channel::{ChannelOptions, OutboxStats, Received, Returned},
    node::{Event, Intent},
};
use septa_driver::{Channel, Node, node::Subscription, runtime::BoxFuture};

use super::scheduler::{Fallible, NAME, Output, Scheduler, Setup};

/// A call that is kept while it is pending, because a dropped future wakes no task.
type Call<T> = Option<BoxFuture<'static, T>>;

pub(super) struct OnDriver {
    node: Node,
    channel: Channel,
    next_event: BoxFuture<'static, (Event, Subscription)>,
    returned: Call<Option<Returned>>,
    recv: Call<Option<Received>>,
    ready: BTreeMap<PeerId, Call<bool>>,
    flushes: Vec<BoxFuture<'static, Output>>,
    shutdown: Call<()>,
}

impl OnDriver {
    pub(super) async fn start(setup: Setup) -> Fallible<Self> {
        let node = Node::builder(setup.identity).connection_config(setup.connection).build(setup.runtime)?;
        let channel = node.channel_with(NAME, setup.options)?;
        let next_event = Box::pin(next_event(node.events()));
        node.bind(&setup.transport.at(setup.addr)).await?;
        Ok(Self {
            node,
            channel,
            next_event,
            returned: None,
            recv: None,
            ready: BTreeMap::new(),
            flushes: Vec::new(),
            shutdown: None,
        })
    }
}

impl Scheduler for OnDriver {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Output> {
        let channel = self.channel.clone();
        let returned = poll_call(&mut self.returned, cx, async move { channel.returned().await });
        if let Poll::Ready(Some(message)) = returned {
            return Poll::Ready(Output::Returned(message));
        }
        while let Poll::Ready((event, events)) = self.next_event.as_mut().poll(cx) {
            self.next_event = Box::pin(next_event(events));
            if let Event::Undelivered(report) = event {
                return Poll::Ready(Output::Report(report));
            }
        }
        for index in 0..self.flushes.len() {
            if let Poll::Ready(output) = self.flushes[index].as_mut().poll(cx) {
                drop(self.flushes.remove(index));
                return Poll::Ready(output);
            }
        }
        match &mut self.shutdown {
            Some(shutdown) => shutdown.as_mut().poll(cx).map(|()| Output::ShutDown),
            None => returned.map(|_| Output::Closed),
        }
    }

    fn connect(&mut self, peer: PeerId, addr: Multiaddr) -> bool {
        let is_connected = self.node.connection(&peer).is_some();
        if self.node.add_peer(peer, &[addr], Intent::Dormant).is_ok() && !is_connected {
            let node = self.node.clone();
            self.node.runtime().spawn("dial", Box::pin(async move { drop(node.connect(peer).await) }));
        }
        is_connected
    }

    fn disconnect(&mut self, peer: PeerId) {
        let _ = self.node.disconnect(peer);
    }

    fn set_at_least_once(&mut self, is_at_least_once: bool) {
        self.channel.set_at_least_once(is_at_least_once);
    }

    fn has_room(&mut self, cx: &mut Context<'_>, peer: PeerId) -> bool {
        let channel = self.channel.clone();
        let ready = async move { channel.ready(peer).await.is_ok() };
        poll_call(self.ready.entry(peer).or_default(), cx, ready) == Poll::Ready(true)
    }

    fn try_send(&mut self, peer: PeerId, message: Vec<u8>) -> bool {
        self.channel.try_send(peer, message).is_ok()
    }

    fn recv(&mut self, cx: &mut Context<'_>) -> Option<Received> {
        let channel = self.channel.clone();
        match poll_call(&mut self.recv, cx, async move { channel.recv().await }) {
            Poll::Ready(received) => received,
            Poll::Pending => None,
        }
    }

    fn flush(&mut self, peer: PeerId) {
        let channel = self.channel.clone();
        self.flushes.push(Box::pin(async move { Output::Flushed(peer, channel.flush(peer).await) }));
    }

    fn stats(&self) -> OutboxStats {
        self.channel.totals().0
    }

    fn close(&mut self) {
        self.channel.close();
    }

    fn reopen(&mut self, options: ChannelOptions) -> Fallible<()> {
        self.channel = self.node.channel_with(NAME, options)?;
        self.recv = None;
        self.ready.clear();
        Ok(())
    }

    fn shutdown(&mut self, deadline: Duration) {
        let node = self.node.clone();
        // The ledger takes the losses from the events.
        self.shutdown = Some(Box::pin(async move { drop(node.shutdown_gracefully(deadline).await) }));
    }
}

/// Polls the pending call, or else `new`.
fn poll_call<T>(call: &mut Call<T>, cx: &mut Context<'_>, new: impl Future<Output = T> + Send + 'static) -> Poll<T> {
    let future = call.get_or_insert_with(|| Box::pin(new));
    let mut outcome = future.as_mut().poll(cx);
    // The first poll may only have yielded, and the application takes `Pending` for an empty queue.
    if outcome.is_pending() {
        outcome = future.as_mut().poll(cx);
    }
    if outcome.is_ready() {
        *call = None;
    }
    outcome
}

async fn next_event(mut events: Subscription) -> (Event, Subscription) {
    match events.next().await {
        Some(event) => (event, events),
        None => std::future::pending().await,
    }
}
