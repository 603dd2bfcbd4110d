//! The one loop between a [`Host`] and its sockets.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::{Arc, atomic::AtomicBool},
    task::{Context, Poll, Waker},
    time::Duration,
};

use septa_core::{
    Host, Instant, Multiaddr,
    connection::TRANSMIT_BUFFER,
    host::{Action, Event, Output},
    node::{self, Component, Endpoints},
};

use super::{
    hooks::Hooks,
    ready::Batch,
    sockets::{Dial, Listener, Lookup, Slot, Sockets, Transport, WriteState},
};
use crate::{
    congestion,
    endpoint::Target,
    node::connect_failure,
    runtime::{Acceptor, BoxFuture, Runtime, Socket, Timer, UdpSocket},
    system_error,
};

/// Bytes after which the turn of a socket ends, so that it cannot hold up the others.
const TURN_BUDGET: usize = 1024 * 1024;
/// Maximum number of sockets that a listener accepts in one turn, so that a flood of dials cannot hold up the others.
const ACCEPTS: usize = 128;
/// How long nothing is accepted after an error such as "too many open files".
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Carries out the actions of a host, moves its bytes and fires its timers. A [`Runtime`] supplies the sockets.
///
/// It works in passes, in which only the sockets that are ready have a turn. The host's outputs are handled between
/// reads. A pass pauses at each event, and ends when [`poll_next`](Self::poll_next) is pending.
pub struct Pump {
    runtime: Arc<dyn Runtime>,
    sockets: Sockets,
    stage: Stage,
    timer: Box<dyn Timer>,
    /// The deadline of `timer`.
    armed: Option<Instant>,
    /// Whether the timer may hold the waker of another task.
    has_moved: bool,
    /// Whether the loop has stalled, so that the host's view of its connections is out of date.
    pub(super) is_behind: bool,
    /// When to accept again after an error.
    accept_at: Option<Instant>,
    /// The sockets that are not read, because a host with a bounded heap has no room for their input.
    paused: Vec<usize>,
    congestion_refused: AtomicBool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Between two passes.
    Idle,
    /// The ready sockets have their turns.
    Turns,
    /// Only the last outputs of the pass are left.
    Ending,
}

/// The memory of a pass. Pumps can share it between their passes, unless [`Hooks::PASS_BUDGET`] cuts those short.
pub struct Scratch {
    /// For both input and output.
    bytes: Vec<u8>,
    batch: Batch,
    /// The cost of the reads in this pass.
    spent: usize,
}

impl Default for Scratch {
    fn default() -> Self {
        Self { bytes: vec![0; TRANSMIT_BUFFER], batch: Batch::default(), spent: 0 }
    }
}

impl Pump {
    /// Creates a pump without sockets.
    pub fn new(runtime: Arc<dyn Runtime>) -> Self {
        Self {
            timer: runtime.timer(),
            runtime,
            sockets: Sockets::default(),
            stage: Stage::Idle,
            armed: None,
            has_moved: false,
            is_behind: false,
            accept_at: None,
            paused: Vec::new(),
            congestion_refused: AtomicBool::new(false),
        }
    }

    /// Accepts connections from `acceptor` until the host begins to shut down.
    pub fn add_listener(&mut self, acceptor: Box<dyn Acceptor>) {
        self.sockets.insert(Slot::Listening(Box::new(Listener { acceptor, accepted_at: None, is_failing: false })));
    }

    /// Carries the datagrams of the socket that is bound to `addr` until the host has shut down.
    pub fn add_udp(&mut self, addr: SocketAddr, socket: Box<dyn UdpSocket>) {
        self.sockets.insert(Slot::Udp(Box::new((addr, socket))));
    }

    pub(super) fn sockets(&self) -> &Sockets {
        &self.sockets
    }

    /// Closes all sockets.
    pub(super) fn clear(&mut self) {
        self.sockets.clear();
    }

    /// Begins or continues a pass, until the host has an event. At its end, the task is woken if more is to be done.
    #[inline]
    pub fn poll_next<H: Hooks>(
        &mut self,
        cx: &mut Context<'_>,
        host: &mut Host,
        now: Instant,
        scratch: &mut Scratch,
        hooks: &mut H,
    ) -> Poll<Event> {
        if self.sockets.ready.set_task(cx.waker()) {
            self.has_moved = true;
            // Sockets that have become ready during this pass have woken the old task.
            if self.stage != Stage::Idle {
                cx.waker().wake_by_ref();
            }
        }
        if self.stage == Stage::Idle {
            self.begin_pass(cx.waker(), host, now, scratch, hooks);
        }
        if std::mem::take(&mut self.is_behind) {
            self.catch_up(host, now, scratch, hooks);
        }

        // Otherwise outputs come first, so that input meets a host that has carried out the application's commands.
        loop {
            if let Some(event) = self.handle_outputs(host, now, &mut scratch.bytes, hooks) {
                return Poll::Ready(event);
            }
            if self.stage == Stage::Ending {
                break;
            }
            if scratch.spent >= H::PASS_BUDGET || !self.step(host, now, scratch, hooks) {
                self.stage = Stage::Ending;
                hooks.end_pass(host, now, &mut scratch.bytes);
            }
        }

        self.stage = Stage::Idle;
        self.resume(host);
        // The next process can bind the ports while this one drains.
        if host.refuses_inbound() {
            self.sockets.close_listeners();
        }

        let deadline = host.poll_timeout().into_iter().chain(hooks.deadline()).chain(self.accept_at).min();
        if self.arm(cx, now, deadline) || scratch.batch.peek(0).is_some() {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    fn begin_pass<H: Hooks>(
        &mut self,
        task: &Waker,
        host: &mut Host,
        now: Instant,
        scratch: &mut Scratch,
        hooks: &mut H,
    ) {
        self.stage = Stage::Turns;
        scratch.spent = 0;
        if scratch.batch.peek(0).is_none() {
            self.sockets.ready.take(&mut scratch.batch);
        } else {
            // This pass continues an old batch, and sockets that are ready by now wake the task only once.
            task.wake_by_ref();
        }

        let reads_first = hooks.begin_pass(host, now);
        if self.accept_at.take_if(|at| *at <= now).is_some() {
            self.sockets.wake_listeners();
        }
        if reads_first {
            for index in (0..).map_while(|ahead| scratch.batch.peek(ahead)) {
                self.read(index, host, now, &mut scratch.bytes, hooks);
            }
        }
    }

    /// Gives all ready sockets their turns before the host is polled again, within the budget of the pass.
    fn catch_up<H: Hooks>(&mut self, host: &mut Host, now: Instant, scratch: &mut Scratch, hooks: &mut H) {
        self.sockets.ready.append(&mut scratch.batch);
        while scratch.spent < H::PASS_BUDGET && self.step(host, now, scratch, hooks) {}
    }

    /// Schedules a turn for the paused sockets whose input has room again.
    fn resume(&mut self, host: &Host) {
        for index in std::mem::take(&mut self.paused) {
            match self.sockets.get(index) {
                (_, Slot::Open(transport)) if host.recv_room(transport.id) == 0 => self.paused.push(index),
                (waker, _) => waker.wake_by_ref(),
            }
        }
    }

    /// Arms the timer. True if the deadline has passed.
    fn arm(&mut self, cx: &mut Context<'_>, now: Instant, deadline: Option<Instant>) -> bool {
        // A pending timer wakes the task that last polled it.
        if deadline == self.armed && !self.has_moved && deadline.is_none_or(|deadline| deadline > now) {
            return false;
        }

        self.has_moved = false;
        self.timer.reset(deadline);
        let is_due = self.timer.poll_expired(cx).is_ready();
        self.armed = deadline.filter(|_| !is_due);
        is_due
    }

    /// Carries out the outputs of the host, until it has an event or nothing more.
    #[inline]
    fn handle_outputs(
        &mut self,
        host: &mut Host,
        now: Instant,
        buffer: &mut [u8],
        hooks: &mut impl Hooks,
    ) -> Option<Event> {
        loop {
            let output = host.poll(now, buffer)?;
            hooks.output(host, &output);
            match output {
                Output::Action(action) => self.act(host, action, buffer),
                Output::Transmit(transmit) => {
                    let data = &buffer[..transmit.len];
                    let mut sent = 0;
                    if let Some((waker, transport)) = self.sockets.transport(transmit.id, transmit.tag) {
                        host.update_unsent_limit(transmit.id, |limit| transport.writer.set_unsent_limit(limit).is_ok());
                        sent = transport.write(waker, data);
                    }
                    host.handle_sent(now, transmit.id, &data[sent..]);
                }
                Output::Event(event) => return Some(event),
            }
        }
    }

    fn act(&mut self, host: &mut Host, action: Action, buffer: &[u8]) {
        let dial = match action {
            Action::Connect { id, addr } => {
                let connecting = match addr.socket_addr() {
                    Some(remote) => self.runtime.connect(remote),
                    None => Box::pin(async { Err(io::ErrorKind::Unsupported.into()) }),
                };
                Dial { id, addr, connecting }
            }
            Action::ConnectFrom { id, addr, ports } => {
                self.sockets.share_ports();
                let connecting = Box::pin(connect_from(self.runtime.clone(), ports, addr.socket_addr()));
                Dial { id, addr, connecting }
            }
            Action::Resolve { id, addr } => {
                let resolving = resolve(self.runtime.clone(), &addr);
                self.sockets.insert(Slot::Resolving(Box::new(Lookup { id, resolving })));
                return;
            }
            Action::Shutdown { id, tag } => {
                if let Some((waker, transport)) = self.sockets.transport(id, tag) {
                    transport.shut_down(waker);
                }
                return;
            }
            Action::Close { id, tag } => return self.sockets.close(id, tag),
            Action::SendDatagrams(datagrams) => {
                if let Some(socket) = self.sockets.udp(datagrams.socket) {
                    // An error is a loss, and QUIC repeats what is lost.
                    let _ = socket.send_datagrams(&datagrams, buffer);
                }
                return;
            }
            // Actions of later versions.
            _ => return,
        };

        let id = dial.id;
        let index = self.sockets.insert(Slot::Dialing(Box::new(dial)));
        host.set_tag(id, index as u64);
    }

    /// Takes one step of the current turn, which reads until the buffer is not full. False if no turn is left.
    fn step<H: Hooks>(&mut self, host: &mut Host, now: Instant, scratch: &mut Scratch, hooks: &mut H) -> bool {
        let Scratch { bytes, batch, spent } = scratch;
        let Some(index) = batch.peek(0) else { return false };
        if batch.spent == 0 {
            self.begin_turn(index, host, now, hooks);
        }
        if batch.spent >= TURN_BUDGET {
            self.sockets.get(index).0.wake_by_ref();
            batch.end_turn();
            return true;
        }

        loop {
            let read = match self.sockets.get(index).1 {
                Slot::Open(_) => self.read(index, host, now, bytes, hooks),
                Slot::Udp(_) => self.receive(index, host, now, bytes, hooks),
                _ => {
                    self.take_arrivals(index, host, now, hooks);
                    None
                }
            };
            let Some(len) = read else {
                batch.end_turn();
                return true;
            };

            let cost = len.max(H::MIN_READ_COST);
            batch.spent += cost;
            *spent = spent.saturating_add(cost);

            // After a full buffer more is waiting, and one acknowledgment for all of it saves writes and wake-ups.
            if len < bytes.len() || batch.spent >= TURN_BUDGET || *spent >= H::PASS_BUDGET {
                return true;
            }
        }
    }

    /// Continues the output of a connection.
    fn begin_turn(&mut self, index: usize, host: &mut Host, now: Instant, hooks: &mut impl Hooks) {
        let (waker, Slot::Open(transport)) = self.sockets.get(index) else { return };
        let id = transport.id;
        hooks.turn(id);
        match transport.state {
            WriteState::Full => host.handle_flushed(now, id, transport.write(waker, host.unsent(id))),
            WriteState::Flushing => transport.flush(waker),
            WriteState::Closing => transport.shut_down(waker),
            WriteState::Idle | WriteState::Failed => {}
        }
    }

    /// Reads from the socket of a connection. Returns the length, if it had data.
    fn read<H: Hooks>(
        &mut self,
        index: usize,
        host: &mut Host,
        now: Instant,
        buffer: &mut [u8],
        hooks: &mut H,
    ) -> Option<usize> {
        let (waker, Slot::Open(transport)) = self.sockets.get(index) else { return None };
        let id = transport.id;
        let room = host.recv_room(id).min(H::READ_LEN);
        if room == 0 {
            if !self.paused.contains(&index) {
                self.paused.push(index);
            }
            return None;
        }

        match transport.read(waker, &mut buffer[..room]) {
            Poll::Ready(Ok(0)) => host.handle_recv_eof(now, id),
            Poll::Ready(Ok(len)) => {
                hooks.received(len, false);
                host.handle_recv(now, id, &mut buffer[..len]);
                return Some(len);
            }
            Poll::Ready(Err(error)) => match error.kind() {
                io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => host.handle_reset(now, id),
                _ => host.handle_failure(now, id, &error.to_string()),
            },
            Poll::Pending => {}
        }
        None
    }

    /// Reads from a UDP socket. Returns the length, unless it is empty.
    fn receive(
        &mut self,
        index: usize,
        host: &mut Host,
        now: Instant,
        buffer: &mut [u8],
        hooks: &mut impl Hooks,
    ) -> Option<usize> {
        let (waker, Slot::Udp(udp)) = self.sockets.get(index) else { return None };
        let (local, socket) = &**udp;
        let Poll::Ready(received) = socket.poll_recv(&mut Context::from_waker(waker), buffer) else { return None };

        // An error is about an earlier datagram, and the socket stays usable.
        let Ok(meta) = received else { return Some(0) };
        hooks.received(meta.len, true);
        host.handle_datagrams(now, &meta.at(*local), buffer);
        Some(meta.len)
    }

    /// Gives the host the new sockets or the addresses of a slot that is not read from.
    fn take_arrivals(&mut self, index: usize, host: &mut Host, now: Instant, hooks: &mut impl Hooks) {
        let (waker, slot) = self.sockets.get(index);
        let cx = &mut Context::from_waker(waker);
        match slot {
            Slot::Listening(_) => self.accept(index, host, now, hooks),
            Slot::Resolving(lookup) => {
                let Poll::Ready(found) = lookup.resolving.as_mut().poll(cx) else { return };
                let addrs = Vec::from_iter(found.into_iter().flatten().map(Multiaddr::from_socket_addr));
                host.handle_resolved(now, lookup.id, &addrs);
                self.sockets.remove(index);
            }
            Slot::Dialing(dial) => match dial.connecting.as_mut().poll(cx) {
                Poll::Ready(Ok(mut socket)) => {
                    let id = dial.id;
                    let local = Multiaddr::from_socket_addr(socket.local);
                    let remote = multiaddr(socket.remote, Some(dial.addr.clone()));
                    host.handle_connected(now, id, Endpoints { local, remote });
                    apply_congestion(host, &mut socket, &self.congestion_refused);

                    *slot = Slot::Open(Transport::new(id, socket));
                    waker.wake_by_ref();
                    hooks.connected(host, id, false);
                }
                Poll::Ready(Err(error)) => {
                    host.handle_dial_failed(now, dial.id, connect_failure(&error));
                    self.sockets.remove(index);
                }
                Poll::Pending => {}
            },
            Slot::Open(_) | Slot::Udp(_) | Slot::Free { .. } => {}
        }
    }

    fn accept(&mut self, index: usize, host: &mut Host, now: Instant, hooks: &mut impl Hooks) {
        for _ in 0..ACCEPTS {
            let (waker, Slot::Listening(listener)) = self.sockets.get(index) else { return };
            let mut socket = match listener.acceptor.poll_accept(&mut Context::from_waker(waker)) {
                Poll::Ready(Ok(socket)) => socket,
                Poll::Ready(Err(error)) if system_error::is_of_dialer(&error) => continue,
                Poll::Ready(Err(error)) => {
                    report_listener(host, listener, Some(&error));
                    self.accept_at = Some(now.saturating_add(ACCEPT_PAUSE));
                    return;
                }
                // It has recovered only when no socket waits, or each freed descriptor would cause two reports.
                Poll::Pending => return report_listener(host, listener, None),
            };

            let local = multiaddr(socket.local, listener.accepted_at.take());
            listener.accepted_at = Some(local.clone());
            let remote = Multiaddr::from_socket_addr(socket.remote);
            if let Ok(id) = host.handle_accepted(now, Endpoints { local, remote }) {
                apply_congestion(host, &mut socket, &self.congestion_refused);
                let tag = self.sockets.insert(Slot::Open(Transport::new(id, socket)));
                host.set_tag(id, tag as u64);
                hooks.connected(host, id, true);
            }
        }
        self.sockets.get(index).0.wake_by_ref();
    }
}

/// Reports that a listener has begun to fail, or has stopped.
fn report_listener(host: &mut Host, listener: &mut Listener, error: Option<&io::Error>) {
    if listener.is_failing == error.is_some() {
        return;
    }
    listener.is_failing = error.is_some();

    let Ok(addr) = listener.acceptor.local_addr().map(Multiaddr::from_socket_addr) else { return };
    let component = Component::Listener(addr.clone().with_peer(host.peer_id()).unwrap_or(addr));
    host.report(match error {
        Some(error) => node::Event::Failing { component, cause: system_error::explain(error) },
        None => node::Event::Recovered { component },
    });
}

fn apply_congestion(host: &mut Host, socket: &mut Socket, was_refused: &AtomicBool) {
    if let Some(refusal) = congestion::apply(host.congestion(), &mut *socket.writer, was_refused) {
        host.report(refusal);
    }
}

fn resolve(runtime: Arc<dyn Runtime>, addr: &Multiaddr) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
    let target = Target::of(addr).ok_or(io::ErrorKind::Unsupported);
    Box::pin(async move { target?.1.resolve(&*runtime).await })
}

/// Connects from the first of `ports` that the system accepts.
async fn connect_from(runtime: Arc<dyn Runtime>, ports: Vec<u16>, remote: Option<SocketAddr>) -> io::Result<Socket> {
    use io::ErrorKind::{AddrInUse, AddrNotAvailable, Unsupported};
    let remote = remote.ok_or(Unsupported)?;
    let any: IpAddr = if remote.is_ipv6() { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };

    let mut result = Err(AddrNotAvailable.into());
    for port in ports {
        result = runtime.connect_from((any, port).into(), remote).await;
        if !result.as_ref().is_err_and(|error| matches!(error.kind(), AddrInUse | AddrNotAvailable)) {
            break;
        }
    }
    result
}

/// Converts an address. Shares the memory of `known` if they are equal, as the node keeps two for each connection.
fn multiaddr(addr: SocketAddr, known: Option<Multiaddr>) -> Multiaddr {
    let own = Multiaddr::from_socket_addr(addr);
    known.filter(|known| *known == own).unwrap_or(own)
}
