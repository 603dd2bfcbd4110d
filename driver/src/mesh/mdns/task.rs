//! The task that connects the mDNS machine to its sockets and to the node.

use std::{
    future::poll_fn,
    iter,
    ops::ControlFlow,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
    time::Duration,
};

use septa_core::{Instant, Multiaddr};
use septa_mesh::mdns::{Config, Event, Mdns, Service};

use super::sockets::Sockets;
use crate::{
    node::{Component, EventFilter, Node, Provenance, Subscription},
    runtime::BoxFuture,
    tasks::yield_now,
    time::Watch,
};

/// How often interfaces and listeners are checked for changes.
const SCAN_INTERVAL: Duration = Duration::from_secs(2);
const NOT_ANNOUNCED: &str =
    "local peers cannot find this node, as it listens on no network; listen on /ip4/0.0.0.0/tcp/0";

/// The state that the task shares with its handle.
#[derive(Default)]
pub(super) struct Shared {
    pub(super) problem: Option<String>,
    pub(super) is_stopped: bool,
    pub(super) task: Option<Waker>,
}

pub(super) fn lock(shared: &Mutex<Shared>) -> MutexGuard<'_, Shared> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) struct Task {
    node: Node,
    mdns: Mdns,
    sockets: Sockets,
    dials: Vec<BoxFuture<'static, Multiaddr>>,
    /// Only its end matters, which is the end of the node.
    events: Subscription,
    shared: Arc<Mutex<Shared>>,
}

impl Task {
    pub(super) fn new(node: Node, config: Config, service: Service, shared: Arc<Mutex<Shared>>) -> Self {
        Self {
            mdns: Mdns::new(config, node.peer_id(), node.runtime().seed()).with_service(service),
            sockets: Sockets::new(node.runtime().clone()),
            dials: Vec::new(),
            events: node.subscribe(EventFilter::new().peer(node.peer_id())),
            node,
            shared,
        }
    }

    pub(super) async fn run(mut self) {
        let mut watch = Watch::new(&**self.node.runtime());
        let (mut next_scan, mut scan_error) = (Instant::EPOCH, None);
        loop {
            if next_scan <= self.now() {
                scan_error = self.scan().await;
                next_scan = self.now().saturating_add(SCAN_INTERVAL);
            }
            let now = self.now();
            while let Some((interface, packet)) = self.mdns.poll_packet(now) {
                let sent = self.sockets.send(interface, &packet).await;
                self.mdns.handle_io(now, interface, sent.map_err(|error| error.to_string()));
            }
            self.update_book(now);
            self.dial(now);
            self.report(scan_error.clone());
            // Under a flood the sockets are always ready.
            yield_now().await;
            let deadline = self.mdns.poll_timeout().map_or(next_scan, |deadline| deadline.min(next_scan));
            if watch.within(deadline, poll_fn(|cx| self.poll_input(cx))).await == Some(ControlFlow::Break(())) {
                break;
            }
        }
        for (interface, goodbye) in self.mdns.shutdown() {
            // Without it, the addresses expire.
            let _ = self.sockets.send(interface, &goodbye).await;
        }
        self.update_book(self.now());
        self.node.component_ended(&Component::Mdns);
    }

    /// Returns the cause of a failure, unless the interfaces of an earlier scan remain.
    async fn scan(&mut self) -> Option<String> {
        let listeners: Vec<_> = self.node.listen_addrs().iter().filter_map(Multiaddr::socket_addr).collect();
        let error = self.sockets.scan(&mut self.mdns, &listeners).await.err()?;
        let has_none = self.mdns.interfaces().next().is_none();
        has_none.then(|| format!("no network for multicast is known: {error}; give a peer's address"))
    }

    fn update_book(&mut self, now: Instant) {
        for event in iter::from_fn(|| self.mdns.poll_event(now)) {
            let _ = self.node.command_core(|core, now| match event {
                // If the book is full, the address is still dialed.
                Event::Found { peer, addr } => _ = core.add_addr(now, peer, &addr, Provenance::Local),
                Event::Expired { peer, addr } => core.withdraw_addr(now, &peer, &addr),
            });
        }
    }

    fn dial(&mut self, now: Instant) {
        while let Some(addr) =
            self.node.with_core(|core| self.mdns.poll_dial(now, |peer| core.connection_to(peer).is_some()))
        {
            let node = self.node.clone();
            self.dials.push(Box::pin(async move {
                // The node publishes the outcome as an event.
                let _ = node.dial_addr(&addr).await;
                addr
            }));
        }
    }

    fn report(&self, scan_error: Option<String>) {
        let failure = scan_error.or_else(|| self.mdns.problem().map(ToString::to_string));
        let hint = || (!self.mdns.is_announcing()).then(|| NOT_ANNOUNCED.to_owned());
        lock(&self.shared).problem = failure.clone().or_else(hint);
        match failure {
            Some(cause) => self.node.component_fails(&Component::Mdns, cause),
            None => self.node.component_works(&Component::Mdns),
        }
    }

    /// Waits until the machine got input or the task must end.
    fn poll_input(&mut self, cx: &mut Context<'_>) -> Poll<ControlFlow<()>> {
        let is_stopped = {
            let mut shared = lock(&self.shared);
            shared.task = Some(cx.waker().clone());
            shared.is_stopped
        };
        let event = pin!(self.events.next()).poll(cx);
        if is_stopped || matches!(event, Poll::Ready(None)) {
            return Poll::Ready(ControlFlow::Break(()));
        }
        let (now, dials) = (self.now(), self.dials.len());
        self.dials
            .retain_mut(|dial| dial.as_mut().poll(cx).map(|addr| self.mdns.handle_dialed(now, &addr)).is_pending());
        if self.sockets.poll_recv(cx, &mut self.mdns).is_ready() || self.dials.len() < dials || event.is_ready() {
            return Poll::Ready(ControlFlow::Continue(()));
        }
        Poll::Pending
    }

    fn now(&self) -> Instant {
        self.node.runtime().now()
    }
}
