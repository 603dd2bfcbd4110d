//! The workload on turmoil's TCP.

use std::time::Duration;

use turmoil::net::{TcpListener, TcpStream};

use crate::workload::{CLIENTS, LATENCY, Workload, echo};

/// Runs the workload once, and returns the virtual time that it took.
pub fn run(workload: Workload, tick: Duration) -> septa::Result<Duration> {
    let mut simulation = turmoil::Builder::new()
        .rng_seed(0)
        .tick_duration(tick)
        .min_message_latency(LATENCY)
        .max_message_latency(LATENCY)
        .simulation_duration(2 * workload.duration())
        .build();

    simulation.host("server", || async {
        let listener = TcpListener::bind("0.0.0.0:4001").await?;
        loop {
            let (stream, _) = listener.accept().await?;
            tokio::spawn(echo(stream));
        }
    });
    for name in CLIENTS {
        simulation.client(name, async move {
            let stream = TcpStream::connect("server:4001").await?;
            Ok(workload.send(stream).await?)
        });
    }

    simulation.run().map_err(|error| error.to_string())?;
    Ok(simulation.elapsed())
}
