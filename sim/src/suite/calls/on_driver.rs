//! Requests of an async node.

use std::{
    collections::BTreeMap,
    future::pending,
    task::{Context, Poll},
    time::Duration,
};

use septa_core::{Format, PeerId, node::Intent};
use septa_driver::{
    Node,
    requests::{Request, RequestOptions, Requests},
    runtime::BoxFuture,
};

use super::scheduler::{Fallible, NAME, Output, PROTOCOL, Scheduler, Setup, TIMEOUT, number_of};

pub(super) struct OnDriver {
    node: Node,
    requests: Requests,
    next: BoxFuture<'static, Request>,
    taken: BTreeMap<usize, Request>,
    /// The calls, and the shutdown.
    running: Vec<BoxFuture<'static, Output>>,
}

impl OnDriver {
    pub(super) async fn start(setup: Setup) -> Fallible<Self> {
        let node = Node::builder(setup.identity).connection_config(setup.connection).build(setup.runtime)?;
        let requests = match setup.shares_stream {
            true => node.requests(NAME, RequestOptions::default())?,
            false => node.typed_requests::<usize, usize>(PROTOCOL, Format::Json)?.untyped().clone(),
        };
        for (peer, addr) in setup.servers {
            node.add_peer(peer, &[addr], Intent::Dormant)?;
        }

        let (transport, addr) = setup.listen;
        node.bind(&transport.at(addr)).await?;
        let next = Box::pin(next_request(requests.clone()));
        Ok(Self { node, requests, next, taken: BTreeMap::new(), running: Vec::new() })
    }
}

async fn next_request(requests: Requests) -> Request {
    match requests.next().await {
        Some(request) => request,
        None => pending().await,
    }
}

impl Scheduler for OnDriver {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Output> {
        if let Poll::Ready(request) = self.next.as_mut().poll(cx) {
            self.next = Box::pin(next_request(self.requests.clone()));
            let call = number_of(request.body());
            self.taken.insert(call, request);
            return Poll::Ready(Output::Request(call));
        }
        for index in 0..self.running.len() {
            if let Poll::Ready(output) = self.running[index].as_mut().poll(cx) {
                drop(self.running.remove(index));
                return Poll::Ready(output);
            }
        }
        Poll::Pending
    }

    fn request(&mut self, server: PeerId, call: usize) {
        let requests = self.requests.clone();
        self.running.push(Box::pin(async move {
            let response = requests.request(server, call.to_string(), TIMEOUT).await;
            Output::Response(call, response.map(|body| number_of(&body)))
        }));
    }

    fn respond(&mut self, call: usize) {
        if let Some(request) = self.taken.remove(&call) {
            // The caller may have gone.
            let _ = request.respond(call.to_string());
        }
    }

    fn shutdown(&mut self, deadline: Duration) {
        let node = self.node.clone();
        self.running.push(Box::pin(async move {
            let outcome = node.shutdown_gracefully(deadline).await;
            Output::ShutDown(outcome.err().map(|error| error.undelivered).unwrap_or_default())
        }));
    }
}
