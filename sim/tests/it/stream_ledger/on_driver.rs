//! The streams of an async node.

use std::{
    collections::BTreeMap,
    pin::{Pin, pin},
    task::{Context, Poll},
    time::Duration,
};

use futures_io::{AsyncRead, AsyncWrite};
use septa_core::node::Intent;
use septa_driver::{Node, Stream, node::Subscription, runtime::BoxFuture};

use super::{
    ledger::Side,
    scheduler::{Fallible, Output, Scheduler, Setup, identity, protocol},
};

pub(super) struct OnDriver {
    node: Node,
    events: Subscription,
    coming: BTreeMap<usize, BoxFuture<'static, Stream>>,
    streams: BTreeMap<usize, Stream>,
    cancellations: BTreeMap<usize, BoxFuture<'static, ()>>,
    shutdown: Option<BoxFuture<'static, bool>>,
}

impl OnDriver {
    pub(super) async fn start(setup: &Setup) -> Fallible<Self> {
        let node = Node::builder(identity(setup.side)).build(setup.runtime.clone())?;
        let events = node.events();
        let acceptor = identity(Side::Acceptor).peer_id();

        let mut coming = BTreeMap::<_, BoxFuture<'static, Stream>>::new();
        for number in 0..setup.streams {
            if setup.side == Side::Acceptor {
                let mut incoming = node.accept(protocol(number))?;
                coming.insert(number, Box::pin(async move { incoming.next().await.unwrap().stream }));
            } else {
                let node = node.clone();
                coming.insert(number, Box::pin(async move { node.open(acceptor, protocol(number)).await.unwrap() }));
            }
        }
        match setup.side {
            Side::Acceptor => _ = node.bind(&setup.listen_addr()).await?,
            Side::Opener => node.add_peer(acceptor, &[setup.listen_addr()], Intent::Dormant)?,
        }
        Ok(Self { node, events, coming, streams: BTreeMap::new(), cancellations: BTreeMap::new(), shutdown: None })
    }

    fn stream(&mut self, number: usize) -> &mut Stream {
        self.streams.get_mut(&number).expect("a program uses its stream until it releases it")
    }
}

impl Scheduler for OnDriver {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Output> {
        if let Poll::Ready(Some(event)) = pin!(self.events.next()).poll(cx) {
            return Poll::Ready(Output::Node(event));
        }
        for (&number, coming) in &mut self.coming {
            if let Poll::Ready(stream) = coming.as_mut().poll(cx) {
                self.coming.remove(&number);
                self.streams.insert(number, stream);
                return Poll::Ready(Output::Stream(number));
            }
        }
        if let Some(Poll::Ready(is_ok)) = self.shutdown.as_mut().map(|shutdown| shutdown.as_mut().poll(cx)) {
            self.shutdown = None;
            return Poll::Ready(Output::ShutDown(is_ok));
        }
        Poll::Pending
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, stream: usize, data: &[u8]) -> Poll<Fallible<usize>> {
        Pin::new(self.stream(stream)).poll_write(cx, data).map_err(Into::into)
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, stream: usize, out: &mut [u8]) -> Poll<Fallible<usize>> {
        Pin::new(self.stream(stream)).poll_read(cx, out).map_err(Into::into)
    }

    fn poll_confirmed(&mut self, cx: &mut Context<'_>, stream: usize) -> Poll<Fallible<()>> {
        pin!(self.stream(stream).confirmed()).poll(cx).map_err(Into::into)
    }

    fn poll_cancelled(&mut self, cx: &mut Context<'_>, stream: usize) -> Poll<()> {
        let cancelled = self.stream(stream).cancelled();
        self.cancellations.entry(stream).or_insert_with(|| Box::pin(cancelled)).as_mut().poll(cx)
    }

    fn finish(&mut self, stream: usize) -> Fallible<()> {
        Ok(self.stream(stream).finish()?)
    }

    fn reset(&mut self, stream: usize) {
        self.stream(stream).reset(7);
    }

    fn release(&mut self, stream: usize) {
        self.streams.remove(&stream);
    }

    fn shutdown(&mut self, deadline: Duration) {
        let node = self.node.clone();
        self.shutdown = Some(Box::pin(async move { node.shutdown_gracefully(deadline).await.is_ok() }));
    }
}
