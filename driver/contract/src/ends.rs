//! The runtimes under test.

use std::{fmt, net::SocketAddr, pin::Pin, sync::Arc, time::Duration};

use septa_core::{Multiaddr, multiaddr::Transport};
use septa_driver::Runtime;

/// Time after which a case counts as hung. The longest take seconds, or a minute on a slow and busy machine.
const HANGS: Duration = Duration::from_secs(600);

type BlockOn = dyn Fn(Pin<Box<dyn Future<Output = ()> + '_>>);

/// Two runtimes that reach each other over loopback, and a way to block on a future.
///
/// Both can be the same runtime. `localhost` must resolve on the dialer's.
pub struct Ends {
    pub(super) dialer: Arc<dyn Runtime>,
    pub(super) listener: Arc<dyn Runtime>,
    block_on: Box<BlockOn>,
    /// On which the cases of `nodes` listen.
    pub(super) transport: Transport,
    /// Whether hosts run on mio, each on a thread, instead of on the runtimes.
    pub(super) is_on_mio: bool,
}

impl Ends {
    /// Combines two runtimes. `block_on` must complete a future while the tasks of both run.
    pub fn new(
        dialer: Arc<dyn Runtime>,
        listener: Arc<dyn Runtime>,
        block_on: impl Fn(Pin<Box<dyn Future<Output = ()> + '_>>) + 'static,
    ) -> Self {
        Self { dialer, listener, block_on: Box::new(block_on), transport: Transport::Tcp, is_on_mio: false }
    }

    /// Lets the nodes of the cases listen on QUIC instead of TCP.
    #[must_use]
    pub fn over_quic(self) -> Self {
        Self { transport: Transport::Quic, ..self }
    }

    /// Lets the nodes of the cases listen on `/ws` instead of plain TCP.
    #[must_use]
    pub fn over_websocket(self) -> Self {
        Self { transport: Transport::WebSocket, ..self }
    }

    /// Lets the hosts of the cases use [`Sockets`](septa_driver::mio::Sockets). Async nodes stay on the runtimes.
    #[cfg(unix)]
    #[must_use]
    pub fn on_mio(self) -> Self {
        Self { is_on_mio: true, ..self }
    }

    /// Runs one case. Panics if it fails or hangs.
    pub fn run(&self, case: impl AsyncFnOnce(&Self)) {
        (self.block_on)(Box::pin(async {
            self.dialer.timeout(HANGS, case(self)).await.expect("the case hangs");
        }));
    }

    /// Sleeps briefly. Only for conditions without an event; no case can depend on the length of the pause.
    pub(super) async fn pause(&self) {
        self.dialer.sleep(Duration::from_millis(1)).await;
    }

    /// Retries a query until it succeeds. A peer limits concurrent queries, and may still count one that has ended.
    pub(super) async fn until_answered<T, E>(&self, mut ask: impl AsyncFnMut() -> Result<T, E>) -> T {
        loop {
            match ask().await {
                Ok(answer) => return answer,
                Err(_) => self.pause().await,
            }
        }
    }

    /// Polls until `condition` holds, for conditions without an event.
    pub(super) async fn eventually(&self, mut condition: impl FnMut() -> bool) {
        while !condition() {
            self.pause().await;
        }
    }
}

impl fmt::Debug for Ends {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ends").field("dialer", &self.dialer).field("listener", &self.listener).finish_non_exhaustive()
    }
}

/// A free port of the loopback address.
pub(super) fn any_port() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

pub(super) fn any_addr() -> Multiaddr {
    Multiaddr::from_socket_addr(any_port())
}
