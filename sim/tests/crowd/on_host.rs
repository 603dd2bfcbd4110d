//! The server on a `Host`.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::poll_fn,
    mem,
    pin::pin,
    sync::Arc,
    task::Poll,
};

use septa_core::{
    Host, Instant, ProtocolId,
    channel::{Channel, Received},
    connection::WriteError,
    host::{Event, Running, StreamId},
    multiaddr::Transport,
    requests::{self, InboundId, Requests},
};
use septa_driver::EventLoop;
use septa_mesh::topics::Mesh;
use septa_quic::Quic;
use septa_tls::Tls;

use crate::{
    Fallible,
    server::{CALLS, DOWNLOADS, FILE, NAME, Order, SHUTDOWN_TIMEOUT, Server},
};

struct Application {
    server: Arc<Server>,
    host: Host,
    requests: Running<Requests>,
    channel: Running<Channel>,
    mesh: Running<Mesh>,
    handlers: BTreeMap<InboundId, Order>,
    /// When the handlers end that cannot be cancelled.
    ends: BTreeSet<(Instant, InboundId)>,
    /// The number of bytes written to each stream.
    downloads: BTreeMap<StreamId, usize>,
    next_read: Instant,
}

pub(crate) async fn serve(server: Arc<Server>) -> Fallible {
    let mut sockets = EventLoop::new(server.runtime.clone());
    let host = listen(&server, &mut sockets).await?;
    let mut timer = server.runtime.timer();
    let mut application = Application::start(server, host)?;

    loop {
        timer.reset(Some(application.deadline()));
        let event = poll_fn(|cx| match pin!(sockets.next(&mut application.host)).poll(cx) {
            Poll::Ready(event) => Poll::Ready(Some(event)),
            Poll::Pending => timer.poll_expired(cx).map(|()| None),
        });
        match event.await {
            Some(Event::ShutDown) => return Ok(()),
            Some(Event::Machine(_)) => application.handle_machines(),
            Some(Event::Accepted { stream, .. }) => {
                application.downloads.insert(stream, 0);
                application.write_file(stream);
            }
            Some(Event::Writable { stream, .. }) => application.write_file(stream),
            Some(_) => {}
            None => application.handle_timeout(),
        }
    }
}

async fn listen(server: &Server, sockets: &mut EventLoop) -> Fallible<Host> {
    let runtime = &server.runtime;
    let mut host = Host::builder(Server::identity(), runtime.seed())
        .config(server.scale.node())
        .connection_config(server.scale.connection())
        .provider(runtime.provider())
        .serve(ProtocolId::new(DOWNLOADS)?)
        .build(runtime.now())?;
    host.node_mut().set_listeners(&[server.transport.at(server.addr)]);

    if server.transport == Transport::Quic {
        let tls = Tls::new(Arc::new(Server::identity()), runtime.provider(), runtime.seed());
        sockets.bind_udp(server.addr).await?;
        Quic::new(Arc::new(tls), runtime.seed()).listen(&mut host, server.addr);
    } else {
        sockets.listen(server.addr).await?;
    }
    Ok(host)
}

impl Application {
    fn start(server: Arc<Server>, mut host: Host) -> Fallible<Self> {
        let now = server.runtime.now();
        let local = host.peer_id();
        let mut requests = match server.options.shares_stream {
            true => Requests::named(local, NAME, server.scale.requests())?,
            false => Requests::typed_with(local, CALLS, server.scale.requests())?,
        };
        if let Some(max) = server.options.max_handlers {
            requests.set_max_handlers(max);
        }

        let requests = host.run(now, requests)?;
        let channel = host.run(now, Channel::named(local, NAME, server.scale.channel())?)?;
        let identity = Arc::new(Server::identity());
        let mesh = Mesh::builder().exchange(false).run_on(&mut host, now, server.runtime.unix_time(), identity)?;
        host[mesh].subscribe(now, NAME)?;

        Ok(Self {
            server,
            host,
            requests,
            channel,
            mesh,
            handlers: BTreeMap::new(),
            ends: BTreeSet::new(),
            downloads: BTreeMap::new(),
            next_read: now,
        })
    }

    fn deadline(&self) -> Instant {
        self.ends.first().map_or(self.next_read, |(end, _)| self.next_read.min(*end))
    }

    fn handle_timeout(&mut self) {
        let now = self.server.runtime.now();
        while let Some(&(end, id)) = self.ends.first()
            && end <= now
        {
            self.ends.pop_first();
            self.respond(id);
        }

        if self.next_read <= now {
            self.next_read = now.saturating_add(self.server.scale.read_pause);
            if let Some(Received::Message { body, .. }) = self.host[self.channel].recv() {
                self.server.take_message(&body);
            }
        }

        if mem::take(&mut self.server.state().must_stop) {
            self.host.shutdown_gracefully(now, SHUTDOWN_TIMEOUT);
        }
    }

    fn handle_machines(&mut self) {
        while let Some(event) = self.host.next_event(self.requests) {
            match event {
                requests::Event::Incoming => self.take_requests(),
                requests::Event::Cancelled(id) if self.handlers.get(&id).is_some_and(|it| it.is_cancellable()) => {
                    self.respond(id);
                }
                _ => {}
            }
        }

        // The channel is read at its own pace.
        while self.host.next_event(self.channel).is_some() {}

        while self.host.next_event(self.mesh).is_some() {
            while let Ok(Some(message)) = self.host[self.mesh].try_next(NAME) {
                self.server.take_message(&message.data);
            }
        }
    }

    fn take_requests(&mut self) {
        while let Some(request) = self.host[self.requests].next_request() {
            let order = self.server.begin_handler(&request.body);
            self.handlers.insert(request.id, order);
            if !order.is_cancellable() {
                self.ends.insert((self.server.runtime.now().saturating_add(order.work), request.id));
            }
        }
    }

    fn respond(&mut self, id: InboundId) {
        let order = self.handlers.remove(&id).expect("a handler ends once");
        // The caller may have given up.
        let _ = self.host[self.requests].respond(id, self.server.end_handler(order));
    }

    fn write_file(&mut self, id: StreamId) {
        let Some(mut written) = self.downloads.remove(&id) else { return };
        let Some(mut stream) = self.host.stream(id) else { return };
        while written < FILE.len() {
            match stream.write(&FILE[written..]) {
                Ok(len) => written += len,
                Err(WriteError::Blocked) => {
                    self.downloads.insert(id, written);
                    return;
                }
                Err(_) => break,
            }
        }

        // The client may have left.
        let _ = stream.finish();
        stream.release();
    }
}
