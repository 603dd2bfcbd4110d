//! Typed calls, each of which the server answers with its request.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use crate::{client::Results, measure::percentile, network::Failure, scenario::Scenario, server::Server};

const SHORT_LEN: usize = 100;
const LONG_LEN: usize = 64 * 1024;
/// The number of clients in [`Scenario::Crowd`].
pub const CROWD: usize = 1000;

/// The request and the response. Its data is in one of the last two fields.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Job {
    /// Tells the callers apart.
    pub id: u64,
    /// A short text.
    pub name: String,
    /// Data that serde writes number by number.
    pub list: Vec<u8>,
    /// Data that serde writes as a whole.
    pub bytes: Bytes,
}

/// A client of typed calls with one connection, and its server.
pub trait Calls: Send + Sync + Sized + 'static {
    /// Answers each call with [`Server::mirror`] until the process ends. Returns the address for [`dial`](Self::dial).
    fn listen(server: Arc<Server>) -> impl Future<Output = Result<String, Failure>> + Send;

    /// Creates a client of the server at `address`.
    fn dial(address: &str) -> impl Future<Output = Result<Self, Failure>> + Send;

    /// Makes one call.
    fn call(&self, job: Job) -> impl Future<Output = Result<Job, Failure>> + Send;
}

/// Connects the clients of a scenario, one after the other.
pub(crate) async fn dial<C: Calls>(scenario: Scenario, address: &str) -> Result<Vec<Arc<C>>, Failure> {
    let count = if scenario == Scenario::Crowd { CROWD } else { 1 };
    let mut clients = Vec::new();
    for _ in 0..count {
        clients.push(Arc::new(C::dial(address).await?));
    }
    Ok(clients)
}

/// Calls for about `length`, and checks every response.
pub(crate) async fn run(clients: &[Arc<impl Calls>], scenario: Scenario, length: Duration) -> Result<Results, Failure> {
    let empty = Job { name: "thumbnail".to_owned(), ..Job::default() };
    let (callers, job) = match scenario {
        Scenario::Calls1 | Scenario::Crowd => (1, Job { list: data(SHORT_LEN), ..empty }),
        Scenario::Calls64 => (64, Job { list: data(SHORT_LEN), ..empty }),
        Scenario::CallsVec => (8, Job { list: data(LONG_LEN), ..empty }),
        Scenario::CallsBytes => (8, Job { bytes: data(LONG_LEN).into(), ..empty }),
        _ => return Err(format!("{scenario} makes no calls").into()),
    };

    let started = Instant::now();
    let mut tasks = JoinSet::new();
    for client in clients {
        for _ in 0..callers {
            let job = Job { id: tasks.len() as u64, ..job.clone() };
            tasks.spawn(call_until(client.clone(), job, started + length));
        }
    }

    let mut times = Vec::new();
    while let Some(of_caller) = tasks.join_next().await {
        times.extend(of_caller??);
    }
    let seconds = started.elapsed().as_secs_f64();

    times.sort_unstable();
    let p99 = percentile(&times, 99).ok_or("no call was made")?;
    Ok(vec![("count", times.len() as f64), ("seconds", seconds), ("p99_ms", p99.as_secs_f64() * 1e3)])
}

/// Returns the time of each call.
async fn call_until(client: Arc<impl Calls>, job: Job, end: Instant) -> Result<Vec<Duration>, Failure> {
    let mut times = Vec::new();
    let mut began = Instant::now();
    while began < end {
        if client.call(job.clone()).await? != job {
            return Err("another job came back than was sent".into());
        }
        let now = Instant::now();
        times.push(now - began);
        began = now;
    }
    Ok(times)
}

/// Returns bytes of all values, because CBOR writes the lowest ones shorter.
fn data(len: usize) -> Vec<u8> {
    (0..len).map(|index| (index.wrapping_mul(2_654_435_761) >> 13) as u8).collect()
}
