//! A job service with typed requests, streamed progress, an allow-list and an orderly Ctrl-C.
//!
//! `cargo run -p septa --example requests` runs a server and a client. With peer IDs as arguments, it serves those peers
//! until Ctrl-C. `python/examples/jobs.py` is a client for that.

use std::time::Duration;

use septa::{Format, Node, PeerId, Stream};
use serde::{Deserialize, Serialize};

const ESTIMATE: &str = "/example/jobs/estimate/1";
const RUN: &str = "/example/jobs/run/1";

const TIME_PER_FRAME: Duration = Duration::from_millis(100);
/// Keeps each job shorter than the deadline of a shutdown.
const MAX_FRAMES: u32 = 200;
const DEADLINE: Duration = Duration::from_secs(30);

#[derive(Serialize, Deserialize)]
struct Job {
    frames: u32,
}

#[derive(Serialize, Deserialize)]
struct Progress {
    percent: u32,
}

/// Returns the seconds that a job takes. It does no I/O, so `septa::fuzz` can test it alone.
fn estimate(job: &Job) -> Result<f64, String> {
    if job.frames > MAX_FRAMES {
        return Err(format!("a job can have at most {MAX_FRAMES} frames"));
    }
    Ok((job.frames * TIME_PER_FRAME).as_secs_f64())
}

async fn run(_peer: PeerId, stream: Stream) -> septa::Result<()> {
    let mut stream = stream.typed::<Progress, Job>(Format::Json);
    let job = stream.recv().await?.ok_or("the peer has sent no job")?;
    estimate(&job)?;

    for frame in 1..=job.frames {
        tokio::time::sleep(TIME_PER_FRAME).await;
        stream.send(&Progress { percent: 100 * frame / job.frames }).await?;
    }
    Ok(())
}

async fn call(node: &Node, server: PeerId) -> septa::Result<()> {
    let job = Job { frames: 4 };
    let estimates = node.typed_requests::<Job, Result<f64, String>>(ESTIMATE, Format::Json)?;
    let seconds = estimates.request(server, &job).await??;
    println!("the job takes {seconds} s");

    let mut stream = node.open(server, RUN).await?.typed::<Job, Progress>(Format::Json);
    stream.send(&job).await?;
    stream.finish()?;
    while let Some(progress) = stream.recv().await? {
        println!("{} %", progress.percent);
    }
    Ok(())
}

#[tokio::main]
async fn main() -> septa::Result<()> {
    let allowed: Vec<PeerId> = std::env::args().skip(1).map(|text| text.parse()).collect::<Result<_, _>>()?;

    let server = septa::start().await?;
    server.set_allow_list(allowed.clone())?;
    server.typed_requests(ESTIMATE, Format::Json)?.serve(|_peer, job| async move { estimate(&job) });
    server.serve(RUN, run)?;
    let address = server.bind("127.0.0.1:0").await?;
    println!("listening on {address}");

    if allowed.is_empty() {
        let client = septa::start().await?;
        server.set_allow_list([client.peer_id()])?;
        call(&client, client.keep(&address)?).await?;
        client.shutdown_gracefully(DEADLINE).await?;
    } else {
        tokio::signal::ctrl_c().await?;
    }

    // New jobs are refused, and the running ones finish.
    server.shutdown_gracefully(DEADLINE).await?;
    Ok(())
}
