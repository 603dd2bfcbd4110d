//! Requests on a `Host`. They are taken only after their event, so a missing event fails the run.

use std::{
    collections::{BTreeMap, VecDeque},
    mem,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use septa_core::{
    Host, PeerId,
    host::{Event, Running},
    node::{self, Intent, Undelivered},
    requests::{self, InboundId, OutboundId, RequestOptions, Requests},
};
use septa_driver::{EventLoop, runtime::Runtime};

use super::scheduler::{Fallible, NAME, Output, PROTOCOL, Scheduler, Setup, TIMEOUT, number_of};
use crate::suite::hosted;

pub(super) struct OnHost {
    runtime: Arc<dyn Runtime>,
    host: Host,
    sockets: EventLoop,
    requests: Running<Requests>,
    taken: BTreeMap<usize, InboundId>,
    calls: BTreeMap<OutboundId, usize>,
    outputs: VecDeque<Output>,
    reports: Vec<Undelivered>,
}

impl OnHost {
    pub(super) async fn start(setup: Setup) -> Fallible<Self> {
        let Setup { runtime, identity, listen, connection, shares_stream, servers } = setup;
        let requests = match shares_stream {
            true => Requests::named(identity.peer_id(), NAME, RequestOptions::default())?,
            false => Requests::typed_with(identity.peer_id(), PROTOCOL, RequestOptions::default())?,
        };
        let (mut host, sockets) = hosted::start(&runtime, identity, listen, connection).await?;
        let requests = host.run(runtime.now(), requests)?;
        for (peer, addr) in servers {
            host.node_mut().add_peer(runtime.now(), peer, &[addr], Intent::Dormant)?;
        }

        Ok(Self {
            runtime,
            host,
            sockets,
            requests,
            taken: BTreeMap::new(),
            calls: BTreeMap::new(),
            outputs: VecDeque::new(),
            reports: Vec::new(),
        })
    }

    fn handle(&mut self, event: requests::Event) {
        match event {
            requests::Event::Incoming => {
                while let Some(request) = self.host[self.requests].next_request() {
                    let call = number_of(&request.body);
                    self.taken.insert(call, request.id);
                    self.outputs.push_back(Output::Request(call));
                }
            }
            requests::Event::Response { id, result } => {
                let call = self.calls.remove(&id).expect("a request has one response");
                self.outputs.push_back(Output::Response(call, result.map(|body| number_of(&body))));
            }
            _ => {}
        }
    }
}

impl Scheduler for OnHost {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Output> {
        loop {
            if let Some(output) = self.outputs.pop_front() {
                return Poll::Ready(output);
            }
            let event = ready!(pin!(self.sockets.next(&mut self.host)).poll(cx));
            match event {
                Event::Machine { .. } => {
                    while let Some(event) = self.host.next_event(self.requests) {
                        self.handle(event);
                    }
                }
                Event::Node(node::Event::Undelivered(report)) => self.reports.push(report),
                Event::ShutDown => return Poll::Ready(Output::ShutDown(mem::take(&mut self.reports))),
                _ => {}
            }
        }
    }

    fn request(&mut self, server: PeerId, call: usize) {
        match self.host[self.requests].request(self.runtime.now(), server, call.to_string(), TIMEOUT) {
            Ok(id) => _ = self.calls.insert(id, call),
            Err(error) => self.outputs.push_back(Output::Response(call, Err(error))),
        }
    }

    fn respond(&mut self, call: usize) {
        if let Some(id) = self.taken.remove(&call) {
            // The caller may have gone.
            let _ = self.host[self.requests].respond(id, call.to_string());
        }
    }

    fn shutdown(&mut self, deadline: Duration) {
        self.reports.clear();
        self.host.shutdown_gracefully(self.runtime.now(), deadline);
    }
}
