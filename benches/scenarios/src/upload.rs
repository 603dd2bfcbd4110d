//! Both sides of the scenario `upload`.
//!
//! A request is one byte. Its response is the number of uploaded bytes that the server has read. So the throughput
//! excludes all that waits in buffers, however large they are.

use std::{
    io,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::{Duration, Instant},
};

use futures_util::io::{AsyncReadExt, AsyncWriteExt};

use crate::{
    client::Results,
    measure::percentile,
    network::{Failure, Network},
    server::READ_LEN,
};

const REQUEST: u8 = b'?';
const PAYLOAD: u8 = 7;

/// Runs for a quarter more than `length`. The upload goes on until the process ends.
pub(crate) async fn run<N: Network>(
    network: &N,
    address: &str,
    length: Duration,
) -> Result<(Results, Vec<N::Connection>), Failure> {
    // The first connection of a process also sets up its cryptography.
    let warm_up = network.dial(address).await?;

    let dialed = Instant::now();
    let connection = network.dial(address).await?;
    let mut requests = N::open(&connection).await?;
    request::<N>(&mut requests).await?;
    let first_response = dialed.elapsed();

    let stream = N::open(if N::MULTIPLEXES { &connection } else { &warm_up }).await?;
    let upload = tokio::spawn(upload::<N>(stream));
    tokio::time::sleep(length / 4).await;

    let read_before = request::<N>(&mut requests).await?;
    let started = Instant::now();
    let mut read = read_before;
    let mut trips = Vec::new();
    while started.elapsed() < length {
        let sent = Instant::now();
        read = request::<N>(&mut requests).await?;
        trips.push(sent.elapsed());
    }
    let elapsed = started.elapsed();
    if upload.is_finished() {
        return Err(format!("the upload has failed: {}", upload.await?).into());
    }
    // Some variants reset a stream that is dropped, which the server would count as a failure.
    std::mem::forget(requests);

    trips.sort_unstable();
    let millis = |percent| percentile(&trips, percent).map_or(f64::NAN, |trip| trip.as_secs_f64() * 1e3);
    let results = vec![
        ("bytes", (read - read_before) as f64),
        ("seconds", elapsed.as_secs_f64()),
        ("p50_ms", millis(50)),
        ("p90_ms", millis(90)),
        ("first_ms", first_response.as_secs_f64() * 1e3),
    ];
    Ok((results, vec![warm_up, connection]))
}

async fn request<N: Network>(stream: &mut N::Stream) -> io::Result<u64> {
    N::send(stream, &[REQUEST]).await?;
    let mut response = [0; 8];
    stream.read_exact(&mut response).await?;
    Ok(u64::from_be_bytes(response))
}

async fn upload<N: Network>(mut stream: N::Stream) -> io::Error {
    loop {
        if let Err(error) = stream.write_all(&[PAYLOAD; READ_LEN]).await {
            return error;
        }
    }
}

/// Serves the upload or the requests.
pub(crate) async fn serve<N: Network>(stream: &mut N::Stream, uploaded: &AtomicU64) -> io::Result<()> {
    let mut buffer = vec![0; READ_LEN];
    loop {
        let len = stream.read(&mut buffer).await?;
        match buffer[..len] {
            [] => return Ok(()),
            [REQUEST] => N::send(stream, &uploaded.load(Relaxed).to_be_bytes()).await?,
            _ => {
                uploaded.fetch_add(len as u64, Relaxed);
            }
        }
    }
}
