//! Every connection of the server has a running call, so no rule can make room for a newcomer.

use std::time::Duration;

use bytes::Bytes;
use septa_core::{node::Intent, requests::RequestError};
use septa_sim::Failed;

use crate::{
    server::{Options, Order, Server},
    stage::{CALL_TIMEOUT, Stage, unmet},
};

/// Keeps the clients within the server's rate of handshakes.
const INTERVAL: Duration = Duration::from_millis(50);

pub(crate) fn play(stage: &mut Stage<'_>) -> Result<(), Failed> {
    let run = stage.run;
    let shares_stream = stage.draw(2) == 0;
    let server = stage.start_server(Options { shares_stream, ..Options::default() });

    let places = stage.scale.node().max_inbound;
    let mut pollers = Vec::new();
    for _ in 0..places {
        let client = stage.client(&server, Intent::Dormant)?;
        let poller = client.clone();
        let referee = run.simulation.referee();
        client.spawn(async move {
            let result =
                poller.requests.request(poller.server, Order::LONG_POLL.encode(0), Order::LONG_POLL.work).await;
            referee.blame("a running call keeps its connection", format!("{result:?}"));
        });
        pollers.push(client);
        run.simulation.run_for(INTERVAL)?;
    }
    run.eventually("each connection works", CALL_TIMEOUT, || match server.state().handlers {
        handlers if handlers == places => Ok(()),
        handlers => Err(format!("{handlers} of {places} do")),
    })?;

    let start = run.simulation.now();
    let result = call_as_newcomer(stage, &server)?;
    let waited = run.simulation.now().saturating_duration_since(start);

    // A full node drops a connection before its handshake, so it cannot name its limit.
    let is_true = result.as_ref().is_err_and(|error| error.is_unhandled() && error.is_retriable());
    if !is_true || waited < CALL_TIMEOUT || server.state().requests != places {
        return Err(unmet("a newcomer waits, and can safely call again", format!("after {waited:?}: {result:?}")));
    }

    // The next newcomer finds the server full too, at first.
    let leaving = pollers.swap_remove(0);
    run.simulation.spawn("leaving", async move {
        leaving.sleep(Duration::from_secs(1)).await;
        leaving.leave();
    });
    let result = call_as_newcomer(stage, &server)?;
    result.map(drop).map_err(|error| unmet("a newcomer gets a place that has become free", error))
}

fn call_as_newcomer(stage: &Stage<'_>, server: &Server) -> Result<Result<Bytes, RequestError>, Failed> {
    let client = stage.client(server, Intent::Dormant)?;
    let call = client.requests.request(client.server, Order::QUICK.encode(0), CALL_TIMEOUT);
    Ok(stage.run.simulation.block_on(call)?)
}
