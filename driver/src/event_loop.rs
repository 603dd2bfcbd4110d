//! The sockets and the timer of a [`Host`] on a runtime.

use std::{
    collections::BTreeMap,
    fmt,
    future::poll_fn,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::{Arc, atomic::AtomicBool},
    task::{Context, Poll},
    time::Duration,
};

use septa_core::{
    ConnectionId, Host, Instant, Multiaddr,
    connection::TRANSMIT_BUFFER,
    host::{Action, Event, Output, Running},
    node::{AttemptId, Endpoints},
};
use septa_nat::Nat;

use crate::{
    congestion,
    endpoint::Target,
    interface_watch::InterfaceWatch,
    nat::HostPortMap,
    node::{connect_failure, leaves_machine},
    runtime::{Acceptor, BoxFuture, Runtime, Socket, Timer, UdpBind, UdpSocket},
};

/// Maximum number of turns of the sockets before the task yields, so that a busy peer cannot hold up other tasks.
const MAX_TURNS: u32 = 16;
/// How long nothing is accepted after an error such as "too many open files".
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// An event loop for a [`Host`] on any [`Runtime`], so that an application of a host runs in the simulator.
///
/// It carries out the host's actions, moves its bytes and fires its timers. Each turn tries every socket, so for
/// thousands of connections a [`Node`](crate::Node) or a loop of your own is faster.
pub struct EventLoop {
    runtime: Arc<dyn Runtime>,
    acceptors: Vec<Box<dyn Acceptor>>,
    /// When to accept again after an error.
    accept_at: Option<Instant>,
    lookups: BTreeMap<AttemptId, BoxFuture<'static, io::Result<Vec<SocketAddr>>>>,
    dials: BTreeMap<ConnectionId, BoxFuture<'static, io::Result<Socket>>>,
    sockets: BTreeMap<ConnectionId, Open>,
    udp: BTreeMap<SocketAddr, Box<dyn UdpSocket>>,
    port_map: Option<Box<HostPortMap>>,
    /// `None` until the host uses the network.
    interfaces: Option<InterfaceWatch>,
    timer: Box<dyn Timer>,
    buffer: Vec<u8>,
    /// Turns since the task last yielded.
    turns: u32,
    congestion_refused: AtomicBool,
}

struct Open {
    socket: Socket,
    has_input_ended: bool,
    /// A half-close is pending.
    is_closing: bool,
    /// The error of a write. It is reported after the input that has arrived.
    error: Option<io::Error>,
}

impl EventLoop {
    /// Creates a loop without sockets.
    pub fn new(runtime: Arc<dyn Runtime>) -> Self {
        let timer = runtime.timer();
        Self {
            runtime,
            acceptors: Vec::new(),
            accept_at: None,
            lookups: BTreeMap::new(),
            dials: BTreeMap::new(),
            sockets: BTreeMap::new(),
            udp: BTreeMap::new(),
            port_map: None,
            interfaces: None,
            timer,
            buffer: vec![0; TRANSMIT_BUFFER],
            turns: 0,
            congestion_refused: AtomicBool::new(false),
        }
    }

    /// Accepts connections at `addr` until the host shuts down. Returns the address with its port.
    ///
    /// Tell the host with [`Host::announce`].
    ///
    /// # Errors
    /// The runtime cannot listen there.
    pub async fn listen(&mut self, addr: SocketAddr) -> io::Result<SocketAddr> {
        let acceptor = self.runtime.listen(addr).await?;
        let local = acceptor.local_addr()?;
        self.acceptors.push(acceptor);
        Ok(local)
    }

    /// Binds a UDP socket at `addr` until the host shuts down. Returns the address with its port.
    ///
    /// Give that to the host with `septa_quic::Quic`.
    ///
    /// # Errors
    /// The runtime cannot bind there.
    pub async fn bind_udp(&mut self, addr: SocketAddr) -> io::Result<SocketAddr> {
        let socket = self.runtime.bind_udp(UdpBind::quic(addr)).await?;
        let local = socket.local_addr()?;
        self.udp.insert(local, socket);
        Ok(local)
    }

    /// Whether the UDP socket at `addr` may fragment datagrams. Pass it to `Quic::may_fragment` for MTU discovery.
    pub fn may_fragment(&self, addr: SocketAddr) -> bool {
        self.udp.get(&addr).is_none_or(|socket| socket.may_fragment())
    }

    /// Asks the router to [forward](septa_nat::port_map) the host's announced ports. `nat` announces the result.
    ///
    /// [`Event::ShutDown`] then waits up to 2 s for the router to remove them.
    pub fn map_ports(&mut self, nat: Running<Nat>) {
        if self.port_map.is_none() {
            self.port_map = Some(Box::new(HostPortMap::new(&*self.runtime, nat)));
            self.watch_interfaces();
        }
    }

    /// Runs the host until it has an event. Cancel safe, so a timeout around it gives the application a timer.
    pub async fn next(&mut self, host: &mut Host) -> Event {
        poll_fn(|cx| self.poll_next(cx, host)).await
    }

    pub(crate) fn poll_next(&mut self, cx: &mut Context<'_>, host: &mut Host) -> Poll<Event> {
        self.poll_interfaces(cx, host);
        loop {
            if let Some(port_map) = &mut self.port_map {
                port_map.turn(cx, &*self.runtime, host);
                if port_map.mapper.is_shut_down() {
                    if let Some(failure) = port_map.take_failure() {
                        return Poll::Ready(Event::Node(failure));
                    }
                    self.port_map = None;
                    return Poll::Ready(Event::ShutDown);
                }
            }

            let now = self.runtime.now();
            if let Some(event) = self.poll_host(cx, host, now) {
                return Poll::Ready(event);
            }

            self.turns += 1;
            if self.turns > MAX_TURNS {
                cx.waker().wake_by_ref();
                break;
            }

            if !(self.poll_arrivals(cx, host, now) | self.poll_sockets(cx, host, now)) {
                let of_mapper = self.port_map.as_ref().and_then(|port_map| port_map.mapper.poll_timeout());
                self.timer.reset(host.poll_timeout().into_iter().chain(self.accept_at).chain(of_mapper).min());
                if self.timer.poll_expired(cx).is_pending() {
                    break;
                }
            }
            host.handle_timeout(self.runtime.now());
        }

        self.turns = 0;
        Poll::Pending
    }

    /// Whether there is no socket of any kind.
    #[cfg(feature = "contract")]
    pub(crate) fn is_empty(&self) -> bool {
        self.acceptors.is_empty() && self.sockets.is_empty() && self.udp.is_empty() && self.dials.is_empty()
    }

    fn watch_interfaces(&mut self) {
        if self.interfaces.is_none() {
            self.interfaces = Some(InterfaceWatch::new(&*self.runtime));
        }
    }

    fn poll_interfaces(&mut self, cx: &mut Context<'_>, host: &mut Host) {
        let Some(watch) = &mut self.interfaces else { return };
        while let Poll::Ready(ips) = watch.poll(cx, &*self.runtime) {
            let now = self.runtime.now();
            host.handle_interfaces(now, &ips);
            if let Some(port_map) = &mut self.port_map {
                port_map.mapper.handle_interfaces(now, &ips);
            }
        }
    }

    fn poll_host(&mut self, cx: &mut Context<'_>, host: &mut Host, now: Instant) -> Option<Event> {
        loop {
            match host.poll(now, &mut self.buffer)? {
                Output::Action(action) => self.act(action),
                Output::Transmit(transmit) => {
                    let data = &self.buffer[..transmit.len];
                    let sent = match self.sockets.get_mut(&transmit.id) {
                        Some(open) => {
                            host.update_unsent_limit(transmit.id, |limit| {
                                open.socket.writer.set_unsent_limit(limit).is_ok()
                            });
                            open.write(cx, data)
                        }
                        None => 0,
                    };
                    host.handle_sent(now, transmit.id, &data[sent..]);
                }
                Output::Event(event) => {
                    if matches!(&event, Event::Node(event) if leaves_machine(event)) {
                        self.watch_interfaces();
                    }
                    if event == Event::ShutDown {
                        self.interfaces = None;
                        self.acceptors.clear();
                        self.udp.clear();
                        if let Some(port_map) = &mut self.port_map {
                            // The event is returned after the removal.
                            port_map.mapper.shutdown(now);
                            cx.waker().wake_by_ref();
                            continue;
                        }
                    }
                    return Some(event);
                }
            }
        }
    }

    fn act(&mut self, action: Action) {
        let runtime = self.runtime.clone();
        match action {
            Action::Resolve { id, addr } => {
                let target = Target::of(&addr).ok_or(io::ErrorKind::Unsupported);
                self.lookups.insert(id, Box::pin(async move { target?.1.resolve(&*runtime).await }));
            }
            Action::Connect { id, addr } => {
                let remote = addr.socket_addr().ok_or(io::ErrorKind::Unsupported);
                self.dials.insert(id, Box::pin(async move { runtime.connect(remote?).await }));
            }
            Action::ConnectFrom { id, addr, ports } => {
                // If a listener cannot share its port, the dial from it fails and the next port is tried.
                for acceptor in &self.acceptors {
                    let _ = acceptor.share_port();
                }
                self.dials.insert(id, Box::pin(connect_from(runtime, ports, addr)));
            }
            Action::Shutdown { id, .. } => {
                if let Some(open) = self.sockets.get_mut(&id) {
                    open.is_closing = true;
                }
            }
            Action::Close { id, .. } => {
                self.dials.remove(&id);
                self.sockets.remove(&id);
            }
            Action::SendDatagrams(datagrams) => {
                if let Some(socket) = self.udp.get(&datagrams.socket) {
                    let _ = socket.send_datagrams(&datagrams, &self.buffer);
                }
            }
            // Actions of later versions.
            _ => {}
        }
    }

    /// Takes new sockets and resolved names. Returns true if there were any.
    fn poll_arrivals(&mut self, cx: &mut Context<'_>, host: &mut Host, now: Instant) -> bool {
        let mut is_busy = false;
        self.accept_at.take_if(|at| *at <= now);
        for acceptor in &mut self.acceptors {
            if self.accept_at.is_some() {
                break;
            }
            match acceptor.poll_accept(cx) {
                Poll::Ready(Ok(mut socket)) => {
                    if let Ok(id) = host.handle_accepted(now, endpoints(&socket)) {
                        if let Some(refusal) =
                            congestion::apply(host.congestion(), &mut socket, &self.congestion_refused)
                        {
                            host.report(refusal);
                        }
                        self.sockets.insert(id, socket.into());
                    }
                    is_busy = true;
                }
                Poll::Ready(Err(_)) => self.accept_at = Some(now.saturating_add(ACCEPT_PAUSE)),
                Poll::Pending => {}
            }
        }

        self.lookups.retain(|id, lookup| {
            let Poll::Ready(found) = lookup.as_mut().poll(cx) else { return true };
            host.handle_resolved(
                now,
                *id,
                &Vec::from_iter(found.into_iter().flatten().map(Multiaddr::from_socket_addr)),
            );
            is_busy = true;
            false
        });

        self.dials.retain(|id, dial| {
            let Poll::Ready(outcome) = dial.as_mut().poll(cx) else { return true };
            match outcome {
                Ok(mut socket) => {
                    host.handle_connected(now, *id, endpoints(&socket));
                    if let Some(refusal) = congestion::apply(host.congestion(), &mut socket, &self.congestion_refused) {
                        host.report(refusal);
                    }
                    self.sockets.insert(*id, socket.into());
                }
                Err(error) => host.handle_dial_failed(now, *id, connect_failure(&error)),
            }
            is_busy = true;
            false
        });

        is_busy
    }

    /// Gives each socket one write and one read. Returns true if any was ready.
    fn poll_sockets(&mut self, cx: &mut Context<'_>, host: &mut Host, now: Instant) -> bool {
        let mut is_busy = false;
        for (local, socket) in &self.udp {
            let received = socket.poll_recv(cx, &mut self.buffer);
            is_busy |= received.is_ready();
            if let Poll::Ready(Ok(meta)) = received {
                host.handle_datagrams(now, &meta.at(*local), &self.buffer);
            }
        }

        for (id, open) in &mut self.sockets {
            let flushed = open.write(cx, host.unsent(*id));
            host.handle_flushed(now, *id, flushed);
            // An error means that the peer has closed first.
            open.is_closing = open.is_closing && open.socket.writer.poll_shutdown(cx).is_pending();

            let read = open.read(cx, &mut self.buffer);
            is_busy |= flushed > 0 || read.is_ready();
            match read {
                Poll::Ready(Ok(0)) => host.handle_recv_eof(now, *id),
                Poll::Ready(Ok(len)) => host.handle_recv(now, *id, &mut self.buffer[..len]),
                Poll::Ready(Err(error)) => match error.kind() {
                    io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => host.handle_reset(now, *id),
                    _ => host.handle_failure(now, *id, &error.to_string()),
                },
                Poll::Pending => {}
            }
        }
        is_busy
    }
}

impl fmt::Debug for EventLoop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventLoop").field("sockets", &self.sockets.len()).finish_non_exhaustive()
    }
}

impl From<Socket> for Open {
    fn from(socket: Socket) -> Self {
        Self { socket, has_input_ended: false, is_closing: false, error: None }
    }
}

impl Open {
    /// Returns the number of bytes that the socket has taken.
    fn write(&mut self, cx: &mut Context<'_>, data: &[u8]) -> usize {
        if data.is_empty() || self.error.is_some() {
            return 0;
        }

        match self.socket.writer.poll_write(cx, data) {
            Poll::Ready(Ok(len)) => len,
            Poll::Ready(Err(error)) => {
                self.error = Some(error);
                0
            }
            Poll::Pending => 0,
        }
    }

    fn read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let read = if self.has_input_ended { Poll::Pending } else { self.socket.reader.poll_read(cx, buffer) };
        self.has_input_ended |= matches!(read, Poll::Ready(Ok(0) | Err(_)));
        if read.is_ready() || self.error.is_none() {
            return read;
        }

        match self.socket.reader.read_arrived(buffer) {
            0 => self.error.take().map_or(Poll::Pending, |error| Poll::Ready(Err(error))),
            len => Poll::Ready(Ok(len)),
        }
    }
}

/// Connects from the first of `ports` that the system accepts.
async fn connect_from(runtime: Arc<dyn Runtime>, ports: Vec<u16>, addr: Multiaddr) -> io::Result<Socket> {
    use io::ErrorKind::{AddrInUse, AddrNotAvailable, Unsupported};
    let remote = addr.socket_addr().ok_or(Unsupported)?;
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

fn endpoints(socket: &Socket) -> Endpoints {
    Endpoints { local: Multiaddr::from_socket_addr(socket.local), remote: Multiaddr::from_socket_addr(socket.remote) }
}
