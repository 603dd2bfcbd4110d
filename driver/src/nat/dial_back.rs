//! The dial of an AutoNAT server.

use std::{future::poll_fn, io, pin::pin, task::Poll, time::Duration};

use septa_core::{ExpectedPeer, Identity, Multiaddr};
use septa_nat::{
    DialBack, DialBackOutcome, Nat,
    autonat::{DIAL_BACK, DIAL_TIMEOUT},
};

use crate::{
    endpoint::{Endpoint, Limits},
    error::ConnectError,
    machine::Running,
    node::Node,
    time::{after, within},
};

/// How long the connection has to close.
const GOODBYE: Duration = Duration::from_secs(1);

/// Tests an address from an endpoint with a new identity, and reports the outcome.
pub(super) async fn dial_back(node: Node, nat: Running<Nat>, test: DialBack) {
    let (runtime, addr) = (node.runtime(), Multiaddr::from_socket_addr(test.addr));
    let report = |outcome| nat.with(|nat, now| nat.handle_dialed_back(now, test.id, outcome));
    if node.with_core(|core| core.is_banned_addr(&addr)) {
        return report(DialBackOutcome::NotDialed);
    }
    let limits = Limits { connect_timeout: DIAL_TIMEOUT, ..Limits::default() };
    let builder = Endpoint::builder(Identity::generate(runtime.seed())).limits(limits);
    let Ok(endpoint) = builder.build(runtime.clone()) else { return report(DialBackOutcome::NotDialed) };

    let (mut delivery, mut end) = (pin!(deliver(&endpoint, &addr, &test)), pin!(nat.until(|_| false)));
    let outcome = poll_fn(|cx| match delivery.as_mut().poll(cx) {
        Poll::Pending => end.as_mut().poll(cx).map(|_| DialBackOutcome::NotDialed),
        ready => ready,
    });
    report(outcome.await);
    endpoint.shutdown(GOODBYE).await;
}

async fn deliver(endpoint: &Endpoint, addr: &Multiaddr, test: &DialBack) -> DialBackOutcome {
    use io::ErrorKind::{ConnectionRefused, HostUnreachable, TimedOut};
    let connection = match endpoint.connect(addr, ExpectedPeer::Exactly(test.peer)).await {
        Ok(_) if test.message.is_empty() => return DialBackOutcome::Answered,
        Ok(connection) => connection,
        // A fault of this machine says nothing about the client.
        Err(ConnectError::Io { kind, .. }) if ![ConnectionRefused, HostUnreachable, TimedOut].contains(&kind) => {
            return DialBackOutcome::NotDialed;
        }
        Err(ConnectError::System { .. }) => return DialBackOutcome::NotDialed,
        Err(_) => return DialBackOutcome::Unreachable,
    };
    let exchange = async {
        let mut stream = connection.open_stream(&[DIAL_BACK]).await.ok()?;
        stream.send(&test.message).await.ok()?;
        stream.finish().ok()?;
        stream.read_chunk().await.ok()?
    };
    let runtime = &**endpoint.runtime();
    match within(runtime, after(runtime, DIAL_TIMEOUT), exchange).await.flatten() {
        Some(_) => DialBackOutcome::Answered,
        None => DialBackOutcome::Unanswered,
    }
}
