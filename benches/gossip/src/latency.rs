//! Many nodes in one process, and the time until each has a message.

use std::{
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use septa_race_scenarios::{Failure, cpu_time, percentile};
use tokio::{sync::Semaphore, time::sleep};

use crate::implementation::{Implementation, MESSAGE_LEN};

/// The nodes form a ring, and each dials those at these distances.
const DISTANCES: [usize; 5] = [1, 3, 8, 17, 28];
/// The pause after each message has reached all nodes. Its last copies are processed meanwhile.
const PAUSE: Duration = Duration::from_millis(50);
/// The default of both implementations.
pub(crate) const HEARTBEAT: Duration = Duration::from_secs(1);

/// Returns the median and the 99th percentile in seconds, the CPU seconds of a delivery, and the mean size of a mesh.
pub(crate) async fn run<I: Implementation>(count: usize, messages: usize) -> Result<[f64; 4], Failure> {
    let ((arrived, arrivals), delivered) = (mpsc::channel(), Arc::new(Semaphore::new(0)));
    let nodes = network::<I>(count, {
        let delivered = delivered.clone();
        move || delivered.add_permits(arrived.send(Instant::now()).map_or(0, |()| 1))
    })
    .await?;
    let spread = async |number: usize| -> Result<Vec<Duration>, Failure> {
        let published = Instant::now();
        nodes[number % count].publish(&[0; MESSAGE_LEN]).await?;
        delivered.acquire_many(u32::try_from(count)? - 1).await?.forget();
        sleep(PAUSE).await;
        Ok(arrivals.try_iter().map(|arrival| arrival - published).collect())
    };
    // The warm-up, during which heartbeats complete the meshes.
    let warm = Instant::now() + HEARTBEAT * 3 / 2;
    while Instant::now() < warm {
        spread(0).await?;
    }
    let (before, mut delays) = (cpu_time()?, Vec::new());
    for number in 0..messages {
        delays.extend(spread(number).await?);
    }
    let cpu = cpu_time()?.saturating_sub(before);
    if delays.len() != messages * (count - 1) {
        return Err("a copy was delivered".into());
    }
    let mut links = 0;
    for node in &nodes {
        links += node.census().await?.mesh;
    }
    delays.sort();
    let [median, tail] = [50, 99].map(|percent| percentile(&delays, percent).unwrap_or_default().as_secs_f64());
    Ok([median, tail, cpu.as_secs_f64() / delays.len() as f64, links as f64 / count as f64])
}

pub(crate) async fn network<I: Implementation>(
    count: usize,
    on_message: impl Fn() + Clone + Send + 'static,
) -> Result<Vec<I>, Failure> {
    let mut started = Vec::new();
    for _ in 0..count {
        started.push(I::start(1, on_message.clone()).await?);
        // Spreads the heartbeats, which in rust-libp2p follow the start.
        sleep(HEARTBEAT / u32::try_from(count)?).await;
    }
    let (nodes, addresses): (Vec<I>, Vec<String>) = started.into_iter().unzip();
    // Long links come first: both implementations graft their first peers, and short links alone make long paths.
    for (links, distance) in (1..).zip(DISTANCES.into_iter().rev().filter(|distance| 2 * distance < count)) {
        for (number, node) in nodes.iter().enumerate() {
            node.dial(&addresses[(number + distance) % count]).await?;
        }
        for node in &nodes {
            node.wait_for(2 * links, 2 * links).await?;
        }
    }
    Ok(nodes)
}
