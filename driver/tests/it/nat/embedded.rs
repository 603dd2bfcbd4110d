//! A `Host` in an event loop of its own, on the sockets of a runtime.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex},
    task::{Context, Poll, Waker},
};

use septa_core::{
    ConnectionId, Host, Identity, Instant, Multiaddr,
    connection::{self, TRANSMIT_BUFFER},
    host::{Action, Event, Output},
    node::{self, DialFailure, Endpoints},
    noise::Credentials,
    protocol::identify::Info,
};
use septa_driver::runtime::{Acceptor, BoxFuture, Runtime, Socket, Timer};

#[derive(Clone)]
pub(crate) struct Embedded(Arc<Mutex<Loop>>);

struct Loop {
    host: Host,
    events: Vec<Event>,
    runtime: Arc<dyn Runtime>,
    acceptor: Option<Box<dyn Acceptor>>,
    dials: BTreeMap<ConnectionId, BoxFuture<'static, io::Result<Socket>>>,
    /// With whether the input has ended.
    sockets: BTreeMap<ConnectionId, (Socket, bool)>,
    timer: Box<dyn Timer>,
    task: Option<Waker>,
    buffer: Vec<u8>,
}

impl Embedded {
    /// Starts a host that listens on `port` of every address.
    pub(crate) async fn start(runtime: Arc<dyn Runtime>, identity: Identity, port: u16) -> Self {
        let (now, any) = (runtime.now(), SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)));
        let node = node::Node::new(node::Config::default(), identity.peer_id(), now, runtime.seed()).unwrap();
        let credentials = Arc::new(Credentials::new(&identity, runtime.provider(), runtime.seed()));
        let mut config = connection::Config::default();
        // Less than a full record, so that the stream of a circuit is often full.
        Arc::make_mut(&mut config.yamux).send_quota = 16 * 1024;
        let mut host = Host::new(node, config, credentials, now, runtime.seed()).unwrap();
        host.announce(Info { listen_addrs: vec![Multiaddr::from_socket_addr(any)], ..Info::default() }).unwrap();
        assert!(host.sign_addrs(now, runtime.unix_time(), Arc::new(identity)));
        let acceptor = runtime.listen(any).await.unwrap();
        acceptor.share_port().unwrap();
        let (events, dials, sockets, task) = Default::default();
        let (acceptor, timer, buffer) = (Some(acceptor), runtime.timer(), vec![0; TRANSMIT_BUFFER]);
        let state = Loop { host, events, runtime: runtime.clone(), acceptor, dials, sockets, timer, task, buffer };
        let embedded = Self(Arc::new(Mutex::new(state)));
        let running = embedded.clone();
        runtime.spawn("host", Box::pin(poll_fn(move |cx| running.0.lock().unwrap().poll(cx))));
        embedded
    }

    /// Uses the host and the events that it has returned, and wakes its loop.
    pub(crate) fn with<T>(&self, f: impl FnOnce(&mut Host, Instant, &mut Vec<Event>) -> T) -> T {
        let state = &mut *self.0.lock().unwrap();
        state.task.take().into_iter().for_each(Waker::wake);
        f(&mut state.host, state.runtime.now(), &mut state.events)
    }

    /// Whether the host has shut down, and left no socket and no connection.
    pub(crate) fn has_ended(&self) -> bool {
        let state = self.0.lock().unwrap();
        state.acceptor.is_none() && state.sockets.is_empty() && state.dials.is_empty() && state.host.is_idle()
    }
}

impl Loop {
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
                        let sent = write(&mut self.sockets.get_mut(&transmit.id).unwrap().0, cx, data);
                        self.host.handle_sent(now, transmit.id, &data[sent..]);
                    }
                    Output::Event(Event::ShutDown) => {
                        self.acceptor = None;
                        return Poll::Ready(());
                    }
                    Output::Event(event) => self.events.push(event),
                }
            }
            if !self.poll_sockets(cx, now) {
                self.timer.reset(self.host.poll_timeout());
                std::task::ready!(self.timer.poll_expired(cx));
            }
        }
    }

    fn act(&mut self, cx: &mut Context<'_>, action: Action) {
        match action {
            Action::Connect { id, addr } => {
                _ = self.dials.insert(id, self.runtime.connect(addr.socket_addr().unwrap()))
            }
            Action::ConnectFrom { id, addr, ports } => {
                let local = (Ipv4Addr::UNSPECIFIED, ports[0]).into();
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
            host.handle_flushed(now, *id, flushed);
            let read = if *has_ended { Poll::Pending } else { socket.reader.poll_read(cx, buffer) };
            is_busy |= flushed > 0 || read.is_ready();
            *has_ended |= matches!(read, Poll::Ready(Ok(0) | Err(_)));
            match read {
                Poll::Ready(Ok(0)) => host.handle_recv_eof(now, *id),
                Poll::Ready(Ok(len)) => host.handle_recv(now, *id, &mut buffer[..len]),
                Poll::Ready(Err(_)) => host.handle_reset(now, *id),
                Poll::Pending => {}
            }
        }
        is_busy
    }
}

fn endpoints(socket: &Socket) -> Endpoints {
    Endpoints { local: Multiaddr::from_socket_addr(socket.local), remote: Multiaddr::from_socket_addr(socket.remote) }
}

/// A socket that has failed takes nothing. Reading it reports the failure.
fn write(socket: &mut Socket, cx: &mut Context<'_>, data: &[u8]) -> usize {
    match (!data.is_empty()).then(|| socket.writer.poll_write(cx, data)) {
        Some(Poll::Ready(Ok(len))) => len,
        _ => 0,
    }
}
