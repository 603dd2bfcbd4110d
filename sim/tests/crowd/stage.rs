//! Starts the server and the clients of a run.

use std::{
    fmt::Display,
    future::poll_fn,
    pin::pin,
    sync::{Arc, Mutex},
    task::Poll,
    time::Duration,
};

use septa_core::{
    Identity, PeerId, SeedStream, connection,
    node::Intent,
    requests::RequestOptions,
    yamux::{MemoryLimits, MemoryPool},
};
use septa_driver::{Node, requests::Requests, runtime::Runtime};
use septa_sim::{Failed, LinkOptions, Run};

use crate::{
    Fallible, on_driver, on_host,
    scale::Scale,
    server::{Options, Server},
};

const PORT: u16 = 4001;
/// The default of typed requests.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Stage<'r> {
    pub(crate) run: &'r Run<'r>,
    pub(crate) scale: Scale,
    /// The pool of all clients, so that their unread data can be told from the server's memory. It lends nothing.
    pub(crate) client_memory: MemoryPool,
    rng: SeedStream,
    server_host: Arc<dyn Runtime>,
    /// The host of the clients behind one address.
    shared_host: Arc<dyn Runtime>,
}

#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) node: Node,
    pub(crate) requests: Requests,
    pub(crate) server: PeerId,
}

impl<'r> Stage<'r> {
    pub(crate) fn new(run: &'r Run<'r>, scale: Scale) -> Self {
        let mut stage = Self {
            run,
            scale,
            client_memory: MemoryPool::new(MemoryLimits { window_loans: 0, hard_cap: usize::MAX }),
            rng: run.simulation.draw_seed("crowd").public_stream(),
            server_host: run.simulation.host("server"),
            shared_host: run.simulation.host("neighbours"),
        };
        let latency = stage.draw_time(Duration::from_millis(60)) + Duration::from_millis(10);
        run.simulation.set_link(LinkOptions { latency, ..LinkOptions::default() });
        run.simulation.set_max_steps(1_000_000_000);
        stage
    }

    /// Draws a number less than `below`.
    pub(crate) fn draw(&mut self, below: usize) -> usize {
        (self.rng.next_u64() % below as u64) as usize
    }

    pub(crate) fn draw_time(&mut self, below: Duration) -> Duration {
        Duration::from_millis(self.draw(below.as_millis() as usize) as u64)
    }

    /// Starts the server, on a `Host` if the seed is odd.
    pub(crate) fn start_server(&self, options: Options) -> Arc<Server> {
        let server = Arc::new(Server {
            runtime: self.server_host.clone(),
            transport: self.run.transport,
            addr: (self.run.simulation.ip(1), PORT).into(),
            scale: self.scale,
            options,
            state: Mutex::default(),
        });

        let is_on_host = self.run.plan.seed % 2 == 1;
        let referee = self.run.simulation.referee();
        let shared = server.clone();
        let serve = async move {
            let outcome =
                if is_on_host { on_host::serve(shared.clone()).await } else { on_driver::serve(shared.clone()).await };
            if let Err(error) = outcome {
                referee.blame("the server starts", error.to_string());
            }
            shared.state().has_stopped = true;
        };
        self.server_host.spawn("server", Box::pin(serve));
        server
    }

    /// Starts a client with an address of its own.
    pub(crate) fn client(&self, server: &Server, intent: Intent) -> Result<Client, Failed> {
        self.client_on(self.run.simulation.host("client"), server, intent)
    }

    /// Starts a client that shares its address with others.
    pub(crate) fn neighbour(&self, server: &Server, intent: Intent) -> Result<Client, Failed> {
        self.client_on(self.shared_host.clone(), server, intent)
    }

    fn client_on(&self, host: Arc<dyn Runtime>, server: &Server, intent: Intent) -> Result<Client, Failed> {
        let start = || -> Fallible<Client> {
            let identity = Identity::from_ed25519_seed(host.seed().secret_stream().next_key());
            let mut connection = connection::Config::default();
            Arc::make_mut(&mut connection.yamux).memory = self.client_memory.clone();
            let node = Node::builder(identity).connection_config(connection).build(host)?;

            let requests = on_driver::requests(&node, server.options.shares_stream, RequestOptions::default())?;
            let peer = Server::identity().peer_id();
            node.add_peer(peer, &[server.transport.at(server.addr)], intent)?;
            Ok(Client { node, requests, server: peer })
        };
        start().map_err(|error| unmet("a client starts", error))
    }
}

impl Client {
    /// Runs `work` in a task that ends when the client shuts down.
    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let node = self.node.clone();
        let task = async move {
            let mut work = pin!(work);
            let mut shutting_down = pin!(node.shutting_down());
            poll_fn(|cx| match shutting_down.as_mut().poll(cx) {
                Poll::Ready(()) => Poll::Ready(()),
                Poll::Pending => work.as_mut().poll(cx),
            })
            .await;
        };
        self.node.runtime().spawn("work", Box::pin(task));
    }

    pub(crate) async fn sleep(&self, duration: Duration) {
        self.node.runtime().sleep(duration).await;
    }

    /// Begins to shut down, without waiting for the server to take what is queued.
    pub(crate) fn leave(self) {
        self.node.begin_shutdown(Duration::from_secs(1));
    }
}

pub(crate) fn unmet(expectation: &str, why: impl Display) -> Failed {
    Failed::Unmet { wish: expectation.to_owned(), why: why.to_string() }
}
