//! Runs an application and its checks within the driver's loop for a [`Host`].

use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context as TaskContext, Poll},
    time::Duration,
};

use septa_core::{
    ConnectionId, Host, Instant, InvalidConfig,
    connection::DialSecurity,
    host::{Event, Output},
    node::Node,
    noise::Credentials,
};
use septa_driver::{
    event_loop::{Hooks, Pump, Scratch},
    runtime::Runtime,
};
use septa_quic::Quic;
use septa_tls::Tls;

use super::{
    application::{Application, Setup},
    checks::{Checks, NOT_AGAIN},
    context::{Context, State},
    work::{Shared, Violation, Work},
};

/// The deadline of the shutdown that [`Context::end`] begins.
const SHUTDOWN_DEADLINE: Duration = Duration::from_secs(60);

/// A host with its sockets and its application. Each run of the task is one pass of the pump.
pub(super) struct EventLoop {
    shared: Arc<Shared>,
    host: Host,
    pump: Pump,
    quic: Option<Box<Quic>>,
    application: Box<dyn Application>,
    state: State,
    has_started: bool,
    checks: Option<Box<Checks>>,
}

/// The parts of a node that take part in a pass.
struct Pass<'a> {
    application: &'a mut dyn Application,
    state: &'a mut State,
    checks: Option<&'a mut Checks>,
    work: &'a mut Work,
    is_first: bool,
}

impl EventLoop {
    pub(super) fn new(
        runtime: Arc<dyn Runtime>,
        shared: Arc<Shared>,
        setup: Setup,
        application: Box<dyn Application>,
    ) -> Result<Self, InvalidConfig> {
        let (mut seed, now) = (runtime.seed(), runtime.now());
        let Setup { identity, provider, node, connection, .. } = setup;
        let node = Node::new(node, identity.peer_id(), now, seed.child("node"))?;
        let mut credentials = Credentials::new(&identity, provider.clone(), seed.child("credentials"));
        let mut quic = None;
        if connection.dial_security != DialSecurity::Noise || shared.has_quic() {
            let tls = Tls::new(Arc::new(identity), provider, seed.child("tls"));
            let tls = Arc::new(tls.aes_instructions(runtime.has_aes_instructions()));
            if shared.has_quic() {
                quic = Some(Box::new(Quic::new(tls.clone(), seed.child("quic"))));
            }
            credentials = credentials.with_tls(tls);
        }
        Ok(Self {
            quic,
            checks: shared.is_checked().then(|| Box::new(Checks::new(&connection, shared.has_quic()))),
            host: Host::bare(node, connection, Arc::new(credentials), now),
            pump: Pump::new(runtime.clone()),
            application,
            state: State::new(runtime, now, shared.is_checked()),
            shared,
            has_started: false,
        })
    }

    pub(super) async fn listen(&mut self, addr: SocketAddr) -> io::Result<()> {
        let acceptor = self.state.runtime.listen(addr).await?;
        let addr = acceptor.local_addr()?;
        // Most nodes listen at one address.
        self.state.listening.reserve_exact(1);
        self.state.listening.push(addr);
        self.pump.add_listener(acceptor);
        if let Some(quic) = &mut self.quic {
            let socket = self.state.runtime.bind_udp(septa_driver::runtime::UdpBind::unicast(addr)).await?;
            quic.may_fragment(socket.may_fragment());
            self.pump.add_udp(addr, socket);
            quic.listen(&mut self.host, addr);
        }
        Ok(())
    }

    /// Makes one pass. Ready once the host has shut down.
    fn run(&mut self, cx: &mut TaskContext<'_>, work: &mut Work, scratch: &mut Scratch) -> Poll<()> {
        let Self { host, pump, application, state, checks, has_started, .. } = self;
        let now = state.runtime.now();
        state.now = now;

        let is_first = !std::mem::replace(has_started, true);
        let mut pass = Pass { application: &mut **application, state, checks: checks.as_deref_mut(), work, is_first };
        let mut outcome = Poll::Pending;
        while let Poll::Ready(event) = pump.poll_next(cx, host, now, scratch, &mut pass) {
            match event {
                Event::ShutDown => outcome = Poll::Ready(()),
                event => pass.dispatch(host, event),
            }
        }
        outcome
    }
}

impl Pass<'_> {
    #[inline]
    fn dispatch(&mut self, host: &mut Host, event: Event) {
        match event {
            Event::Connection { connection: id, event } => {
                self.state.mark_used(id);
                host.with_connection(id, |connection, host| {
                    self.application.connection_event(&mut Context { host, state: self.state }, id, connection, event);
                });
            }
            Event::Node(event) => {
                self.application.node_event(&mut Context { host: host.parts(), state: self.state }, event);
            }
            _ => {}
        }
        self.shut_down_if_asked(host);
    }

    fn shut_down_if_asked(&mut self, host: &mut Host) {
        if std::mem::take(&mut self.state.wants_shutdown) {
            host.shutdown_gracefully(self.state.now, SHUTDOWN_DEADLINE);
        }
    }

    /// Fires the timers that are due: the node's, the application's, then those of the connections.
    fn expire(&mut self, host: &mut Host, now: Instant) {
        let Self { application, state, work, .. } = self;
        let is_later = |next: Option<Instant>| next.is_none_or(|next| next > now);
        let is_due = !is_later(host.poll_timeout());
        if is_due && !is_later(state.alarm) && !is_later(host.node().poll_timeout()) {
            host.node_mut().handle_timeout(now);
        }
        if state.alarm.take_if(|at| *at <= now).is_some() {
            application.timer(&mut Context { host: host.parts(), state });
        }
        if !is_due {
            return;
        }

        state.has_used_node = true;
        host.handle_timeout_with(now, |id, connection| {
            work.counts.timers += 1;
            state.mark_used(id);
            let next = || connection.poll_timeout();
            work.check(NOT_AGAIN, || is_later(next()), || format!("a connection's timer is due again at {:?}", next()));
        });
        let next = || host.node().poll_timeout();
        work.check(NOT_AGAIN, || is_later(next()), || format!("the node's timer is due again at {:?}", next()));
    }
}

impl Hooks for Pass<'_> {
    const READ_LEN: usize = 64 * 1024;
    /// Each turn has 16 reads.
    const MIN_READ_COST: usize = Self::READ_LEN;
    /// A pass takes no virtual time, and the nodes share one [`Scratch`].
    const PASS_BUDGET: usize = usize::MAX;

    fn begin_pass(&mut self, host: &mut Host, now: Instant) -> bool {
        if self.is_first {
            self.application.started(&mut Context { host: host.parts(), state: self.state });
        }
        self.expire(host, now);
        self.shut_down_if_asked(host);

        // Input comes before output, so that a ping and the answer to the peer's ping share a record.
        self.is_first || self.work.counts.timers > 0
    }

    fn end_pass(&mut self, host: &mut Host, _now: Instant, buffer: &mut [u8]) {
        if let Some(checks) = &self.checks {
            checks.check_settled(host, self.state, buffer, self.work);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        self.state.alarm
    }

    #[inline]
    fn output(&mut self, host: &Host, output: &Output) {
        let Some(checks) = &mut self.checks else { return };
        checks.check_output(host, output, self.work);
        match output {
            Output::Action(_) | Output::Event(Event::Node(_)) => self.state.has_used_node = true,
            Output::Transmit(transmit) => self.state.mark_used(transmit.id),
            Output::Event(_) => {}
        }
    }

    fn connected(&mut self, host: &Host, id: ConnectionId, is_accepted: bool) {
        // The node can have declined the socket of a dial.
        let has_connection = host.connection_ref(id).is_some();
        self.work.counts.connections += u64::from(has_connection);

        let Some(checks) = &mut self.checks else { return };
        if is_accepted {
            checks.add_socket(host, id, self.work);
        }
        if has_connection {
            checks.add_connection(id);
        }
    }

    fn turn(&mut self, id: ConnectionId) {
        self.state.mark_used(id);
    }

    fn received(&mut self, len: usize, is_datagram: bool) {
        self.work.counts.deliveries += 1;
        self.work.counts.bytes += len as u64;
        self.state.has_used_node |= is_datagram;
    }
}

impl Future for EventLoop {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut TaskContext<'_>) -> Poll<()> {
        let event_loop = self.get_mut();
        let (mut work, mut scratch) = event_loop.shared.take_work();
        let outcome = event_loop.run(cx, &mut work, &mut scratch);
        let State { runtime, reports, .. } = &mut event_loop.state;
        event_loop.shared.put_work(runtime, work, scratch);
        reports.drain(..).for_each(|what| event_loop.shared.violated(runtime, Violation::REPORTED, what));
        outcome
    }
}
