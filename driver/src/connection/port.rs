//! A UDP socket, which a QUIC listener and many connections share.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    task::{Context, Poll, Waker},
};

use septa_core::quic::{Datagrams, Endpoint, EndpointEvent, Pending};

use super::worker::Worker;
use crate::{
    runtime::{Runtime, UdpSocket},
    tasks::Tasks,
    waiters::set_waker,
};

/// Receive calls before other tasks get their turn.
const ROUNDS: usize = 16;

/// Its listener and its connections hold it. When the last lets go, the socket closes and its task ends.
///
/// The task only sorts datagrams and wakes connections, which decrypt and send in their own tasks.
pub(crate) struct Port {
    pub(crate) local: SocketAddr,
    socket: Box<dyn UdpSocket>,
    endpoint: Box<dyn Endpoint>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    task: Option<Waker>,
    last_key: u64,
    connections: BTreeMap<u64, Waker>,
    /// `None` unless it listens. The endpoint bounds the queue.
    incoming: Option<VecDeque<Box<dyn Pending>>>,
    listener: Option<Waker>,
}

impl Port {
    pub(crate) fn start(tasks: &Arc<Tasks>, socket: Box<dyn UdpSocket>, endpoint: Box<dyn Endpoint>) -> Arc<Self> {
        let port = Arc::new(Self { local: endpoint.socket(), socket, endpoint, state: Mutex::default() });
        let weak = Arc::downgrade(&port);
        let runtime = tasks.runtime.clone();
        tasks.spawn_unpin("udp", std::future::poll_fn(move |cx| receive(&weak, &*runtime, cx)));
        port
    }

    pub(crate) fn is_listening(&self) -> bool {
        self.lock().incoming.is_some()
    }

    pub(crate) fn set_listening(&self, is_listening: bool) {
        self.endpoint.set_listening(is_listening);
        let waiting = std::mem::replace(&mut self.lock().incoming, is_listening.then(VecDeque::new));
        drop(waiting);
        self.dispatch();
    }

    pub(crate) fn poll_accept(self: &Arc<Self>, cx: &Context<'_>) -> Poll<Begun> {
        let mut state = self.lock();
        set_waker(&mut state.listener, cx.waker());
        state.incoming.as_mut().and_then(VecDeque::pop_front).map_or(Poll::Pending, |it| Poll::Ready(self.begun(it)))
    }

    pub(crate) fn dial(self: &Arc<Self>, remote: SocketAddr) -> Begun {
        self.begun(self.endpoint.dial(remote, None))
    }

    fn begun(self: &Arc<Self>, pending: Box<dyn Pending>) -> Begun {
        Begun { pending, place: Place { port: self.clone(), key: 0 } }
    }

    /// Opens this end's NAT for a dial from `remote`.
    pub(crate) fn punch(&self, remote: SocketAddr) {
        self.endpoint.punch(remote);
        self.dispatch();
    }

    pub(super) fn send(&self, datagrams: &Datagrams, buffer: &[u8]) -> io::Result<()> {
        self.socket.send_datagrams(datagrams, buffer)
    }

    /// Carries out the events of the endpoint.
    fn dispatch(&self) {
        while let Some(event) = self.endpoint.poll_event() {
            let woken = match event {
                EndpointEvent::Received(key) => self.lock().connections.get(&key).cloned(),
                EndpointEvent::Incoming(pending) => {
                    let mut state = self.lock();
                    if let Some(queue) = &mut state.incoming {
                        queue.push_back(pending);
                    }
                    state.listener.take()
                }
                EndpointEvent::Send(datagrams, data) => {
                    // Nobody waits for it.
                    let _ = self.socket.send_datagrams(&datagrams, &data);
                    None
                }
            };
            if let Some(waker) = woken {
                waker.wake();
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        if let Some(task) = self.lock().task.take() {
            task.wake();
        }
    }
}

/// One poll of a port's task.
fn receive(port: &Weak<Port>, runtime: &dyn Runtime, cx: &mut Context<'_>) -> Poll<()> {
    let Some(port) = port.upgrade() else { return Poll::Ready(()) };
    set_waker(&mut port.lock().task, cx.waker());

    let mut worker = Worker::take();
    let mut is_drained = false;
    for _ in 0..ROUNDS {
        let received = port.socket.poll_recv(cx, &mut worker.scratch);
        // An error concerns one datagram, such as an ICMP message that Windows reports here.
        if let Poll::Ready(Ok(meta)) = received {
            port.endpoint.handle_datagrams(runtime.now(), &meta.at(port.local), &worker.scratch);
            port.dispatch();
        }
        if received.is_pending() {
            is_drained = true;
            break;
        }
    }
    worker.put_back();

    if !is_drained {
        cx.waker().wake_by_ref();
    }
    Poll::Pending
}

/// A QUIC connection that has not started. Dropping an inbound one refuses it.
pub(crate) struct Begun {
    // Dropped first, so that the place sends the refusal.
    pub(super) pending: Box<dyn Pending>,
    pub(super) place: Place,
}

impl Begun {
    /// The addresses of this end and of the peer.
    pub(crate) fn ends(&self) -> (SocketAddr, SocketAddr) {
        self.pending.ends()
    }
}

/// A connection's share of a port.
pub(super) struct Place {
    port: Arc<Port>,
    /// 0 until it has one.
    key: u64,
}

impl Place {
    pub(super) fn new_key(&mut self) -> u64 {
        let mut state = self.port.lock();
        state.last_key += 1;
        self.key = state.last_key;
        self.key
    }

    /// Wakes `task` whenever datagrams begin to wait for the connection.
    pub(super) fn register(&self, task: &Waker) {
        self.port.lock().connections.insert(self.key, task.clone());
    }

    pub(super) fn send(&self, datagrams: &Datagrams, buffer: &[u8]) -> io::Result<()> {
        self.port.send(datagrams, buffer)
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.port.lock().connections.remove(&self.key);
        self.port.dispatch();
    }
}
