//! The jobs of the polite clients, and their times.

use std::{
    sync::{Arc, mpsc},
    time::Duration,
};

use septa_core::node::Intent;
use septa_sim::Failed;

use crate::{
    Fallible, on_driver,
    scale::KIB,
    server::{DOWNLOADS, FILE, NAME, Order, Server},
    stage::{CALL_TIMEOUT, Client, Stage, unmet},
};

/// A job can take twice its time alone, and this much more.
const SLACK: Duration = Duration::from_secs(3);
/// A full server needs 2 s to find idle connections, and a refused caller pauses for up to 4 s.
const CONNECT_SLACK: Duration = Duration::from_secs(6);
const JOB_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const POLITE_CLIENTS: usize = 2;

const JOBS: [Job; 7] = [Job::FirstCall, Job::Upload, Job::Fetch, Job::Send, Job::Download, Job::Publish, Job::Call];

#[derive(Clone, Copy, Debug)]
enum Job {
    /// It also connects.
    FirstCall,
    Call,
    Upload,
    Fetch,
    Send,
    Download,
    Publish,
}

/// The longest time that any polite client took, for each of the [`JOBS`].
pub(crate) struct Times([Duration; JOBS.len()]);

impl Times {
    /// Lets new clients do the jobs at the same time, and then leave.
    pub(crate) fn measure(stage: &Stage<'_>, server: &Arc<Server>, when: &str) -> Result<Self, Failed> {
        let expectation = format!("polite clients do their jobs {when}");
        server.state().marks.clear();
        let (sender, results) = mpsc::channel();
        for number in 0..POLITE_CLIENTS {
            let client = stage.client(server, Intent::Dormant)?;
            let server = server.clone();
            let sender = sender.clone();
            client.clone().spawn(async move {
                let _ = sender.send(do_jobs(&client, &server, number).await);
                client.leave();
            });
        }

        let mut longest = [Duration::ZERO; JOBS.len()];
        for _ in 0..POLITE_CLIENTS {
            let mut result = Err("the jobs have not ended".to_owned());
            stage.run.simulation.run_until(JOB_TIMEOUT * JOBS.len() as u32, POLL_INTERVAL, || {
                results.try_recv().map(|received| result = received).is_ok()
            })?;
            for (longest, time) in longest.iter_mut().zip(result.map_err(|why| unmet(&expectation, why))?) {
                *longest = time.max(*longest);
            }
        }
        println!("{when}: {longest:.1?}");
        Ok(Self(longest))
    }

    pub(crate) fn check_against(&self, alone: &Self, expectation: &str) -> Result<(), Failed> {
        for ((job, time), alone) in JOBS.into_iter().zip(self.0).zip(alone.0) {
            if time > 2 * alone + job.slack() {
                return Err(unmet(expectation, format!("{job:?} took {time:?}, and {alone:?} alone")));
            }
        }
        Ok(())
    }
}

async fn do_jobs(client: &Client, server: &Server, number: usize) -> Result<Vec<Duration>, String> {
    let runtime = client.node.runtime();
    let mut times = Vec::new();
    for (index, job) in JOBS.into_iter().enumerate() {
        let mark = (number * JOBS.len() + index) as u64;
        let start = runtime.now();
        match runtime.timeout(JOB_TIMEOUT, job.perform(client, server, mark)).await {
            Ok(Ok(())) => times.push(runtime.now().saturating_duration_since(start)),
            Ok(Err(error)) => return Err(format!("{job:?}: {error}")),
            Err(elapsed) => return Err(format!("{job:?}: {elapsed}")),
        }
    }
    Ok(times)
}

impl Job {
    fn slack(self) -> Duration {
        if matches!(self, Self::FirstCall) { CONNECT_SLACK } else { SLACK }
    }

    async fn perform(self, client: &Client, server: &Server, mark: u64) -> Fallible {
        match self {
            Self::FirstCall | Self::Call => call(client, Order::QUICK, 0).await?,
            Self::Upload => call(client, Order::QUICK, 200 * KIB).await?,
            Self::Fetch => call(client, Order { work: Duration::ZERO, response_len: 400 * KIB }, 0).await?,
            Self::Send => {
                let channel = client.node.channel(NAME)?;
                channel.send(client.server, mark.to_be_bytes().to_vec()).await?;
                wait_until(client, || server.state().marks.contains(&mark)).await;
            }
            Self::Download => {
                let file = client.node.open(client.server, DOWNLOADS).await?.read_all(FILE.len()).await?;
                assert_eq!(file.len(), FILE.len());
            }
            Self::Publish => {
                let mesh = on_driver::mesh(&client.node)?;
                let topic = mesh.subscribe(NAME)?;
                wait_until(client, || topic.peers().contains(&client.server)).await;
                topic.publish(mark.to_be_bytes().to_vec()).await?;
                wait_until(client, || server.state().marks.contains(&mark)).await;
            }
        }
        Ok(())
    }
}

async fn call(client: &Client, order: Order, padding: usize) -> Fallible {
    let response = client.requests.request(client.server, order.encode(padding), CALL_TIMEOUT).await?;
    assert_eq!(response.len(), order.response_len);
    Ok(())
}

async fn wait_until(client: &Client, holds: impl Fn() -> bool) {
    while !holds() {
        client.sleep(POLL_INTERVAL).await;
    }
}
