//! Measures gets that another process answers.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use septa_driver::cluster::Cache;
use septa_race_scenarios::{Failure, percentile};
use tokio::task::JoinSet;

use crate::{
    redis,
    septa::Members,
    table,
    trace::{Key, VALUE},
};

const TIME_LIMIT: Duration = Duration::from_secs(180);
/// Keys in a call for many.
const MANY: usize = 20;

enum Caller {
    Septa(Cache),
    SeptaMany(Cache),
    PipelinedMany([redis::Shared; 2]),
    Redis(redis::Connection),
    /// Takes turns between two servers, as Septa does between two owners.
    Pipelined([redis::Shared; 2]),
}

impl Caller {
    /// Gets one key after another, and returns the time that each took.
    async fn run(mut self, keys: Arc<[Key]>, mut turn: usize, end: Instant) -> Result<Vec<Duration>, Failure> {
        let (mut times, mut last) = (Vec::new(), Instant::now());
        while last < end || times.is_empty() {
            let key = &keys[turn % keys.len()];
            let many = (0..MANY).map(|index| &keys[(turn * MANY + index) % keys.len()]);
            let value: Vec<u8> = match &mut self {
                Self::Septa(cache) => cache.get(key).await?.ok_or("Septa lost a key")?,
                Self::SeptaMany(cache) => {
                    let values = cache.get_many(many).await?.into_iter().collect::<Option<Vec<_>>>();
                    values.and_then(|mut values| values.pop()).ok_or("Septa lost a key")?
                }
                Self::PipelinedMany(servers) => {
                    let mut value = Vec::new();
                    for reply in Vec::from_iter(many.zip(servers.iter().cycle()).map(|(key, server)| server.ask(key))) {
                        value = reply?.await?;
                    }
                    value
                }
                Self::Redis(connection) => connection.get(key).await?,
                Self::Pipelined(servers) => servers[turn % 2].ask(key)?.await?,
            };
            assert_eq!(value, VALUE);
            let now = Instant::now();
            times.push(now - last);
            (last, turn) = (now, turn + 1);
        }
        Ok(times)
    }
}

pub(crate) async fn compare(full: bool) -> Result<(), Failure> {
    let (keys, rounds, millis) = if full { (10_000, 15, 200) } else { (50, 1, 20) };
    tokio::time::timeout(TIME_LIMIT, race(keys, rounds, Duration::from_millis(millis))).await?
}

async fn race(keys: usize, rounds: usize, length: Duration) -> Result<(), Failure> {
    let members = Members::start().await?;
    let keys: Arc<[Key]> = members.put_remote_keys(keys).await?.into();
    let servers = [redis::Server::start(&keys).await?, redis::Server::start(&keys).await?];
    let shared = [servers[0].connect().await?.share(), servers[1].connect().await?.share()];

    table::header(&["remote get", "Septa", "Redis, a connection per caller", "Redis, two pipelined connections"]);
    for (count, name) in [(1, "1 caller"), (50, "50 callers")] {
        let mut results = Vec::new();
        for _ in 0..rounds {
            let mut connections = Vec::new();
            for _ in 0..count {
                connections.push(Caller::Redis(servers[0].connect().await?));
            }
            results.push([
                measure((0..count).map(|_| Caller::Septa(members.cache.clone())).collect(), &keys, length).await?,
                measure(connections, &keys, length).await?,
                measure((0..count).map(|_| Caller::Pipelined(shared.clone())).collect(), &keys, length).await?,
            ]);
        }
        table::rows(["median in µs", "99th percentile in µs", "thousand per second"], name, &results);
    }
    table::header(&[
        "remote gets of 50 callers",
        "Septa, `get_many`",
        "Redis, pipelined",
        "Redis, pipelined, as many keys at once",
    ]);
    let mut results = Vec::new();
    for _ in 0..rounds {
        let rate = async |caller: &dyn Fn() -> Caller, per_call: usize| {
            measure((0..50).map(|_| caller()).collect(), &keys, length)
                .await
                .map(|[.., calls]| [calls * per_call as f64])
        };
        results.push([
            rate(&|| Caller::SeptaMany(members.cache.clone()), MANY).await?,
            rate(&|| Caller::Pipelined(shared.clone()), 1).await?,
            rate(&|| Caller::PipelinedMany(shared.clone()), MANY).await?,
        ]);
    }
    table::rows(["thousand keys per second"], &format!("{MANY} keys a call"), &results);
    members.check_nothing_moved_here()
}

/// Returns the median and the 99th percentile in microseconds, and thousands of gets per second.
async fn measure(callers: Vec<Caller>, keys: &Arc<[Key]>, length: Duration) -> Result<[f64; 3], Failure> {
    let start = Instant::now();
    // An odd stride starts half of the pipelined callers at each server.
    let turns = (0..).step_by((keys.len() / callers.len()) | 1);
    let tasks = callers.into_iter().zip(turns).map(|(caller, turn)| caller.run(keys.clone(), turn, start + length));
    let results = tasks.collect::<JoinSet<_>>().join_all().await;
    let seconds = start.elapsed().as_secs_f64();
    let mut times = results.into_iter().collect::<Result<Vec<_>, _>>()?.concat();
    times.sort_unstable();
    let micros = |percent| percentile(&times, percent).unwrap_or_default().as_secs_f64() * 1e6;
    Ok([micros(50), micros(99), times.len() as f64 / seconds / 1e3])
}
