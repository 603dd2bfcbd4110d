//! The state that a listener's task shares with its node.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
};

use septa_core::Multiaddr;

use super::listening::ListeningSocket;

/// A node's handle to a listener. Dropping it stops listening and frees the address.
pub(crate) struct Listener {
    pub(super) shared: Arc<ListenerShared>,
}

impl Listener {
    /// The address that it listens on, with the actual port and without the peer ID.
    pub(crate) fn local_addr(&self) -> Multiaddr {
        self.shared.local.clone()
    }

    /// Locks the addresses that share its socket.
    pub(crate) fn addrs(&self) -> MutexGuard<'_, Vec<Multiaddr>> {
        self.shared.addrs()
    }

    /// Whether the listener accepts connections.
    pub(crate) fn is_listening(&self) -> bool {
        !self.shared.is_closed()
    }

    /// The reason why it cannot accept connections, until it recovers.
    pub(crate) fn error(&self) -> Option<String> {
        self.shared.lock().error.clone()
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.shared.close();
    }
}

pub(crate) struct ListenerShared {
    pub(crate) local: Multiaddr,
    /// At first `local`. The node adds an address for each further transport on a TCP port.
    addrs: Mutex<Vec<Multiaddr>>,
    pub(super) socket: ListeningSocket,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    is_closed: bool,
    task: Option<Waker>,
    error: Option<String>,
}

impl ListenerShared {
    pub(super) fn new(socket: ListeningSocket, local: Multiaddr) -> Self {
        Self { addrs: vec![local.clone()].into(), local, socket, state: Mutex::default() }
    }

    pub(super) fn addrs(&self) -> MutexGuard<'_, Vec<Multiaddr>> {
        self.addrs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Frees the address and stops the task.
    pub(crate) fn close(&self) {
        let task = {
            let mut state = self.lock();
            state.is_closed = true;
            state.task.take()
        };
        if let Some(task) = task {
            task.wake();
        }
        self.socket.close();
    }

    /// Ready once the listener was told to stop. Only the task can wait for that.
    pub(super) fn poll_closed(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.lock();
        if state.is_closed {
            return Poll::Ready(());
        }
        state.task = Some(cx.waker().clone());
        Poll::Pending
    }

    pub(super) fn is_closed(&self) -> bool {
        self.lock().is_closed
    }

    pub(super) fn set_error(&self, error: Option<String>) {
        self.lock().error = error;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
