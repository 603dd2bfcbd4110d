//! Simulates the TCP handshake.
//!
//! | step | when | possible results |
//! |---|---|---|
//! | the request arrives | after the latency, once that direction is not stalled | no listener, a full backlog, a [`DialFault`] |
//! | the answer arrives | after the latency, once neither direction is stalled | a connection at both ends, or an error |
//!
//! Dropping the future cancels the dial and frees its state.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use septa_core::Instant;

use crate::{
    ids::{HostId, NO_HOST, ip_of},
    network::{Held, Network},
    plan::DialFault,
    schedule::{Alarm, AlarmId},
    socket::Endpoint,
};

/// Dials from a host of the private network. A plain socket has chosen its local address before.
pub(crate) async fn dial(
    network: &Arc<Network>,
    host: HostId,
    plain_local: Option<&SocketAddr>,
    remote: SocketAddr,
) -> io::Result<Endpoint> {
    let to = network.host_of(host, remote.ip()).ok_or(io::ErrorKind::HostUnreachable)?;
    Transit::new(network, host, to, false).await;
    let fault = network.dial_fault(host, to, remote);
    if matches!(fault, Some(DialFault::Hanging | DialFault::Nat)) {
        return std::future::pending().await;
    }
    // Decided when the request arrives. A host that stops before its answer is back does not accept the connection.
    let is_accepted = network.is_accepting(to, remote);
    Transit::new(network, host, to, true).await;
    if host != to {
        hang_if_vacant(network, [ip_of(host, remote.is_ipv6()), remote.ip()]).await;
    }
    failure_of(fault)?;
    if !is_accepted {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    network.connect((host, to), plain_local, remote, fault == Some(DialFault::BacklogFull))
}

/// Never returns if an end has lost its address during the handshake.
pub(crate) async fn hang_if_vacant(network: &Network, ends: [IpAddr; 2]) {
    if network.topology(|topology| ends.iter().any(|ip| topology.addresses.is_vacant(*ip))) {
        std::future::pending::<()>().await;
    }
}

/// The error with which a fault answers a dial.
pub(crate) fn failure_of(fault: Option<DialFault>) -> io::Result<()> {
    match fault {
        Some(DialFault::Unreachable) => Err(io::ErrorKind::HostUnreachable.into()),
        Some(DialFault::Refused) => Err(io::ErrorKind::ConnectionRefused.into()),
        _ => Ok(()),
    }
}

/// The request or the answer of a dial, in transit. Dials of a host to itself are never delayed.
pub(crate) struct Transit<'n> {
    network: &'n Arc<Network>,
    dialer: HostId,
    to: HostId,
    is_back: bool,
    arrives: Instant,
    alarm: Option<AlarmId>,
    held: Held,
}

impl<'n> Transit<'n> {
    pub(crate) fn new(network: &'n Arc<Network>, dialer: HostId, to: HostId, is_back: bool) -> Self {
        let (sender, receiver) = if is_back { (to, dialer) } else { (dialer, to) };
        let arrives = if dialer == to { network.now() } else { network.draw_arrival(sender, receiver) };
        Self { network, dialer, to, is_back, arrives, alarm: None, held: Held::default() }
    }

    /// The directions that must not be stalled. An answer needs both, because the connection is used immediately.
    fn ways(&self) -> [(HostId, HostId); 2] {
        let (there, back) = ((self.dialer, self.to), (self.to, self.dialer));
        [there, if self.is_back { back } else { there }]
    }

    fn stop_alarm(&mut self) {
        if let Some(id) = self.alarm.take() {
            self.network.schedule().stop(id);
        }
    }
}

impl Future for Transit<'_> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let schedule = this.network.schedule();
        if this.network.now() < this.arrives {
            if !this.alarm.as_ref().is_some_and(|id| schedule.keep(id, cx.waker())) {
                this.stop_alarm();
                let (waker, deadline) = (cx.waker().clone(), this.arrives);
                let alarm = Alarm { waker, host: NO_HOST, deadline, is_late: false };
                this.alarm = Some(schedule.set(Some(deadline), alarm));
            }
            return Poll::Pending;
        }
        this.stop_alarm();
        if this.dialer == this.to {
            return Poll::Ready(());
        }
        let ways = this.ways();
        this.network.pass(&ways, &mut this.held, cx.waker())
    }
}

impl Drop for Transit<'_> {
    fn drop(&mut self) {
        self.stop_alarm();
        if let Some(place) = self.held.place.take() {
            self.network.forget_dial(place);
        }
    }
}
