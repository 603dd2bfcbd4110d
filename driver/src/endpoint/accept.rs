//! The task that accepts connections.

use std::{
    future::poll_fn,
    io,
    sync::{Arc, Mutex},
    task::Poll,
    time::Duration,
};

use septa_core::{Link, Multiaddr, multiaddr::Transport};

use super::{
    inner::{EndpointInner, NoSlot},
    listener::{Listener, ListenerShared},
    listening::ListeningSocket,
    owner::{ListenerStatus, Origin, Supervisor},
};
use crate::{
    connection::Wire,
    error::{AcceptError, ListenError},
    runtime::Timer,
    system_error::{self, is_of_dialer},
    tasks::yield_now,
    time::after,
};

/// First pause after a failed accept. It doubles each time. Without it, an accept that fails because of too many open
/// files would fail again immediately, forever.
const MIN_BACKOFF: Duration = Duration::from_millis(5);
/// Longest pause after a failed accept.
const MAX_BACKOFF: Duration = Duration::from_secs(1);
/// Maximum number of consecutive errors attributed to dialers that disconnected. It is the usual length of the accept
/// queue. More errors indicate a broken listener, and without a pause they would keep a CPU busy.
const MAX_ABORTED: u32 = 4096;

/// Opens a listening socket, registers it and spawns its task.
pub(crate) async fn listen(
    endpoint: &Arc<EndpointInner>,
    addr: &Multiaddr,
    node: Option<Arc<dyn Supervisor>>,
) -> Result<Listener, ListenError> {
    let (transport, socket_addr) = endpoint.check_listen(addr)?;
    let io_error = |error: std::io::Error| ListenError::of_system(socket_addr, &error);
    if endpoint.is_shut_down() {
        return Err(ListenError::ShutDown);
    }

    let (local, socket) = match endpoint.ports.as_ref().filter(|_| transport == Transport::Quic) {
        Some(ports) => {
            let port = ports.listen(&endpoint.tasks, socket_addr).await.map_err(io_error)?;
            (port.local, ListeningSocket::of_port(port))
        }
        None => {
            let acceptor = endpoint.runtime.listen(socket_addr).await.map_err(io_error)?;
            (acceptor.local_addr().map_err(io_error)?, ListeningSocket::new(acceptor))
        }
    };

    let limits = &endpoint.limits;
    let bound = addr.with_socket(local).unwrap_or_else(|| transport.at(local));
    let shared = Arc::new(ListenerShared::new(socket, bound, limits.max_pending_upgrades, limits.accept_backlog));
    let id = endpoint.add_listener(&shared)?;
    let backoff = MIN_BACKOFF;
    let task = ListenerTask { endpoint: endpoint.clone(), shared: shared.clone(), id, node, backoff, aborted: 0 };

    // The task of an earlier listener on this address may have died.
    task.set_status(ListenerStatus::Working);
    septa_core::log!(DEBUG, "listening", addr = local);
    endpoint.tasks.spawn("listener", task.run());
    Ok(Listener { shared })
}

struct ListenerTask {
    endpoint: Arc<EndpointInner>,
    shared: Arc<ListenerShared>,
    id: u64,
    /// Takes the accepted sockets. Without a node, they go to [`Listener::accept`] after their handshake.
    node: Option<Arc<dyn Supervisor>>,
    /// The next pause; [`MIN_BACKOFF`] unless accepting has just failed.
    backoff: Duration,
    /// Consecutive errors attributed to dialers.
    aborted: u32,
}

impl ListenerTask {
    async fn run(mut self) {
        while let Some(accepted) = self.accept().await {
            match accepted {
                Ok(socket) => match &self.node {
                    None => self.upgrade(socket),
                    Some(node) => node.clone().accepted(socket),
                },
                Err(error) if is_of_dialer(&error) && self.aborted < MAX_ABORTED => {
                    self.aborted += 1;
                    yield_now().await;
                }
                Err(error) => self.back_off(&error).await,
            }
        }
    }

    async fn accept(&mut self) -> Option<io::Result<Wire>> {
        poll_fn(|cx| match self.shared.poll_room(cx) {
            Poll::Ready(Some(())) => {
                let accepted = self.shared.socket.poll_accept(cx);
                // Without free descriptors, accepting fails even if there is no connection. So pending means that it
                // works again.
                if !matches!(accepted, Poll::Ready(Err(_))) {
                    self.works();
                }
                accepted.map(Some)
            }
            Poll::Ready(None) => Poll::Ready(None),
            Poll::Pending => Poll::Pending,
        })
        .await
    }

    fn upgrade(&self, socket: Wire) {
        match self.endpoint.reserve() {
            Ok(slot) => {
                let upgrade = self.shared.begin_upgrade();
                let link = Link::listener(self.endpoint.runtime.seed());
                let link = link.over_websocket(&self.shared.local, &self.endpoint.websocket);
                self.endpoint.start(slot, socket, link, Origin::Listener(Mutex::new(Some(upgrade))), |_| {});
            }
            Err(NoSlot::Full) => {
                self.endpoint.count_refused();
                let limit = self.endpoint.limits.max_connections;
                self.shared.report(AcceptError::TooManyConnections { remote: socket.ends().remote_socket(), limit });
            }
            Err(NoSlot::ShutDown) => {}
        }
    }

    /// Notes that accepting works.
    fn works(&mut self) {
        self.aborted = 0;
        if self.backoff != MIN_BACKOFF {
            self.backoff = MIN_BACKOFF;
            self.set_status(ListenerStatus::Working);
        }
    }

    fn set_status(&self, status: ListenerStatus) {
        match &status {
            ListenerStatus::Working => self.shared.set_trouble(None),
            ListenerStatus::Failing(cause) => self.shared.set_trouble(Some(cause.clone())),
            ListenerStatus::Closed => {}
        }
        if let Some(node) = &self.node {
            node.listener_changed(self.shared.local.clone(), status);
        }
    }

    async fn back_off(&mut self, error: &io::Error) {
        let pause = self.backoff;
        self.backoff = (pause * 2).min(MAX_BACKOFF);
        self.set_status(ListenerStatus::Failing(system_error::explain(error)));
        self.shared.report(AcceptError::of_system(error, pause));
        let runtime = &*self.endpoint.runtime;
        let mut timer: Box<dyn Timer> = runtime.timer();
        timer.reset(Some(after(runtime, pause)));
        poll_fn(|cx| match self.shared.poll_room(cx) {
            Poll::Ready(None) => Poll::Ready(()),
            _ => timer.poll_expired(cx),
        })
        .await;
    }
}

impl Drop for ListenerTask {
    fn drop(&mut self) {
        let status =
            if self.shared.is_closed() { ListenerStatus::Closed } else { ListenerStatus::Failing(DEAD.to_owned()) };
        self.set_status(status);
        self.endpoint.remove_listener(self.id);
        self.shared.close();
    }
}

/// The error of a listener that ended without being told to.
const DEAD: &str = "its task has ended, which is a bug (listen on the address again)";
