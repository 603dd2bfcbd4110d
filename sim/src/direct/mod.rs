//! Nodes that are driven directly, as an embedder's event loop drives them.
//!
//! There are no handles and no driver: one task holds a [bare `Host`](septa_core::Host::bare) and its sockets. A
//! [`Runtime`], such as a host of a [`Simulation`](crate::Simulation), provides sockets and time. An [`Application`]
//! handles the events of the node and its connections.
//!
//! ```
//! use std::{net::SocketAddr, sync::Arc, time::Duration};
//!
//! use septa_core::{Connection, ConnectionId, Identity, Multiaddr, PeerId, Role, ProtocolId, connection::Event, node::Intent};
//! use septa_sim::{Simulation, direct::{Application, Context, Direct, Setup}};
//!
//! const HELLO: ProtocolId = ProtocolId::from_static("/example/hello");
//!
//! /// Says hello to every peer, after it has dialed the one that it knows.
//! struct Greeter(Option<(PeerId, Multiaddr)>);
//!
//! impl Application for Greeter {
//!     fn started(&mut self, cx: &mut Context<'_>) {
//!         let now = cx.now();
//!         if let Some((peer, addr)) = self.0.take() {
//!             cx.node().add_peer(now, peer, &[addr], Intent::Persistent).unwrap();
//!         }
//!     }
//!
//!     fn connection_event(&mut self, cx: &mut Context<'_>, _: ConnectionId, connection: &mut Connection, event: Event) {
//!         match event {
//!             Event::Ready if connection.role() == Role::Dialer => {
//!                 let id = connection.open(cx.now(), &[HELLO]).unwrap();
//!                 connection.stream(id).write(b"hello").unwrap();
//!                 connection.stream(id).finish().unwrap();
//!             }
//!             Event::Incoming => {
//!                 while let Some(id) = connection.accept() {
//!                     let mut hello = [0; 100];
//!                     assert_eq!(connection.stream(id).read(&mut hello), Ok(5));
//!                     connection.stream(id).release();
//!                     cx.end();
//!                 }
//!             }
//!             _ => {}
//!         }
//!     }
//! }
//!
//! let simulation = Simulation::new(1);
//! let (direct, addr) = (Direct::checked(), SocketAddr::new(simulation.ip(1), 4001));
//! let host = Identity::from_ed25519_seed([1; 32]);
//! let known = (host.peer_id(), Multiaddr::from_socket_addr(addr));
//! let host = Setup { listen: vec![addr], ..Setup::serving(host, &[HELLO]) };
//! direct.start(&simulation.host("host"), host, Greeter(None))?;
//! let visitor = Setup::serving(Identity::from_ed25519_seed([2; 32]), &[HELLO]);
//! direct.start(&simulation.host("visitor"), visitor, Greeter(Some(known)))?;
//!
//! simulation.block_on(simulation.sleep(Duration::from_secs(5))).unwrap();
//! assert_eq!(direct.violations(), []);
//! // The host has ended.
//! assert_eq!(simulation.live_tasks(), ["visitor: node"]);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod application;
mod checks;
mod context;
mod event_loop;
mod ledger;
mod memory;
mod work;

use std::{fmt, sync::Arc};

use septa_core::InvalidConfig;
use septa_driver::runtime::Runtime;

pub use application::{Application, Setup};
pub use context::Context;
use event_loop::EventLoop;
use work::Shared;
pub use work::{Counts, Violation};

/// The rule of a node that was told to listen.
const LISTENS: &str = "a node listens where it is to";

/// A group of directly driven nodes, which share counters, buffers and the choice of checks. Clones refer to the same group.
#[derive(Clone)]
pub struct Direct(Arc<Shared>);

impl Default for Direct {
    fn default() -> Self {
        Self::new()
    }
}

impl Direct {
    /// Creates a group without the checks that cost time.
    pub fn new() -> Self {
        Self(Arc::new(Shared::new(false)))
    }

    /// Creates a group whose nodes and connections are checked as they run. Each failed check is a [`Violation`].
    ///
    /// * No output is left once they report that there is none.
    /// * A timer that has fired is not due again at once, and an early timeout changes nothing.
    /// * `Closed` is reported once, and last.
    /// * A connection holds no more memory than its limits allow.
    pub fn checked() -> Self {
        Self(Arc::new(Shared::new(true)))
    }

    /// Sets whether nodes that start from now on also speak QUIC, from a UDP socket at each of their listen addresses.
    ///
    /// Port 0 of an address gives such a node a socket to dial from. Default: false.
    pub fn set_quic(&self, has_quic: bool) {
        self.0.set_quic(has_quic);
    }

    /// Starts a node on a host, as a task of its own. It runs until its application [ends](Context::end) it.
    ///
    /// # Errors
    /// The configuration of the node is invalid. Nothing was started.
    pub fn start(
        &self,
        host: &Arc<dyn Runtime>,
        setup: Setup,
        application: impl Application,
    ) -> Result<(), InvalidConfig> {
        let node = self.node(host.clone(), setup, application)?;
        host.spawn("node", Box::pin(node));
        Ok(())
    }

    /// Returns a node as a future, to run on a task of your choice.
    ///
    /// # Errors
    /// The configuration of the node is invalid.
    pub fn node(
        &self,
        host: Arc<dyn Runtime>,
        setup: Setup,
        application: impl Application,
    ) -> Result<impl Future<Output = ()> + Send + 'static, InvalidConfig> {
        let (shared, listen) = (self.0.clone(), setup.listen.clone());
        // Boxed, or the future would reserve room for it twice.
        let event_loop = EventLoop::new(host.clone(), self.0.clone(), setup, Box::new(application))?;
        let mut event_loop = Box::new(event_loop);
        // Boxed, so that its memory is freed once the node listens.
        let listening = Box::pin(async move {
            for addr in listen {
                if let Err(error) = event_loop.listen(addr).await {
                    shared.violated(&host, LISTENS, format!("it cannot listen at {addr}: {error}"));
                    return None;
                }
            }
            Some(event_loop)
        });
        Ok(async move {
            // A statement of its own drops the finished future.
            let event_loop = listening.await;
            if let Some(event_loop) = event_loop {
                event_loop.await;
            }
        })
    }

    /// Returns the current counters.
    pub fn counts(&self) -> Counts {
        self.0.counts()
    }

    /// Calls `report` for every violation from now on.
    pub fn on_violation(&self, report: impl Fn(&Violation) + Send + Sync + 'static) {
        self.0.set_reporter(Arc::new(report));
    }

    /// Returns the first [`MAX_VIOLATIONS`](Self::MAX_VIOLATIONS) violations.
    pub fn violations(&self) -> Vec<Violation> {
        self.0.violations()
    }

    /// Maximum number of violations that are kept. A rule that breaks once often keeps breaking.
    pub const MAX_VIOLATIONS: usize = work::MAX_VIOLATIONS;
}

impl fmt::Debug for Direct {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Direct").field("counts", &self.counts()).finish_non_exhaustive()
    }
}
