//! The loop that moves bytes between a [`Host`] and the sockets of a runtime.

use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context as TaskContext, Poll},
    time::Duration,
};

use septa_core::{
    ConnectionId, Host, Instant,
    connection::DialSecurity,
    host::{Action, Datagrams, Event, Output},
    node::{Endpoints, InvalidValues, Node},
    noise::Credentials,
};
use septa_driver::runtime::{Runtime, Timer};
#[cfg(feature = "quic")]
use septa_quic::Quic;
use septa_tls::Tls;

use super::{
    application::{Application, Setup},
    checks::{Checks, NOT_AGAIN},
    context::{Context, State},
    sockets::{Dial, Listener, Slot, Sockets, Transport, WriteState, failure, multiaddr},
    work::{Shared, Violation, Work},
};

/// Maximum number of reads in one turn of a socket, so that it cannot hold up the others.
const READS: usize = 16;
/// Maximum length of one read.
const READ_LEN: usize = 64 * 1024;
/// How long nothing is accepted after an error such as "too many open files".
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A host with its sockets and its application. Each time the task runs, every ready socket has one turn.
pub(super) struct EventLoop {
    shared: Arc<Shared>,
    host: Host,
    sockets: Sockets,
    #[cfg(feature = "quic")]
    quic: Option<Box<Quic>>,
    application: Box<dyn Application>,
    state: State,
    timer: Box<dyn Timer>,
    /// The deadline of `timer`.
    armed: Option<Instant>,
    /// When to accept again after an error.
    accept_at: Option<Instant>,
    /// Whether the timer may hold the waker of another task.
    has_moved: bool,
    has_started: bool,
    has_ended: bool,
    checks: Option<Box<Checks>>,
}

impl EventLoop {
    pub(super) fn new(
        runtime: Arc<dyn Runtime>,
        shared: Arc<Shared>,
        setup: Setup,
        application: Box<dyn Application>,
    ) -> Result<Self, InvalidValues> {
        let (mut seed, now) = (runtime.seed(), runtime.now());
        let Setup { identity, provider, node, connection, .. } = setup;
        let node = Node::new(node, identity.peer_id(), now, seed.child("node"))?;
        let mut credentials = Credentials::new(&identity, provider.clone(), seed.child("credentials"));
        #[cfg(feature = "quic")]
        let mut quic = None;
        if connection.dial_security != DialSecurity::Noise || shared.has_quic() {
            let tls = Tls::new(Arc::new(identity), provider, seed.child("tls"));
            let tls = Arc::new(tls.aes_instructions(runtime.has_aes_instructions()));
            #[cfg(feature = "quic")]
            if shared.has_quic() {
                quic = Some(Box::new(Quic::new(tls.clone(), seed.child("quic"))));
            }
            credentials = credentials.with_tls(tls);
        }
        Ok(Self {
            #[cfg(feature = "quic")]
            quic,
            checks: shared.is_checked().then(|| Box::new(Checks::new(&connection, shared.has_quic()))),
            host: Host::bare(node, connection, Arc::new(credentials), now),
            sockets: Sockets::default(),
            application,
            timer: runtime.timer(),
            state: State::new(runtime, now, shared.is_checked()),
            shared,
            armed: None,
            accept_at: None,
            has_moved: false,
            has_started: false,
            has_ended: false,
        })
    }

    pub(super) async fn listen(&mut self, addr: SocketAddr) -> io::Result<()> {
        let acceptor = self.state.runtime.listen(addr).await?;
        let addr = acceptor.local_addr()?;
        // Most nodes listen at one address.
        self.state.listening.reserve_exact(1);
        self.state.listening.push(addr);
        self.sockets.insert(Slot::Listening(Box::new(Listener { acceptor, accepted_at: None })));
        #[cfg(feature = "quic")]
        if let Some(quic) = &mut self.quic {
            let socket = self.state.runtime.bind_udp(septa_driver::runtime::UdpBind::unicast(addr)).await?;
            quic.may_fragment(socket.may_fragment());
            self.sockets.insert(Slot::Udp(Box::new((addr, socket))));
            quic.listen(&mut self.host, addr);
        }
        Ok(())
    }

    /// Gives every ready socket one turn. Ready once the host has shut down.
    fn run(&mut self, cx: &mut TaskContext<'_>, work: &mut Work) -> Poll<()> {
        self.has_moved |= self.sockets.ready.take(cx.waker(), &mut work.buffers.ready);
        self.state.now = self.state.runtime.now();
        if !std::mem::replace(&mut self.has_started, true) {
            self.application.started(&mut Context { host: self.host.parts(), state: &mut self.state });
            self.settle(work);
        }
        self.expire(work);
        if work.counts.timers > 0 {
            // Input comes before output, so that a ping and the answer to the peer's ping share a record.
            for turn in 0..work.buffers.ready.indexes.len() {
                self.read_once(work.buffers.ready.indexes[turn] as usize, work);
            }
            self.settle(work);
        }
        for turn in 0..work.buffers.ready.indexes.len() {
            self.take_turn(work.buffers.ready.indexes[turn] as usize, work);
        }
        self.settle(work);
        if let Some(checks) = &self.checks {
            checks.check_settled(&mut self.host, &mut self.state, work);
            self.settle(work);
        }
        if self.has_ended {
            return Poll::Ready(());
        }
        if self.arm(cx) {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    /// Fires the timers that are due: the node's, the application's, then those of the connections.
    fn expire(&mut self, work: &mut Work) {
        let now = self.state.now;
        let is_later = |next: Option<Instant>| next.is_none_or(|next| next > now);
        let is_due = !is_later(self.host.poll_timeout());
        if is_due && !is_later(self.state.alarm) && !is_later(self.host.node().poll_timeout()) {
            self.host.node_mut().handle_timeout(now);
        }
        if self.state.alarm.take_if(|at| *at <= now).is_some() {
            self.application.timer(&mut Context { host: self.host.parts(), state: &mut self.state });
        }
        if is_due {
            self.state.has_used_node = true;
            self.host.handle_timeout_with(now, |id, connection| {
                work.counts.timers += 1;
                self.state.mark_used(id);
                let next = || connection.poll_timeout();
                work.check(
                    NOT_AGAIN,
                    || is_later(next()),
                    || format!("a connection's timer is due again at {:?}", next()),
                );
            });
            let next = || self.host.node().poll_timeout();
            work.check(NOT_AGAIN, || is_later(next()), || format!("the node's timer is due again at {:?}", next()));
        }
        if self.accept_at.take_if(|at| *at <= now).is_some() {
            self.sockets.wake_listeners();
        }
    }

    /// Arms the timer for the earliest deadline. True if that has passed.
    fn arm(&mut self, cx: &mut TaskContext<'_>) -> bool {
        let next = self.host.poll_timeout().into_iter().chain(self.state.alarm).chain(self.accept_at).min();
        // A pending timer wakes the task that last polled it.
        if next == self.armed && !self.has_moved && next.is_none_or(|next| next > self.state.now) {
            return false;
        }
        (self.armed, self.has_moved) = (next, false);
        self.timer.reset(next);
        let is_due = self.timer.poll_expired(cx).is_ready();
        if is_due {
            self.armed = None;
        }
        is_due
    }

    /// Handles all outputs of the host. It has none unless its deadline is now.
    #[inline]
    fn settle(&mut self, work: &mut Work) {
        if self.host.poll_timeout().is_some_and(|deadline| deadline <= self.state.now) {
            self.handle_outputs(work);
        }
    }

    fn handle_outputs(&mut self, work: &mut Work) {
        let now = self.state.now;
        loop {
            if std::mem::take(&mut self.state.wants_shutdown) {
                self.host.shutdown(now);
            }
            let Some(output) = self.host.poll(now, &mut work.buffers.bytes) else { return };
            if let Some(checks) = &mut self.checks {
                checks.check_output(&self.host, &output, work);
                self.state.has_used_node |= matches!(output, Output::Action(_) | Output::Event(Event::Node(_)));
            }
            match output {
                Output::Action(Action::SendDatagrams(datagrams)) => self.sockets.send(&datagrams, &work.buffers.bytes),
                Output::Action(action) => self.act(action),
                Output::Transmit(transmit) => {
                    let (index, data) = (transmit.tag as usize, &work.buffers.bytes[..transmit.len]);
                    if let (waker, Slot::Open(transport)) = self.sockets.get(index) {
                        self.host.handle_sent(now, transmit.id, &data[transport.write(waker, data)..]);
                    }
                    self.state.mark_used(transmit.id);
                }
                Output::Event(Event::Connection { connection: id, event }) => {
                    self.state.mark_used(id);
                    self.host.with_connection(id, |connection, host| {
                        let cx = &mut Context { host, state: &mut self.state };
                        self.application.connection_event(cx, id, connection, event);
                    });
                }
                Output::Event(Event::Node(event)) => {
                    self.application
                        .node_event(&mut Context { host: self.host.parts(), state: &mut self.state }, event);
                }
                Output::Event(event) => self.has_ended |= event == Event::ShutDown,
            }
        }
    }

    fn act(&mut self, action: Action) {
        let now = self.state.now;
        match action {
            // Only the driver resolves names.
            Action::Resolve { id, .. } => self.host.handle_resolved(now, id, &[]),
            Action::Connect { id, addr } => {
                let connecting = match addr.socket_addr() {
                    Some(addr) => self.state.runtime.connect(addr),
                    None => Box::pin(async { Err(io::ErrorKind::Unsupported.into()) }),
                };
                let index = self.sockets.insert(Slot::Dialing(Box::new(Dial { id, addr, connecting })));
                self.host.set_tag(id, index as u64);
            }
            Action::Shutdown { tag, .. } => {
                if let (waker, Slot::Open(transport)) = self.sockets.get(tag as usize) {
                    transport.shut_down(waker);
                }
            }
            Action::Close { tag, .. } => self.sockets.remove(tag as usize),
            // Actions of later versions.
            _ => {}
        }
    }

    fn take_turn(&mut self, index: usize, work: &mut Work) {
        let (now, (waker, slot)) = (self.state.now, self.sockets.get(index));
        match slot {
            Slot::Open(transport) => {
                let id = transport.id;
                if transport.state == WriteState::Full {
                    self.host.handle_flushed(now, id, transport.write(waker, self.host.unsent(id)));
                } else if transport.state == WriteState::Closing {
                    transport.shut_down(waker);
                }
                self.state.mark_used(id);
                self.read(index, work);
            }
            Slot::Dialing(dial) => match dial.connecting.as_mut().poll(&mut TaskContext::from_waker(waker)) {
                Poll::Ready(Ok(socket)) => {
                    let (id, remote) = (dial.id, multiaddr(socket.remote, Some(dial.addr.clone())));
                    self.host.handle_connected(now, id, Endpoints { local: multiaddr(socket.local, None), remote });
                    *slot = Slot::Open(Transport::new(id, socket));
                    waker.wake_by_ref();
                    self.count_connection(id, work);
                }
                Poll::Ready(Err(error)) => self.host.handle_dial_failed(now, dial.id, failure(&error)),
                Poll::Pending => {}
            },
            Slot::Listening(_) => self.accept(index, work),
            Slot::Udp(_) => self.receive(index, work),
            Slot::Free { .. } => {}
        }
        self.settle(work);
    }

    fn read(&mut self, index: usize, work: &mut Work) {
        for _ in 0..READS {
            if !self.read_once(index, work) {
                return;
            }
            self.settle(work);
        }
        self.sockets.get(index).0.wake_by_ref();
    }

    /// Returns true if the socket had data.
    fn read_once(&mut self, index: usize, work: &mut Work) -> bool {
        let now = self.state.now;
        let (waker, Slot::Open(transport)) = self.sockets.get(index) else { return false };
        let (id, input) = (transport.id, &mut work.buffers.bytes[..READ_LEN]);
        let read = transport.reader.poll_read(&mut TaskContext::from_waker(waker), input);
        if let Poll::Ready(Ok(count @ 1..)) = read {
            work.counts.deliveries += 1;
            work.counts.bytes += count as u64;
            self.host.handle_recv(now, id, &mut input[..count]);
            return true;
        }
        if let Poll::Ready(Ok(0)) = read {
            self.host.handle_recv_eof(now, id);
        }
        if (transport.state == WriteState::Failed || matches!(read, Poll::Ready(Err(_))))
            && let Some(connection) = self.host.connection(id)
        {
            connection.handle_io_error(now);
        }
        false
    }

    fn receive(&mut self, index: usize, work: &mut Work) {
        for _ in 0..READS {
            let (waker, Slot::Udp(udp)) = self.sockets.get(index) else { return };
            let received = udp.1.poll_recv(&mut TaskContext::from_waker(waker), &mut work.buffers.bytes);
            let Poll::Ready(Ok(meta)) = received else { return };
            let mut datagrams = Datagrams::new(udp.0, meta.from, meta.len);
            datagrams.local_ip = meta.to;
            work.counts.deliveries += 1;
            work.counts.bytes += meta.len as u64;
            self.host.handle_datagrams(self.state.now, &datagrams, &work.buffers.bytes);
            self.state.has_used_node = true;
            self.settle(work);
        }
        self.sockets.get(index).0.wake_by_ref();
    }

    /// Accepts all waiting sockets.
    fn accept(&mut self, index: usize, work: &mut Work) {
        let now = self.state.now;
        while let (waker, Slot::Listening(listener)) = self.sockets.get(index)
            && let Poll::Ready(accepted) = listener.acceptor.poll_accept(&mut TaskContext::from_waker(waker))
        {
            let Ok(socket) = accepted else {
                self.accept_at = Some(now.saturating_add(ACCEPT_PAUSE));
                return;
            };
            let local = multiaddr(socket.local, listener.accepted_at.take());
            listener.accepted_at = Some(local.clone());
            if let Ok(id) = self.host.handle_accepted(now, Endpoints { local, remote: multiaddr(socket.remote, None) })
            {
                self.host.set_tag(id, self.sockets.insert(Slot::Open(Transport::new(id, socket))) as u64);
                self.checks.iter_mut().for_each(|checks| checks.add_socket(&self.host, id, work));
                self.count_connection(id, work);
            }
        }
    }

    /// Counts the connection of a new socket, unless the node has declined the socket.
    fn count_connection(&mut self, id: ConnectionId, work: &mut Work) {
        if self.host.connection_ref(id).is_some() {
            work.counts.connections += 1;
            self.checks.iter_mut().for_each(|checks| checks.add_connection(id));
        }
    }
}

impl Future for EventLoop {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut TaskContext<'_>) -> Poll<()> {
        let event_loop = self.get_mut();
        let mut work = event_loop.shared.take_work();
        let outcome = event_loop.run(cx, &mut work);
        let State { runtime, reports, .. } = &mut event_loop.state;
        event_loop.shared.put_work(runtime, work);
        reports.drain(..).for_each(|what| event_loop.shared.violated(runtime, Violation::REPORTED, what));
        outcome
    }
}
