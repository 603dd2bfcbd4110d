//! Inbound connections.

use std::{
    collections::VecDeque,
    fmt,
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
};

use septa_core::{Multiaddr, PeerId, connection::CloseReason};

use super::listening::ListeningSocket;
use crate::{
    connection::{Connection, Handle, Shared},
    error::AcceptError,
    waiters::{Waiters, Woken},
};

/// Maximum number of errors that wait for [`Listener::accept`]; further ones displace the oldest. Stops strangers, who
/// cause them, from filling memory.
const MAX_ERRORS: usize = 64;

/// Accepts inbound connections. Dropping it stops listening and frees the address.
pub struct Listener {
    pub(super) shared: Arc<ListenerShared>,
}

impl Listener {
    /// The address that it listens on, with the actual port and without the peer ID.
    pub fn local_addr(&self) -> Multiaddr {
        self.shared.local.clone()
    }

    /// Locks the addresses that share its socket.
    pub(crate) fn addrs(&self) -> MutexGuard<'_, Vec<Multiaddr>> {
        self.shared.addrs()
    }

    /// Whether the listener accepts connections.
    pub(crate) fn is_listening(&self) -> bool {
        self.shared.state(|state, _| !state.closed)
    }

    /// The reason why it cannot accept connections, until it recovers.
    pub(crate) fn trouble(&self) -> Option<String> {
        self.shared.state(|state, _| state.trouble.clone())
    }

    /// Waits for the next inbound connection that has completed its handshake.
    ///
    /// Several tasks can call this at once; each connection goes to one of them. Dropping the future loses nothing.
    ///
    /// # Errors
    /// One connection failed; call again. After [`AcceptError::ShutDown`] there are no more connections.
    pub async fn accept(&self) -> Result<Connection, AcceptError> {
        let mut waiting = Waiting { shared: &self.shared, key: None };
        poll_fn(|cx| self.shared.poll_next(&mut waiting.key, cx)).await
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.shared.close();
    }
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Listener({})", self.shared.local)
    }
}

pub(crate) struct ListenerShared {
    pub(crate) local: Multiaddr,
    /// At first `local`. A node adds one for each further transport on a TCP port.
    addrs: Mutex<Vec<Multiaddr>>,
    max_upgrades: usize,
    backlog: usize,
    pub(super) socket: ListeningSocket,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    closed: bool,
    upgrading: usize,
    ready: VecDeque<Connection>,
    errors: VecDeque<AcceptError>,
    waiting: Waiters,
    task: Option<Waker>,
    /// Why it cannot accept connections, until it recovers.
    trouble: Option<String>,
}

impl ListenerShared {
    pub(super) fn new(socket: ListeningSocket, local: Multiaddr, max_upgrades: usize, backlog: usize) -> Self {
        Self { addrs: vec![local.clone()].into(), local, max_upgrades, backlog, socket, state: Mutex::default() }
    }

    pub(super) fn addrs(&self) -> MutexGuard<'_, Vec<Multiaddr>> {
        self.addrs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Frees the address, stops the task and drops the connections that were not accepted.
    pub(crate) fn close(&self) {
        let ready = self.state(|state, woken| {
            state.closed = true;
            woken.extend(state.task.take());
            state.waiting.wake_into(woken);
            std::mem::take(&mut state.ready)
        });
        self.socket.close();
        drop(ready);
    }

    fn poll_next(&self, key: &mut Option<u64>, cx: &mut Context<'_>) -> Poll<Result<Connection, AcceptError>> {
        self.state(|state, woken| {
            if let Some(connection) = state.ready.pop_front() {
                woken.extend(state.task.take());
                return Poll::Ready(Ok(connection));
            }
            if let Some(error) = state.errors.pop_front() {
                return Poll::Ready(Err(error));
            }
            if state.closed {
                return Poll::Ready(Err(AcceptError::ShutDown));
            }
            state.waiting.wait(key, cx.waker());
            Poll::Pending
        })
    }

    /// Ready when the task can accept another connection; `None` if it should end.
    pub(super) fn poll_room(&self, cx: &mut Context<'_>) -> Poll<Option<()>> {
        self.state(|state, _| {
            if state.closed {
                return Poll::Ready(None);
            }
            state.task = Some(cx.waker().clone());
            let waiting = state.upgrading + state.ready.len();
            if state.upgrading < self.max_upgrades && waiting < self.backlog {
                Poll::Ready(Some(()))
            } else {
                Poll::Pending
            }
        })
    }

    pub(super) fn set_trouble(&self, trouble: Option<String>) {
        self.state(|state, _| state.trouble = trouble);
    }

    /// Whether the listener was told to stop.
    pub(super) fn is_closed(&self) -> bool {
        self.state(|state, _| state.closed)
    }

    pub(super) fn report(&self, error: AcceptError) {
        self.state(|state, woken| {
            if state.errors.len() == MAX_ERRORS {
                state.errors.pop_front();
            }
            state.errors.push_back(error);
            state.waiting.wake_into(woken);
        });
    }

    pub(super) fn begin_upgrade(self: &Arc<Self>) -> Upgrade {
        self.state(|state, _| state.upgrading += 1);
        Upgrade { listener: self.clone() }
    }

    fn state<T>(&self, f: impl FnOnce(&mut State, &mut Woken) -> T) -> T {
        let mut woken = Woken::default();
        let result = f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner), &mut woken);
        woken.wake();
        result
    }
}

/// An active inbound handshake.
pub(crate) struct Upgrade {
    listener: Arc<ListenerShared>,
}

impl Upgrade {
    /// Reports the outcome to the listener.
    pub(crate) fn done(self, connection: &Arc<Shared>, outcome: Result<PeerId, CloseReason>) {
        match outcome {
            Ok(peer) => {
                let opened = Connection::new(Handle::new(connection), peer);
                // If the listener is closed, the connection is dropped outside the lock.
                let unwanted = self.listener.state(|state, woken| {
                    if state.closed {
                        return Some(opened);
                    }
                    state.ready.push_back(opened);
                    state.waiting.wake_into(woken);
                    None
                });
                drop(unwanted);
            }
            Err(reason) => self
                .listener
                .report(AcceptError::Upgrade { remote: connection.ends().remote_socket(), reason: Box::new(reason) }),
        }
    }
}

impl Drop for Upgrade {
    fn drop(&mut self) {
        self.listener.state(|state, woken| {
            state.upgrading -= 1;
            woken.extend(state.task.take());
        });
    }
}

struct Waiting<'a> {
    shared: &'a ListenerShared,
    key: Option<u64>,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.shared.state(|state, _| state.waiting.forget(self.key));
    }
}
