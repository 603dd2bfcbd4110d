//! Three servers in the simulator, under the standard faults.

use std::time::Duration;

use septa::sim::{Context, Test};
use tally::{Config, Totals, Vote};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{Instant, sleep},
};

use crate::{api::Api, checks::assert_replays};

const SERVERS: [&str; 3] = ["a", "b", "c"];
pub const SECOND: Duration = Duration::from_secs(1);
/// The time after the faults in which the servers must reconnect and empty their outboxes.
const CATCH_UP: Duration = Duration::from_secs(60);

#[test]
fn each_vote_counts_once() {
    cluster(tally::run).client("voter", |cx| voter(cx, cast)).check(0..200);
}

pub fn cluster(main: fn(Config) -> septa::Result<()>) -> Test {
    // A server that starts on a full disk exits with an error.
    let mut test = Test::new().chaos_length(60 * SECOND).restart_on_exit();
    for name in SERVERS {
        test = test.process(name, move |cx| {
            let servers = SERVERS.map(|name| cx.address(name));
            main(Config::new(".", "0.0.0.0:80".parse()?, servers.to_vec()))
        });
    }
    test
}

/// Votes while faults strike, and then checks the totals of each server.
pub async fn voter(cx: Context, cast: impl AsyncFn(&Context, &Api, Vote)) -> septa::Result<()> {
    let api = Api::new()?;
    let mut confirmed = Totals::new();
    while cx.chaos_for(5 * SECOND).await {
        // Each vote has its own choice, so that a double vote cannot hide a lost one.
        let choice = format!("choice-{}", confirmed.len());
        cast(&cx, &api, Vote { choice: choice.clone(), id: new_id(&cx) }).await;
        confirmed.insert(choice, 1);
    }

    let deadline = Instant::now() + CATCH_UP;
    for server in SERVERS {
        while let Err(error) = check_totals(&api, server, &confirmed).await {
            if Instant::now() > deadline {
                return Err(error);
            }
            sleep(10 * SECOND).await;
        }
    }
    Ok(())
}

/// Sends a vote until a server confirms it.
pub async fn cast(cx: &Context, api: &Api, vote: Vote) {
    while api.cast(any_server(cx), &vote).await.is_err() {
        sleep(SECOND).await;
    }
}

pub fn any_server(cx: &Context) -> &'static str {
    SERVERS[cx.random(0..SERVERS.len() as u64) as usize]
}

pub fn new_id(cx: &Context) -> String {
    format!("{:x}", cx.random(0..u64::MAX))
}

async fn check_totals(api: &Api, server: &str, confirmed: &Totals) -> septa::Result<()> {
    let totals = api.totals(server).await?;
    if let Some(choice) = confirmed.keys().find(|choice| !totals.contains_key(*choice)) {
        return Err(format!("a confirmed vote is lost: {server} lacks {choice}").into());
    }
    if let Some((choice, count)) = totals.iter().find(|(choice, count)| confirmed.get(*choice) != Some(count)) {
        return Err(format!("a vote counts twice: {server} has {count} for {choice}").into());
    }
    Ok(())
}

#[test]
fn a_shutdown_finishes_a_running_request() {
    let test = cluster(tally::run).faults([]).client("voter", |cx| async move {
        let body = r#"{"choice": "tea", "id": "1"}"#;
        let headers = format!("host: a\r\ncontent-type: application/json\r\ncontent-length: {}", body.len());
        sleep(SECOND).await;
        let mut stream = TcpStream::connect("a:80").await?;
        stream.write_all(format!("POST /votes HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes()).await?;
        sleep(2 * SECOND).await;

        let mut response = String::new();
        let finish_request = async {
            sleep(SECOND).await;
            stream.write_all(body.as_bytes()).await?;
            stream.read_to_string(&mut response).await
        };
        let ((), finished) = tokio::join!(cx.terminate("a"), finish_request);
        finished?;
        assert!(response.starts_with("HTTP/1.1 204"), "{response}");
        Ok(())
    });
    test.check(0..3);
}

#[test]
fn a_seed_replays_in_another_process() {
    assert_replays(|| cluster(tally::run).client("voter", |cx| voter(cx, cast)));
}
