//! The workload on streams between Septa's nodes.

use std::time::Duration;

use septa::{
    TokioStream,
    sim::{self, Context, Plan, Test},
};

use crate::workload::{CLIENTS, LATENCY, Workload, echo};

const PROTOCOL: &str = "/echo/1";

/// Runs the workload once, and returns the virtual time that it took.
pub fn run(workload: Workload) -> septa::Result<Duration> {
    let mut test = Test::named("echo")
        .faults([])
        .setup(|simulation| simulation.set_max_steps(u64::MAX))
        .host("server", |_cx| server());
    for name in CLIENTS {
        test = test.client(name, move |cx| client(cx, workload));
    }

    // A drawn plan would have a random link.
    let plan: Plan = format!("seed 0\ncrypto fast\nlink latency={LATENCY:?}").parse()?;
    let outcome = sim::play(&test, &plan);
    outcome.result?;
    Ok(outcome.took)
}

async fn server() -> septa::Result<()> {
    let node = septa::start().await?;
    node.serve(PROTOCOL, |_peer, stream| async { Ok(echo(TokioStream::from(stream)).await?) })?;
    node.bind("0.0.0.0:4001").await?;
    std::future::pending().await
}

async fn client(cx: Context, workload: Workload) -> septa::Result<()> {
    let node = septa::start().await?;
    let stream = node.open(&cx.address("server"), PROTOCOL).await?;
    Ok(workload.send(TokioStream::from(stream)).await?)
}
