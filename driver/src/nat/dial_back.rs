//! Gives a [`DialBackRun`] a connection and a timer.

use std::{
    future::poll_fn,
    io::ErrorKind,
    pin::pin,
    task::{Poll, ready},
    time::Duration,
};

use septa_core::{ExpectedPeer, node::DialFailure};
use septa_nat::{DialBack, DialBackOutcome, Nat, autonat::DialBackRun};

use crate::{endpoint::Endpoint, error::ConnectError, machine::Running, node::Node, time::within};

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
    let builder = node.guest_endpoint();
    let Ok(endpoint) = builder.build(runtime.clone()) else { return report(DialBackOutcome::NotDialed) };

    let mut delivery = pin!(deliver(&endpoint, run));
    let mut end = pin!(nat.until(|_| false));
    let outcome = poll_fn(|cx| match delivery.as_mut().poll(cx) {
        Poll::Pending => end.as_mut().poll(cx).map(|_| None),
        ready => ready,
    });
    report(outcome.await.unwrap_or(DialBackOutcome::NotDialed));
    endpoint.shutdown(GOODBYE).await;
}

/// `None` if the connection has panicked.
async fn deliver(endpoint: &Endpoint, mut run: DialBackRun) -> Option<DialBackOutcome> {
    let runtime = &**endpoint.runtime();
    let addr = run.request().transport().at(run.request().addr);
    let dial = endpoint.connect(&addr, ExpectedPeer::Exactly(run.request().peer));
    let dialed = within(runtime, run.poll_timeout(), dial).await;
    match &dialed {
        Some(Ok(_)) => run.handle_open(),
        Some(Err(ConnectError::Io { kind, .. })) => run.handle_dial_failed(&dial_failure(*kind)),
        Some(Err(ConnectError::System { .. })) => run.handle_dial_failed(&DialFailure::Other),
        Some(Err(_)) | None => run.handle_closed(),
    }

    let Some(Ok(connection)) = dialed else { return run.poll(runtime.now(), None) };
    let mut timer = runtime.timer();
    poll_fn(|cx| {
        loop {
            let polled = connection.handle().shared().poll_core(cx, |core, now| {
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

fn dial_failure(kind: ErrorKind) -> DialFailure {
    match kind {
        ErrorKind::ConnectionRefused => DialFailure::Refused,
        ErrorKind::HostUnreachable => DialFailure::Unreachable,
        ErrorKind::TimedOut => DialFailure::TimedOut,
        // That includes a network to which this machine has no route.
        _ => DialFailure::Other,
    }
}
