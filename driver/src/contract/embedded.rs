//! A `Host` in an event loop of its own, on the sockets of a runtime.

use std::{
    collections::BTreeMap,
    fmt,
    future::poll_fn,
    io,
    net::SocketAddr,
    sync::{Arc, Mutex},
    task::{Context, Poll, Waker},
};

use septa_core::{
    ConnectionId, Host, Identity, Instant, Multiaddr,
    connection::{self, TRANSMIT_BUFFER},
    host::{Action, Event, Output},
    node::{self, AttemptId, DialFailure, Endpoints},
    noise::Credentials,
    protocol::identify::Info,
};
use septa_tls::Tls;

use crate::runtime::{Acceptor, BoxFuture, Runtime, Socket, Timer};

/// A handle to the loop of a host. Cheap to clone.
#[derive(Clone)]
pub struct Embedded(Arc<Mutex<Loop>>);

struct Loop {
    host: Host,
    events: Vec<Event>,
    runtime: Arc<dyn Runtime>,
    local: SocketAddr,
    acceptor: Option<Box<dyn Acceptor>>,
    lookups: BTreeMap<AttemptId, BoxFuture<'static, io::Result<Vec<SocketAddr>>>>,
    dials: BTreeMap<ConnectionId, BoxFuture<'static, io::Result<Socket>>>,
    /// With whether the input has ended.
    sockets: BTreeMap<ConnectionId, (Socket, bool)>,
    timer: Box<dyn Timer>,
    task: Option<Waker>,
    /// Callers that wait for the next event.
    waiters: Vec<Waker>,
    buffer: Vec<u8>,
}

impl Embedded {
    /// Starts a host that listens on `port` of every address, and lets sockets share that. For the simulator.
    pub async fn start(runtime: Arc<dyn Runtime>, identity: Identity, port: u16) -> Self {
        let node = node::Node::new(node::Config::default(), identity.peer_id(), runtime.now(), runtime.seed()).unwrap();
        let mut config = connection::Config::default();
        // Less than a full record, so that the stream of a circuit is often full.
        Arc::make_mut(&mut config.yamux).send_quota = 16 * 1024;
        let embedded = Self::start_with(runtime, identity, node, config, ([0; 4], port).into()).await.unwrap();
        embedded.share_port();
        embedded
    }

    /// Starts a host for `node` that listens on `addr`.
    pub(super) async fn start_with(
        runtime: Arc<dyn Runtime>,
        identity: Identity,
        node: node::Node,
        config: connection::Config,
        addr: SocketAddr,
    ) -> io::Result<Self> {
        let acceptor = runtime.listen(addr).await?;
        let (now, local, identity, clock) =
            (runtime.now(), acceptor.local_addr()?, Arc::new(identity), runtime.clone());
        let tls = Tls::new(identity.clone(), runtime.provider(), runtime.seed());
        let tls = tls.aes_instructions(runtime.has_aes_instructions()).clock(move || clock.unix_time());
        let credentials = Credentials::new(&identity, runtime.provider(), runtime.seed()).with_tls(Arc::new(tls));
        let mut host = Host::new(node, config, Arc::new(credentials), now, runtime.seed()).unwrap();
        host.announce(Info { listen_addrs: vec![Multiaddr::from_socket_addr(local)], ..Info::default() }).unwrap();
        assert!(host.sign_addrs(now, runtime.unix_time(), identity));
        let (events, lookups, dials, sockets, task, waiters) = Default::default();
        let (acceptor, timer, buffer) = (Some(acceptor), runtime.timer(), vec![0; TRANSMIT_BUFFER]);
        let state = Loop {
            host,
            events,
            runtime: runtime.clone(),
            local,
            acceptor,
            lookups,
            dials,
            sockets,
            timer,
            task,
            waiters,
            buffer,
        };
        let embedded = Self(Arc::new(Mutex::new(state)));
        let running = embedded.clone();
        runtime.spawn("host", Box::pin(poll_fn(move |cx| running.0.lock().unwrap().poll(cx))));
        Ok(embedded)
    }

    /// The address that the host listens on.
    pub(super) fn local_addr(&self) -> SocketAddr {
        self.0.lock().unwrap().local
    }

    /// Lets sockets connect from the listening port.
    pub(super) fn share_port(&self) {
        self.0.lock().unwrap().acceptor.as_ref().unwrap().share_port().unwrap();
    }

    /// Uses the host and the events that it has returned, and wakes its loop.
    pub fn with<T>(&self, f: impl FnOnce(&mut Host, Instant, &mut Vec<Event>) -> T) -> T {
        self.0.lock().unwrap().lend(f)
    }

    /// Calls `poll` now and after each event of the host, until it returns something. So a missing event is a hang.
    pub(super) async fn until<T>(&self, mut poll: impl FnMut(&mut Host, Instant, &mut Vec<Event>) -> Option<T>) -> T {
        poll_fn(|cx| {
            let state = &mut *self.0.lock().unwrap();
            let result = state.lend(&mut poll);
            state.waiters.extend(result.is_none().then(|| cx.waker().clone()));
            result.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    /// Waits for an event for which `pick` returns something, and takes it.
    pub(super) async fn event<T>(&self, mut pick: impl FnMut(&Event) -> Option<T>) -> T {
        self.until(|_, _, events| take(events, &mut pick)).await
    }

    /// Whether the host has shut down, and left no socket and no connection.
    pub fn has_ended(&self) -> bool {
        let state = self.0.lock().unwrap();
        state.acceptor.is_none() && state.sockets.is_empty() && state.dials.is_empty() && state.host.is_idle()
    }
}

impl fmt::Debug for Embedded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Embedded").finish_non_exhaustive()
    }
}

/// Removes the first event for which `pick` returns something.
pub(super) fn take<E, T>(events: &mut Vec<E>, mut pick: impl FnMut(&E) -> Option<T>) -> Option<T> {
    let (index, picked) = events.iter().enumerate().find_map(|(index, event)| Some((index, pick(event)?)))?;
    events.remove(index);
    Some(picked)
}

impl Loop {
    fn lend<T>(&mut self, f: impl FnOnce(&mut Host, Instant, &mut Vec<Event>) -> T) -> T {
        self.task.take().into_iter().for_each(Waker::wake);
        f(&mut self.host, self.runtime.now(), &mut self.events)
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.task = Some(cx.waker().clone());
        loop {
            let now = self.runtime.now();
            self.host.handle_timeout(now);
            while let Some(output) = self.host.poll(now, &mut self.buffer) {
                match output {
                    Output::Action(action) => self.act(cx, action),
                    Output::Transmit(transmit) => {
                        let data = &self.buffer[..transmit.len];
                        let sent = write(&mut self.sockets.get_mut(&transmit.id).unwrap().0, cx, data).unwrap_or(0);
                        self.host.handle_sent(now, transmit.id, &data[sent..]);
                    }
                    Output::Event(event) => {
                        self.waiters.drain(..).for_each(Waker::wake);
                        self.acceptor.take_if(|_| event == Event::ShutDown);
                        self.events.push(event);
                    }
                }
            }
            if self.acceptor.is_none() {
                return Poll::Ready(());
            }
            if !self.poll_sockets(cx, now) {
                self.timer.reset(self.host.poll_timeout());
                std::task::ready!(self.timer.poll_expired(cx));
            }
        }
    }

    fn act(&mut self, cx: &mut Context<'_>, action: Action) {
        match action {
            Action::Resolve { id, addr } => {
                let text = addr.to_string();
                let ["", _, name, "tcp", port] = text.split('/').collect::<Vec<_>>()[..] else { panic!("{addr}") };
                self.lookups.insert(id, self.runtime.resolve(name, port.parse().unwrap()));
            }
            Action::Connect { id, addr } => {
                _ = self.dials.insert(id, self.runtime.connect(addr.socket_addr().unwrap()))
            }
            Action::ConnectFrom { id, addr, ports } => {
                let local = (self.local.ip(), ports[0]).into();
                self.dials.insert(id, self.runtime.connect_from(local, addr.socket_addr().unwrap()));
            }
            Action::Shutdown { id, .. } => _ = self.sockets.get_mut(&id).unwrap().0.writer.poll_shutdown(cx),
            Action::Close { id, .. } => _ = (self.dials.remove(&id), self.sockets.remove(&id)),
            other => panic!("{other:?}"),
        }
    }

    /// Returns true if anything was ready.
    fn poll_sockets(&mut self, cx: &mut Context<'_>, now: Instant) -> bool {
        let Self { host, sockets, buffer, .. } = self;
        let mut is_busy = false;
        while let Poll::Ready(Ok(socket)) = self.acceptor.as_mut().unwrap().poll_accept(cx) {
            is_busy = true;
            sockets.extend(host.handle_accepted(now, endpoints(&socket)).map(|id| (id, (socket, false))));
        }
        self.lookups.retain(|id, lookup| {
            let Poll::Ready(found) = lookup.as_mut().poll(cx) else { return true };
            let addrs = Vec::from_iter(found.into_iter().flatten().map(Multiaddr::from_socket_addr));
            host.handle_resolved(now, *id, &addrs);
            is_busy = true;
            false
        });
        self.dials.retain(|id, dial| {
            let Poll::Ready(outcome) = dial.as_mut().poll(cx) else { return true };
            match outcome {
                Ok(socket) => {
                    host.handle_connected(now, *id, endpoints(&socket));
                    sockets.insert(*id, (socket, false));
                }
                Err(_) => host.handle_dial_failed(now, *id, DialFailure::Refused),
            }
            is_busy = true;
            false
        });
        for (id, (socket, has_ended)) in sockets {
            let flushed = write(socket, cx, host.unsent(*id));
            host.handle_flushed(now, *id, flushed.unwrap_or(0));
            let read = if *has_ended { Poll::Pending } else { socket.reader.poll_read(cx, buffer) };
            is_busy |= flushed != Some(0) || read.is_ready();
            *has_ended |= matches!(read, Poll::Ready(Ok(0) | Err(_)));
            match read {
                Poll::Ready(Ok(0)) => host.handle_recv_eof(now, *id),
                Poll::Ready(Ok(len)) => host.handle_recv(now, *id, &mut buffer[..len]),
                Poll::Ready(Err(_)) => host.handle_reset(now, *id),
                Poll::Pending if flushed.is_none() => host.handle_reset(now, *id),
                Poll::Pending => {}
            }
        }
        is_busy
    }
}

fn endpoints(socket: &Socket) -> Endpoints {
    Endpoints { local: Multiaddr::from_socket_addr(socket.local), remote: Multiaddr::from_socket_addr(socket.remote) }
}

/// Returns the number of bytes that the socket has taken, or `None` if it has failed.
fn write(socket: &mut Socket, cx: &mut Context<'_>, data: &[u8]) -> Option<usize> {
    match (!data.is_empty()).then(|| socket.writer.poll_write(cx, data)) {
        Some(Poll::Ready(written)) => written.ok(),
        _ => Some(0),
    }
}
