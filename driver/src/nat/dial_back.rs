//! Gives a [`DialBackRun`] a connection and a timer.

use std::{
    future::poll_fn,
    io::{self, ErrorKind},
    pin::pin,
    sync::Arc,
    task::{Poll, ready},
    time::Duration,
};

use septa_core::{ExpectedPeer, Link, node::DialFailure};
use septa_nat::{DialBack, DialBackOutcome, Nat, autonat::DialBackRun};

use crate::{
    connection::Handle,
    endpoint::{Endpoint, Origin},
    machine::Running,
    node::Node,
    time::within,
};

/// How long the connection has to close.
const GOODBYE: Duration = Duration::from_secs(1);

/// Tests an address from an endpoint with a new identity, and reports the outcome.
pub(super) async fn dial_back(node: Node, nat: Running<Nat>, request: DialBack) {
    let runtime = node.runtime();
    let id = request.id;
    let report = |outcome| nat.with(|nat, now| nat.handle_dialed_back(now, id, outcome));
    let run = match node.with_core(|core| DialBackRun::begin(runtime.now(), request, core)) {
        Ok(run) => run,
        Err(outcome) => return report(outcome),
    };
    let endpoint = node.guest_endpoint();

    let mut delivery = pin!(deliver(&endpoint, run));
    let mut end = pin!(nat.until(|_| false));
    let outcome = poll_fn(|cx| match delivery.as_mut().poll(cx) {
        Poll::Pending => end.as_mut().poll(cx).map(|_| None),
        ready => ready,
    });
    report(outcome.await.unwrap_or(DialBackOutcome::NotDialed));
    endpoint.close_connections(GOODBYE).await;
}

/// `None` if the connection has panicked.
async fn deliver(endpoint: &Arc<Endpoint>, mut run: DialBackRun) -> Option<DialBackOutcome> {
    let runtime = &*endpoint.runtime;
    let dialed = within(runtime, run.poll_timeout(), connect(endpoint, run.request())).await;
    match &dialed {
        Some(Ok(Some(_))) => run.handle_open(),
        Some(Err(error)) => run.handle_dial_failed(&dial_failure(error.kind())),
        Some(Ok(None)) | None => run.handle_closed(),
    }

    let Some(Ok(Some(connection))) = dialed else { return run.poll(runtime.now(), None) };
    let mut timer = runtime.timer();
    poll_fn(|cx| {
        loop {
            let polled = connection.shared().poll_core(cx, |core, now| {
                (run.poll(now, Some(core)).map_or(Poll::Pending, Poll::Ready), run.stream())
            });
            if polled.is_ready() {
                return polled.map(Result::ok);
            }
            timer.reset(Some(run.poll_timeout()));
            ready!(timer.poll_expired(cx));
        }
    })
    .await
}

/// Connects to the address under test. `None` if the handshake has failed.
async fn connect(endpoint: &Arc<Endpoint>, request: &DialBack) -> io::Result<Option<Handle>> {
    let transport = request.transport();
    let Some(slot) = endpoint.reserve().filter(|_| endpoint.has(transport)) else { return Ok(None) };
    let socket = endpoint.connect(transport, request.addr, false).await?;
    let link = Link::dialer(ExpectedPeer::Exactly(request.peer), endpoint.runtime.seed());
    let link = link.over_websocket(&transport.at(request.addr), &endpoint.websocket);
    let connection = Handle::new(&endpoint.start(slot, socket, link, Origin::Guest, |_| {}));

    let is_open = connection.shared().wait(
        |inner| &mut inner.phase,
        |inner| match inner.opened() {
            Some(_) => Some(true),
            None => inner.reason().or_else(|| inner.over()).map(|_| false),
        },
    );
    Ok(is_open.await.then_some(connection))
}

fn dial_failure(kind: ErrorKind) -> DialFailure {
    match kind {
        ErrorKind::ConnectionRefused => DialFailure::Refused,
        ErrorKind::HostUnreachable => DialFailure::Unreachable,
        ErrorKind::TimedOut => DialFailure::TimedOut,
        // That includes a network to which this machine has no route.
        _ => DialFailure::Other,
    }
}
