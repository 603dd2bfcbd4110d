//! Planted mistakes. Each replaces one part of the passing test, which must then fail.

use septa::sim::{self, Context, FaultKind, Plan, Test};
use tally::{Config, Server, Vote};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::{sleep, timeout},
};

use crate::{
    api::Api,
    checks::assert_found,
    simulated::{SECOND, any_server, cast, cluster, new_id, voter},
};

/// Asserts that a mistake is found, and that the same faults do no harm without it.
fn assert_blamed(test: &Test, symptom: &str) -> Plan {
    let plan = assert_found(test, symptom);
    let correct = cluster(tally::run).client("voter", |cx| voter(cx, cast));
    assert_eq!(sim::play(&correct, &plan).result, Ok(()));
    plan
}

/// With this setting, SQLite syncs its log only at checkpoints.
fn run_with_weak_sync(config: Config) -> septa::Result<()> {
    tally::run(Config { synchronous: "NORMAL", ..config })
}

#[test]
fn finds_a_weak_sync_setting() {
    let test = cluster(run_with_weak_sync).client("voter", |cx| voter(cx, cast));
    assert_blamed(&test, "a confirmed vote is lost");
}

/// Assumes that a request which has failed had no effect.
async fn cast_with_new_ids(cx: &Context, api: &Api, mut vote: Vote) {
    while api.cast(any_server(cx), &vote).await.is_err() {
        vote.id = new_id(cx);
        sleep(SECOND).await;
    }
}

#[test]
fn finds_a_retry_that_counts_twice() {
    let test = cluster(tally::run).client("voter", |cx| voter(cx, cast_with_new_ids));
    assert_blamed(&test, "a vote counts twice");
}

/// Flushes the outbox before it stops, but ignores whether the votes have arrived.
#[tokio::main]
async fn run_with_careless_flush(config: Config) -> septa::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let server = Server::start(config).await?;
    terminate.recv().await;

    for &peer in server.peers.ids() {
        let votes = server.store.outbox(peer).await?;
        let _ = timeout(SECOND, server.peers.send(peer, votes.clone())).await;
        server.store.mark_delivered(peer, votes).await?;
    }
    server.stop().await
}

#[test]
fn finds_a_shutdown_that_drops_votes() {
    // This takes two faults at once, which few seeds have within one minute.
    let test = cluster(run_with_careless_flush).chaos_length(180 * SECOND).client("voter", |cx| voter(cx, cast));
    let plan = assert_blamed(&test, "a confirmed vote is lost");
    assert!(plan.faults.iter().any(|timed| timed.fault.kind() == FaultKind::Terminate));
}
