//! The task that accepts connections.

use std::{future::poll_fn, io, sync::Arc, task::Poll, time::Duration};

use septa_core::{Multiaddr, multiaddr::Transport};

use super::{
    Endpoint,
    listener::{Listener, ListenerShared},
    listening::ListeningSocket,
    owner::{ListenerStatus, Supervisor},
};
use crate::{
    connection::Wire,
    error::ListenError,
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
    endpoint: &Arc<Endpoint>,
    addr: &Multiaddr,
    node: Arc<dyn Supervisor>,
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

    let bound = addr.with_socket(local).unwrap_or_else(|| transport.at(local));
    let shared = Arc::new(ListenerShared::new(socket, bound));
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
    endpoint: Arc<Endpoint>,
    shared: Arc<ListenerShared>,
    id: u64,
    /// Takes the accepted sockets.
    node: Arc<dyn Supervisor>,
    /// The next pause; [`MIN_BACKOFF`] unless accepting has just failed.
    backoff: Duration,
    /// Consecutive errors attributed to dialers.
    aborted: u32,
}

impl ListenerTask {
    async fn run(mut self) {
        while let Some(accepted) = self.accept().await {
            match accepted {
                Ok(socket) => self.node.clone().accepted(socket),
                Err(error) if is_of_dialer(&error) && self.aborted < MAX_ABORTED => {
                    self.aborted += 1;
                    yield_now().await;
                }
                Err(error) => self.back_off(&error).await,
            }
        }
    }

    async fn accept(&mut self) -> Option<io::Result<Wire>> {
        poll_fn(|cx| {
            if self.shared.poll_closed(cx).is_ready() {
                return Poll::Ready(None);
            }
            let accepted = self.shared.socket.poll_accept(cx);
            // Without free descriptors, accepting fails even if there is no connection. So pending means that it works
            // again.
            if !matches!(accepted, Poll::Ready(Err(_))) {
                self.works();
            }
            accepted.map(Some)
        })
        .await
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
            ListenerStatus::Working => self.shared.set_error(None),
            ListenerStatus::Failing(cause) => self.shared.set_error(Some(cause.clone())),
            ListenerStatus::Closed => {}
        }
        self.node.listener_changed(self.shared.local.clone(), status);
    }

    async fn back_off(&mut self, error: &io::Error) {
        let pause = self.backoff;
        self.backoff = (pause * 2).min(MAX_BACKOFF);
        self.set_status(ListenerStatus::Failing(system_error::explain(error)));
        let runtime = &*self.endpoint.runtime;
        let mut timer: Box<dyn Timer> = runtime.timer();
        timer.reset(Some(after(runtime, pause)));
        poll_fn(|cx| match self.shared.poll_closed(cx) {
            Poll::Pending => timer.poll_expired(cx),
            closed => closed,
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
