//! The server restarts in order while its clients call. They all come back at once.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use septa_core::{multiaddr::Transport, node::Intent};
use septa_sim::{Failed, LinkOptions, Referee};

use crate::{
    scale::Scale,
    server::{Options, Order, SHUTDOWN_TIMEOUT, Server},
    stage::{CALL_TIMEOUT, Client, Stage, unmet},
};

/// The time in which the clients arrive for the first time.
const ARRIVAL: Duration = Duration::from_secs(10);
const DOWNTIME: Duration = Duration::from_secs(2);
const ORDER: Order = Order { work: Duration::from_millis(20), response_len: 1 };
const PAUSE: Duration = Duration::from_secs(1);
/// The clients behind one address come back at only two a second.
const TIMEOUT: Duration = Duration::from_secs(60);

/// More handshakes would run at once than the server allows, and some outlast its wait for one that it evicts.
pub(crate) fn play_on_slow_line(stage: &mut Stage<'_>) -> Result<(), Failed> {
    // The short form allows too few handshakes to spare any.
    stage.scale = Scale::FULL;
    stage.run.simulation.set_link(LinkOptions { latency: Duration::from_millis(400), ..LinkOptions::default() });
    play(stage)
}

/// The server gives up a client's handshake, because the line is slower than its wait for the last message.
///
/// A short outage then takes the datagram that would tell a QUIC client.
pub(crate) fn play_inside_handshake(stage: &mut Stage<'_>) -> Result<(), Failed> {
    let run = stage.run;
    let latency = Duration::from_millis(550);
    run.simulation.set_link(LinkOptions { latency, ..LinkOptions::default() });
    let server = stage.start_server(Options::default());
    let client = stage.client(&server, Intent::Dormant)?;

    // TCP has its own handshake first, and a round trip more in each later step.
    let (first_message, timeout) = match run.transport {
        Transport::Quic => (latency, CALL_TIMEOUT),
        _ => (3 * latency, 2 * CALL_TIMEOUT),
    };
    let result = Arc::new(OnceLock::new());
    let caller = client.clone();
    let slot = result.clone();
    client.spawn(async move {
        _ = slot.set(caller.requests.request(caller.server, ORDER.encode(0), timeout).await);
    });

    run.simulation.run_for(first_message)?;
    server.state().must_stop = true;
    run.simulation.run_for(latency)?;
    run.simulation.cut_network();
    wait_until_stopped(stage, &server)?;
    run.simulation.heal_network();

    stage.start_server(Options::default());
    run.simulation.run_for(timeout)?;
    match result.get() {
        Some(Ok(_)) => Ok(()),
        other => Err(unmet("the call reaches the new server", format!("{other:?}"))),
    }
}

pub(crate) fn play(stage: &mut Stage<'_>) -> Result<(), Failed> {
    let run = stage.run;
    let options = Options { shares_stream: stage.draw(2) == 0, ..Options::default() };
    let server = stage.start_server(options);

    let mut counters = Vec::new();
    for _ in 0..stage.scale.callers {
        let intent = if stage.draw(2) == 0 { Intent::Persistent } else { Intent::Dormant };
        let client = match stage.draw(stage.scale.callers) < stage.scale.neighbours {
            true => stage.neighbour(&server, intent)?,
            false => stage.client(&server, intent)?,
        };
        let answered = Arc::new(AtomicUsize::new(0));
        client.spawn(call_steadily(client.clone(), answered.clone(), run.simulation.referee()));
        counters.push(answered);
        run.simulation.run_for(ARRIVAL / stage.scale.callers as u32)?;
    }
    run.eventually("each client is served", TIMEOUT, || check_served(&counters))?;

    server.state().must_stop = true;
    wait_until_stopped(stage, &server)?;
    run.simulation.run_for(DOWNTIME)?;

    for answered in &counters {
        answered.store(0, Relaxed);
    }
    stage.start_server(options);
    run.eventually("each client is served again", TIMEOUT, || check_served(&counters))
}

fn wait_until_stopped(stage: &Stage<'_>, server: &Server) -> Result<(), Failed> {
    stage.run.eventually("the server stops", 2 * SHUTDOWN_TIMEOUT, || match server.state().has_stopped {
        true => Ok(()),
        false => Err("it still runs".to_owned()),
    })
}

async fn call_steadily(client: Client, answered: Arc<AtomicUsize>, referee: Referee) {
    loop {
        match client.requests.request(client.server, ORDER.encode(0), TIMEOUT).await {
            Ok(_) => _ = answered.fetch_add(1, Relaxed),
            Err(error) => referee.blame("no call fails in a restart", error.to_string()),
        }
        client.sleep(PAUSE).await;
    }
}

fn check_served(counters: &[Arc<AtomicUsize>]) -> Result<(), String> {
    match counters.iter().filter(|answered| answered.load(Relaxed) == 0).count() {
        0 => Ok(()),
        waiting => Err(format!("{waiting} clients wait")),
    }
}
