//! Outbound connections.

use std::{
    future::poll_fn,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use septa_core::{
    ExpectedPeer, Instant, Link, Multiaddr,
    connection::{
        CloseReason,
        codes::connection::{RATE_LIMITED, RESOURCE_LIMIT},
    },
    multiaddr::Transport,
    node::Race,
};

use super::{
    inner::{EndpointInner, NoSlot, Slot},
    owner::Origin,
    target::Target,
};
use crate::{
    connection::{Connection, Handle},
    error::ConnectError,
    runtime::Timer,
    time::{after, within},
};

/// How long an address is tried alone before the next one of the same name is tried too (RFC 8305, section 5).
const STAGGER: Duration = Duration::from_millis(250);
/// Interval for checking whether a connection slot that is being released has become free.
const SLOT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Returns the peer ID at the end of `addr`, as the expected peer of [`Endpoint::connect`](crate::Endpoint::connect).
///
/// # Errors
/// The address has no peer ID. To accept any peer, use [`ExpectedPeer::Any`] instead.
pub fn expected_peer(addr: &Multiaddr) -> Result<ExpectedPeer, ConnectError> {
    addr.peer_id().map(ExpectedPeer::Exactly).ok_or_else(|| ConnectError::NoPeer { addr: addr.clone() })
}

pub(crate) async fn connect(
    endpoint: &Arc<EndpointInner>,
    addr: &Multiaddr,
    expected: ExpectedPeer,
) -> Result<Connection, ConnectError> {
    let expected = agree(addr, expected)?;
    let target = Target::of(addr).filter(|(transport, _)| endpoint.has(*transport));
    let (transport, target) = target.ok_or_else(|| ConnectError::Unsupported { addr: addr.clone() })?;
    if endpoint.is_shut_down() {
        return Err(ConnectError::ShutDown);
    }
    let runtime = &*endpoint.runtime;
    let timed_out = || ConnectError::Timeout { addr: addr.clone() };
    let deadline = after(runtime, endpoint.limits.connect_timeout);
    let host = target.host().to_owned();
    let resolved = within(runtime, deadline, target.resolve(runtime)).await.ok_or_else(timed_out)?;
    let addrs = resolved.map_err(|error| ConnectError::of_resolver(host, &error))?;
    let race = Race::new(runtime.now(), addrs.into());
    let mut dial =
        Dial { endpoint, dialed: addr, transport, expected, race, deadline, awaits_slot: false, timer: None };
    let won = within(runtime, deadline, poll_fn(|cx| dial.poll(cx))).await;
    won.unwrap_or_else(|| Err(if dial.is_crowded_out() { dial.too_many() } else { timed_out() }))
}

type Attempt<'a> = Pin<Box<dyn Future<Output = Result<Connection, ConnectError>> + Send + 'a>>;

/// Runs the attempts of a [`Race`] between the addresses of one name.
///
/// The first connection that opens wins. Dropping this abandons the others.
struct Dial<'a> {
    endpoint: &'a Arc<EndpointInner>,
    dialed: &'a Multiaddr,
    transport: Transport,
    expected: ExpectedPeer,
    race: Race<SocketAddr, Attempt<'a>>,
    /// When all attempts are abandoned.
    deadline: Instant,
    /// An attempt was abandoned for its slot, which is released once its connection has ended.
    awaits_slot: bool,
    timer: Option<Box<dyn Timer>>,
}

impl Dial<'_> {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<Connection, ConnectError>> {
        let endpoint = self.endpoint;
        let runtime = &*endpoint.runtime;
        loop {
            let mut index = 0;
            while let Some(attempt) = self.race.attempts_mut().get_mut(index) {
                match attempt.as_mut().poll(cx) {
                    Poll::Pending => index += 1,
                    Poll::Ready(Err(error)) if error != ConnectError::ShutDown => {
                        drop(self.race.end(index, runtime.now()));
                        if self.race.has_failed() {
                            return Poll::Ready(Err(error));
                        }
                    }
                    outcome => return outcome,
                }
            }
            let Some(next) = self.race.next_start() else { return Poll::Pending };
            if next > runtime.now() {
                let timer = self.timer.get_or_insert_with(|| runtime.timer());
                timer.reset(Some(next));
                ready!(timer.poll_expired(cx));
            }
            let slot = match endpoint.reserve() {
                Ok(slot) => slot,
                Err(NoSlot::ShutDown) => return Poll::Ready(Err(ConnectError::ShutDown)),
                Err(NoSlot::Full) if !self.race.attempts_mut().is_empty() => {
                    self.awaits_slot |= self.race.make_room(runtime.now(), self.deadline).is_some();
                    continue;
                }
                Err(NoSlot::Full) if self.awaits_slot => {
                    self.race.postpone(after(runtime, SLOT_POLL_INTERVAL));
                    continue;
                }
                Err(NoSlot::Full) => return Poll::Ready(Err(self.too_many())),
            };
            self.awaits_slot = false;
            if let Some(addr) = self.race.take_next(next) {
                self.race.begin(
                    Box::pin(attempt(endpoint, slot, self.dialed, (self.transport, addr), self.expected)),
                    after(runtime, STAGGER),
                );
            }
        }
    }

    /// Whether nothing is tried, because the slot of an abandoned attempt went to another connection.
    fn is_crowded_out(&mut self) -> bool {
        self.awaits_slot && self.race.attempts_mut().is_empty()
    }

    fn too_many(&self) -> ConnectError {
        ConnectError::TooManyConnections { limit: self.endpoint.limits.max_connections }
    }
}

async fn attempt(
    endpoint: &Arc<EndpointInner>,
    slot: Slot,
    dialed: &Multiaddr,
    (transport, addr): (Transport, SocketAddr),
    expected: ExpectedPeer,
) -> Result<Connection, ConnectError> {
    let io_error = |error: std::io::Error| ConnectError::of_system(addr, &error);
    let socket = endpoint.connect(transport, addr, false).await.map_err(io_error)?;
    if endpoint.is_shut_down() {
        return Err(ConnectError::ShutDown);
    }
    let link = Link::dialer(expected, endpoint.runtime.seed()).over_websocket(dialed, &endpoint.websocket);
    let shared = endpoint.start(slot, socket, link, Origin::Dialer, |_| {});
    let handle = Handle::new(&shared);
    let opened = shared.wait(
        |inner| &mut inner.phase,
        |inner| match (inner.opened(), inner.reason().or_else(|| inner.over())) {
            // This end can consider itself connected before it learns that the peer refused it.
            (opened, Some(reason)) if opened.is_none() || is_refusal(&reason) => Some(Err(reason)),
            (Some(peer), _) => Some(Ok(peer)),
            (None, _) => None,
        },
    );
    match opened.await {
        Ok(peer) => Ok(Connection::new(handle, peer)),
        Err(_) if endpoint.is_shut_down() => Err(ConnectError::ShutDown),
        Err(reason) => Err(ConnectError::Upgrade { addr, reason: Box::new(reason) }),
    }
}

/// Whether the peer has denied this end, or has no room for it.
fn is_refusal(reason: &CloseReason) -> bool {
    reason.is_denial() || matches!(reason, CloseReason::Remote { code: RESOURCE_LIMIT | RATE_LIMITED })
}

/// Combines the caller's expectation with the peer ID in the address.
fn agree(addr: &Multiaddr, expected: ExpectedPeer) -> Result<ExpectedPeer, ConnectError> {
    match (addr.peer_id(), expected) {
        (Some(named), ExpectedPeer::Exactly(expected)) if named != expected => {
            Err(ConnectError::OtherPeer { addr: addr.clone(), expected })
        }
        (Some(named), _) => Ok(ExpectedPeer::Exactly(named)),
        (None, expected) => Ok(expected),
    }
}
