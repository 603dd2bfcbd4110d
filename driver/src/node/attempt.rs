//! One attempt to reach a peer: resolves a name or connects to an address, until the core calls it off.

use std::{
    future::poll_fn,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    pin::pin,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll, Waker},
    time::Duration,
};

use septa_core::{
    Multiaddr, ToMultiaddr,
    multiaddr::Transport,
    node::{AttemptId, DialFailure, Endpoints, Route},
};

use super::{Node, shared::NodeShared};
use crate::{
    connection::Wire,
    endpoint::Target,
    error::explain_connect,
    runtime::{Runtime, Socket},
    system_error::{classify_resolver, describe_resolver},
};

/// How long after a node is built its own QUIC dials wait for a listener. A program can listen only after the build.
///
/// Dials leave from a listening socket, because hole punching needs its public port. A later listener on `0.0.0.0:0` or
/// `[::]:0` takes over the socket of earlier dials.
const LISTENER_GRACE: Duration = Duration::from_millis(50);

/// The signal with which the core aborts an attempt.
#[derive(Default)]
pub(super) struct Abort(Mutex<AbortState>);

#[derive(Default)]
struct AbortState {
    aborted: bool,
    task: Option<Waker>,
}

impl Abort {
    pub(super) fn abort(&self) {
        let task = {
            let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            state.aborted = true;
            state.task.take()
        };
        if let Some(waker) = task {
            waker.wake();
        }
    }

    fn poll_aborted(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if state.aborted {
            return Poll::Ready(());
        }
        state.task = Some(cx.waker().clone());
        Poll::Pending
    }
}

/// What to do with an address.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AttemptStep {
    Resolve,
    Dial,
}

/// Spawns a task for the attempt, which ends early if `abort` is triggered.
pub(super) fn start(node: &Arc<NodeShared>, id: AttemptId, addr: Multiaddr, step: AttemptStep, abort: Arc<Abort>) {
    let attempt = {
        let node = node.clone();
        async move {
            let work = async {
                match step {
                    AttemptStep::Resolve => resolve(&node, id, &addr).await,
                    AttemptStep::Dial => dial(&node, id, &addr).await,
                }
            };
            let mut work = pin!(work);
            poll_fn(|cx| match abort.poll_aborted(cx) {
                Poll::Ready(()) => Poll::Ready(()),
                Poll::Pending => work.as_mut().poll(cx),
            })
            .await;
            // The end of this attempt may be all that the node's shutdown waits for.
            node.update_and_wake(|state, _| state.attempts.remove(&id));
        }
    };
    node.endpoint.tasks.spawn("dial", attempt);
}

async fn resolve(node: &Arc<NodeShared>, id: AttemptId, addr: &Multiaddr) {
    let Some((_, target)) = Target::of(addr) else { return node.dial_failed(id, DialFailure::Unsupported) };
    match target.resolve(&*node.endpoint.runtime).await {
        Ok(addrs) => {
            let addrs: Vec<Multiaddr> = addrs.into_iter().map(Multiaddr::from_socket_addr).collect();
            node.update_and_wake(|state, now| state.core.handle_resolved(now, id, &addrs));
        }
        Err(error) => node.dial_failed(id, resolve_failure(&error)),
    }
}

async fn dial(node: &Arc<NodeShared>, id: AttemptId, addr: &Multiaddr) {
    let route = node.with_lock(|state| state.core.route(id));
    let handle = || Node::for_task(node.clone());
    // Boxed, so that the many plain dials stay small.
    let connected = match (route, Target::of(addr)) {
        (Route::Circuit { peer, scope, is_manual }, _) => {
            let dialed = Box::pin(handle().dial_circuit(id, addr, (peer, scope, is_manual))).await;
            return dialed.unwrap_or_else(|why| node.dial_failed(id, why));
        }
        _ if node.endpoint.dialer.is_some() => return Box::pin(dial_pipe(node, id, addr)).await,
        (Route::Punch(_) | Route::Preferably(_), Some((Transport::Tcp, Target::Addr(addr)))) => {
            let ports = route.local_ports(handle().spare_port());
            Box::pin(connect_from(&*node.endpoint.runtime, ports, addr)).await.map(Into::into)
        }
        (_, Some((transport, Target::Addr(addr)))) if node.endpoint.has(transport) => {
            if transport == Transport::Quic {
                await_listener(node, id, addr).await;
            }
            node.endpoint.connect(transport, addr, matches!(route, Route::Punch(_))).await
        }
        _ => return node.dial_failed(id, DialFailure::Unsupported),
    };

    match connected {
        Ok(socket) => node.dialed(id, socket),
        Err(error) => node.dial_failed(id, connect_failure(&error)),
    }
}

/// Passes an address to the application's closure.
async fn dial_pipe(node: &Arc<NodeShared>, id: AttemptId, addr: &Multiaddr) {
    let Some(dialer) = node.endpoint.dialer.as_ref().filter(|_| node.endpoint.dialable()(addr)) else {
        return node.dial_failed(id, DialFailure::Unsupported);
    };
    let remote = addr.without_peer().unwrap_or_else(|| addr.clone());
    // The near end of such a stream has no address, and that of a proxy would say nothing about this node.
    let Ok(local) = node.endpoint.credentials.peer_id().to_multiaddr() else { return };

    match dialer(remote.clone()).await {
        Ok(pipe) => node.dialed(id, Wire::piped(pipe, Endpoints { local, remote })),
        Err(error) if error.kind() == io::ErrorKind::Unsupported => node.dial_failed(id, DialFailure::Unsupported),
        // The closure's own words tell a refusal by the proxy from one by the peer.
        Err(error) if error.get_ref().is_some() => {
            node.dial_failed(id, DialFailure::System { cause: error.to_string() })
        }
        Err(error) => node.dial_failed(id, connect_failure(&error)),
    }
}

/// Delays an early dial that would bind a UDP socket of its own, because peers should observe the listener's port.
async fn await_listener(node: &NodeShared, id: AttemptId, remote: SocketAddr) {
    let left = node.built_at.saturating_add(LISTENER_GRACE).saturating_duration_since(node.now());
    if !left.is_zero()
        && !node.endpoint.has_udp_socket_for(remote)
        && node.with_lock(|state| state.core.is_for_kept_peer(id))
    {
        node.endpoint.runtime.sleep(left).await;
    }
}

/// Connects from the first of `ports` that can be used.
async fn connect_from(runtime: &dyn Runtime, ports: Vec<u16>, remote: SocketAddr) -> io::Result<Socket> {
    use io::ErrorKind::{AddrInUse, AddrNotAvailable, PermissionDenied, Unsupported};
    for (index, port) in ports.iter().enumerate().filter(|(_, port)| **port != 0) {
        match runtime.connect_from(any_at(*port, remote), remote).await {
            // From another port, a punch still reaches a peer whose port is open.
            Err(error) if error.kind() == Unsupported => break,
            Err(error)
                if index + 1 < ports.len()
                    && [AddrInUse, AddrNotAvailable, PermissionDenied].contains(&error.kind()) => {}
            outcome => return outcome,
        }
    }
    runtime.connect(remote).await
}

/// The unspecified address of the family of `remote`.
fn any_at(port: u16, remote: SocketAddr) -> SocketAddr {
    let ip: IpAddr = if remote.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    SocketAddr::new(ip, port)
}

fn resolve_failure(error: &io::Error) -> DialFailure {
    match classify_resolver(error) {
        Ok(io::ErrorKind::NotFound) => DialFailure::ResolveFailed,
        Ok(kind) => DialFailure::System { cause: describe_resolver(kind) },
        Err(cause) => DialFailure::System { cause },
    }
}

pub(crate) fn connect_failure(error: &io::Error) -> DialFailure {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => DialFailure::Refused,
        io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable => DialFailure::Unreachable,
        io::ErrorKind::TimedOut => DialFailure::TimedOut,
        _ => DialFailure::System { cause: explain_connect(error) },
    }
}
