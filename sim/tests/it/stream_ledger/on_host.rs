//! The streams of a `Host`.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    pin::pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use septa_core::{
    Host,
    connection::{ReadError, Stream, WriteError},
    host::{Event, Running, StreamId},
    multiaddr::Transport,
    node::{self, Intent},
    opener::{OpenId, Opener},
};
use septa_driver::{EventLoop, runtime::Runtime};
use septa_quic::Quic;
use septa_tls::Tls;

use super::{
    ledger::Side,
    scheduler::{Fallible, Output, Scheduler, Setup, identity, number_of, protocol},
};

pub(super) struct OnHost {
    runtime: Arc<dyn Runtime>,
    host: Host,
    sockets: EventLoop,
    opener: Running<Opener>,
    opening: BTreeMap<OpenId, usize>,
    streams: BTreeMap<usize, StreamId>,
    /// The streams that wait for `Readable`, and for `Writable`.
    unreadable: BTreeSet<StreamId>,
    unwritable: BTreeSet<StreamId>,
    outputs: VecDeque<Output>,
    /// Whether nothing was reported since the shutdown has begun.
    is_clean: bool,
}

impl OnHost {
    pub(super) async fn start(setup: &Setup) -> Fallible<Self> {
        let runtime = setup.runtime.clone();
        let builder = Host::builder(identity(setup.side), runtime.seed()).provider(runtime.provider());
        let mut host =
            (0..setup.streams).map(protocol).fold(builder, |it, name| it.serve(name)).build(runtime.now())?;

        let mut sockets = EventLoop::new(runtime.clone());
        let own_addr = match setup.side {
            Side::Acceptor => setup.acceptor_addr,
            Side::Opener => ([0; 4], 4001).into(),
        };
        if setup.transport == Transport::Quic {
            let tls = Tls::new(Arc::new(identity(setup.side)), runtime.provider(), runtime.seed());
            sockets.bind_udp(own_addr).await?;
            Quic::new(Arc::new(tls), runtime.seed()).listen(&mut host, own_addr);
        } else {
            sockets.listen(own_addr).await?;
        }

        let opener = host.run(runtime.now(), Opener::default())?;
        let mut opening = BTreeMap::new();
        if setup.side == Side::Opener {
            let acceptor = identity(Side::Acceptor).peer_id();
            host.node_mut().add_peer(runtime.now(), acceptor, &[setup.listen_addr()], Intent::Dormant)?;
            opening.extend((0..setup.streams).map(|number| (host[opener].open(acceptor, protocol(number)), number)));
        }

        Ok(Self {
            runtime,
            host,
            sockets,
            opener,
            opening,
            streams: BTreeMap::new(),
            unreadable: BTreeSet::new(),
            unwritable: BTreeSet::new(),
            outputs: VecDeque::new(),
            is_clean: true,
        })
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Accepted { stream, protocol, .. } => self.add(number_of(&protocol).unwrap(), stream),
            Event::Machine(_) => {
                while let Some(outcome) = self.host.next_event(self.opener) {
                    self.add(self.opening[&outcome.id], outcome.result.unwrap());
                }
            }
            Event::Readable { stream, .. } => _ = self.unreadable.remove(&stream),
            Event::Writable { stream, .. } => _ = self.unwritable.remove(&stream),
            Event::Node(event) => {
                self.is_clean &= !matches!(event, node::Event::Undelivered(_) | node::Event::Unread { .. });
                self.outputs.push_back(Output::Node(event));
            }
            Event::ShutDown => self.outputs.push_back(Output::ShutDown(self.is_clean)),
            _ => {}
        }
    }

    fn add(&mut self, number: usize, stream: StreamId) {
        self.streams.insert(number, stream);
        self.outputs.push_back(Output::Stream(number));
    }

    fn stream(&mut self, number: usize) -> Fallible<Stream<'_>> {
        Ok(self.host.stream(self.streams[&number]).ok_or("the connection has closed")?)
    }

    fn poll_writable<T>(
        &mut self,
        number: usize,
        call: impl FnOnce(Stream<'_>) -> Result<T, WriteError>,
    ) -> Poll<Fallible<T>> {
        let id = self.streams[&number];
        if self.unwritable.contains(&id) {
            return Poll::Pending;
        }
        match call(self.stream(number)?) {
            Err(WriteError::Blocked) => {
                self.unwritable.insert(id);
                Poll::Pending
            }
            result => Poll::Ready(Ok(result?)),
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
            self.handle(event);
            // The programs may be able to go on.
            cx.waker().wake_by_ref();
        }
    }

    fn poll_write(&mut self, _: &mut Context<'_>, stream: usize, data: &[u8]) -> Poll<Fallible<usize>> {
        self.poll_writable(stream, |mut stream| stream.write(data))
    }

    fn poll_read(&mut self, _: &mut Context<'_>, stream: usize, out: &mut [u8]) -> Poll<Fallible<usize>> {
        let id = self.streams[&stream];
        if self.unreadable.contains(&id) {
            return Poll::Pending;
        }
        match self.stream(stream)?.read(out) {
            Err(ReadError::Blocked) => {
                self.unreadable.insert(id);
                Poll::Pending
            }
            result => Poll::Ready(Ok(result?)),
        }
    }

    fn poll_confirmed(&mut self, _: &mut Context<'_>, stream: usize) -> Poll<Fallible<()>> {
        self.poll_writable(stream, |mut stream| stream.confirmed())
    }

    fn poll_cancelled(&mut self, _: &mut Context<'_>, stream: usize) -> Poll<()> {
        let check = |mut stream: Stream<'_>| if stream.is_cancelled() { Ok(()) } else { Err(WriteError::Blocked) };
        self.poll_writable(stream, check).map(drop)
    }

    fn finish(&mut self, stream: usize) -> Fallible<()> {
        Ok(self.stream(stream)?.finish()?)
    }

    fn reset(&mut self, stream: usize) {
        if let Ok(mut stream) = self.stream(stream) {
            stream.reset(7);
        }
    }

    fn release(&mut self, stream: usize) {
        if let Ok(stream) = self.stream(stream) {
            stream.release();
        }
    }

    fn shutdown(&mut self, deadline: Duration) {
        self.is_clean = true;
        self.host.shutdown_gracefully(self.runtime.now(), deadline);
    }
}
