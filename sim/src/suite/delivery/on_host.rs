//! A channel on a `Host`. A blocked call is repeated only after its event, so a missing event stalls the run.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    pin::pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use septa_core::{
    Host, Multiaddr, PeerId,
    channel::{self, Channel, ChannelOptions, Flush, OutboxStats, Received},
    host::{Event, Running},
    node::{self, Intent},
};
use septa_driver::{EventLoop, runtime::Runtime};

use super::scheduler::{Fallible, NAME, Output, Scheduler, Setup};
use crate::suite::hosted;

pub(super) struct OnHost {
    runtime: Arc<dyn Runtime>,
    local: PeerId,
    host: Host,
    sockets: EventLoop,
    channel: Running<Channel>,
    is_readable: bool,
    full: BTreeSet<PeerId>,
    flushes: BTreeMap<PeerId, Flush>,
    outputs: VecDeque<Output>,
    is_closed: bool,
    is_shutting_down: bool,
}

impl OnHost {
    pub(super) async fn start(setup: Setup) -> Fallible<Self> {
        let Setup { runtime, identity, transport, addr, connection, options } = setup;
        let local = identity.peer_id();
        let (mut host, sockets) = hosted::start(&runtime, identity, (transport, addr), connection).await?;
        let channel = host.run(runtime.now(), Channel::named(local, NAME, options)?)?;
        Ok(Self {
            runtime,
            local,
            host,
            sockets,
            channel,
            is_readable: false,
            full: BTreeSet::new(),
            flushes: BTreeMap::new(),
            outputs: VecDeque::new(),
            is_closed: false,
            is_shutting_down: false,
        })
    }

    fn handle_channel_events(&mut self, cx: &mut Context<'_>) {
        while let Some(event) = self.host.next_event(self.channel) {
            cx.waker().wake_by_ref();
            match event {
                channel::Event::Readable => self.is_readable = true,
                channel::Event::Ready(peer) => _ = self.full.remove(&peer),
                channel::Event::Flushed(peer) => self.poll_flush(peer),
                channel::Event::Closed => self.is_closed = true,
                _ => {}
            }
        }
    }

    fn poll_flush(&mut self, peer: PeerId) {
        if let Some(flush) = self.flushes.get(&peer)
            && let Poll::Ready(outcome) = self.host[self.channel].poll_flush(*flush)
        {
            self.flushes.remove(&peer);
            self.outputs.push_back(Output::Flushed(peer, outcome));
        }
    }
}

impl Scheduler for OnHost {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Output> {
        loop {
            let returned = self.host[self.channel].take_returned().map(Output::Returned);
            if let Some(output) = returned.or_else(|| self.outputs.pop_front()) {
                return Poll::Ready(output);
            }
            let event = pin!(self.sockets.next(&mut self.host)).poll(cx);
            if event.is_pending() && self.is_closed && !self.is_shutting_down {
                return Poll::Ready(Output::Closed);
            }
            match ready!(event) {
                Event::Machine { .. } => self.handle_channel_events(cx),
                Event::Node(node::Event::Undelivered(report)) => self.outputs.push_back(Output::Report(report)),
                Event::ShutDown => self.outputs.push_back(Output::ShutDown),
                _ => {}
            }
        }
    }

    fn connect(&mut self, peer: PeerId, addr: Multiaddr) -> bool {
        let now = self.runtime.now();
        let is_connected = self.host.connection_to(&peer).is_some();
        if self.host.node_mut().add_peer(now, peer, &[addr], Intent::Dormant).is_ok() && !is_connected {
            let _ = self.host.node_mut().connect(now, peer);
        }
        is_connected
    }

    fn disconnect(&mut self, peer: PeerId) {
        self.host.node_mut().disconnect(self.runtime.now(), peer);
    }

    fn set_at_least_once(&mut self, is_at_least_once: bool) {
        self.host[self.channel].set_at_least_once(is_at_least_once);
    }

    fn has_room(&mut self, _: &mut Context<'_>, peer: PeerId) -> bool {
        if !self.full.contains(&peer) && self.host[self.channel].check_ready(peer).is_err() {
            self.full.insert(peer);
        }
        !self.full.contains(&peer)
    }

    fn try_send(&mut self, peer: PeerId, message: Vec<u8>) -> bool {
        self.host[self.channel].try_send(peer, message).is_ok()
    }

    fn recv(&mut self, _: &mut Context<'_>) -> Option<Received> {
        let received = if self.is_readable { self.host[self.channel].recv() } else { None };
        self.is_readable = received.is_some();
        received
    }

    fn flush(&mut self, peer: PeerId) {
        self.flushes.insert(peer, self.host[self.channel].flush(peer));
        self.poll_flush(peer);
    }

    fn stats(&self) -> OutboxStats {
        self.host[self.channel].totals().0
    }

    fn close(&mut self) {
        self.host[self.channel].close();
    }

    fn reopen(&mut self, options: ChannelOptions) -> Fallible<()> {
        let now = self.runtime.now();
        self.host.stop(now, self.channel);
        self.channel = self.host.run(now, Channel::named(self.local, NAME, options)?)?;
        self.is_closed = false;
        self.full.clear();
        Ok(())
    }

    fn shutdown(&mut self, deadline: Duration) {
        self.is_shutting_down = true;
        self.host.shutdown_gracefully(self.runtime.now(), deadline);
    }
}
