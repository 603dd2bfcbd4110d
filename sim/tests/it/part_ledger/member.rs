//! A node of a run, on the driver or on a `Host`, and the result of its shutdown.

use std::{future::poll_fn, net::SocketAddr, pin::pin, sync::Arc, task::Poll, time::Duration};

use septa_core::{Host, Identity, Instant, Multiaddr, host::Event, multiaddr::Transport};
use septa_driver::{EventLoop, Node, runtime::Runtime};
use septa_quic::Quic;
use septa_tls::Tls;

use super::world::World;

/// The result of a shutdown, with the text of its error, and when it came.
pub(super) type Ended = (Result<(), String>, Instant);

#[derive(Clone)]
pub(super) struct Member {
    pub(super) runtime: Arc<dyn Runtime>,
    pub(super) is_on_host: bool,
    /// The address of member 0, with its peer id.
    pub(super) first: Multiaddr,
    number: u8,
    transport: Transport,
    addr: SocketAddr,
}

fn identity(number: u8) -> Identity {
    Identity::from_ed25519_seed([1 + number; 32])
}

impl Member {
    /// Members are numbered from 0, and so member 0 is host 1.
    pub(super) fn new(world: &World<'_>, number: u8, is_on_host: bool) -> Self {
        let host = 1 + u32::from(number);
        let addr = world.socket_addr(host);
        Self {
            runtime: world.runtime(host),
            is_on_host,
            first: world.addr(1),
            number,
            transport: world.transport,
            addr,
        }
    }

    pub(super) fn identity(&self) -> Arc<Identity> {
        Arc::new(identity(self.number))
    }

    pub(super) async fn sleep_until(&self, time: Instant) {
        self.runtime.sleep(time.saturating_duration_since(self.runtime.now())).await;
    }

    pub(super) async fn start_node(&self, listens: bool) -> Node {
        let node = Node::builder(identity(self.number)).build(self.runtime.clone()).unwrap();
        if listens {
            node.bind(&self.transport.at(self.addr)).await.unwrap();
        }
        node
    }

    pub(super) async fn shut_down(&self, node: &Node, deadline: Duration) -> Ended {
        (node.shutdown_gracefully(deadline).await.map_err(|error| error.to_string()), self.runtime.now())
    }

    pub(super) async fn start_host(&self, listens: bool) -> OnHost {
        let runtime = self.runtime.clone();
        let builder = Host::builder(identity(self.number), runtime.seed()).provider(runtime.provider());
        let mut host = builder.build(runtime.now()).unwrap();
        let mut sockets = EventLoop::new(runtime.clone());
        if self.transport == Transport::Quic {
            let tls = Tls::new(self.identity(), runtime.provider(), runtime.seed());
            sockets.bind_udp(self.addr).await.unwrap();
            Quic::new(Arc::new(tls), runtime.seed()).listen(&mut host, self.addr);
        } else if listens {
            sockets.listen(self.addr).await.unwrap();
        }
        if listens {
            host.announce_also(&[self.transport.at(self.addr)]);
        }
        OnHost { host, sockets, runtime, result: None, ended: None }
    }
}

pub(super) struct OnHost {
    pub(super) host: Host,
    sockets: EventLoop,
    runtime: Arc<dyn Runtime>,
    /// The first loss since the shutdown has begun.
    result: Option<Result<(), String>>,
    pub(super) ended: Option<Ended>,
}

impl OnHost {
    /// Runs the host until its next event, at most until `until`.
    pub(super) async fn turn(&mut self, until: Instant) {
        let mut timer =
            self.runtime.sleep(until.saturating_duration_since(self.runtime.now()).min(Duration::from_secs(60)));
        let event = poll_fn(|cx| match pin!(self.sockets.next(&mut self.host)).poll(cx) {
            Poll::Pending => timer.as_mut().poll(cx).map(|()| None),
            ready => ready.map(Some),
        });
        match event.await {
            Some(Event::Node(event)) if event.is_loss() && self.result == Some(Ok(())) => {
                self.result = Some(Err(format!("{event:?}")));
            }
            Some(Event::ShutDown) => self.ended = self.result.clone().map(|result| (result, self.runtime.now())),
            _ => {}
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.result.is_none()
    }

    pub(super) fn begin_shutdown(&mut self, deadline: Duration) {
        self.result = Some(Ok(()));
        self.host.shutdown_gracefully(self.runtime.now(), deadline);
    }
}
