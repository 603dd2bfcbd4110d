//! The highest rate at which a mesh in one process delivers every message.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use septa_race_scenarios::Failure;
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    implementation::{Implementation, MESSAGE_LEN},
    latency::{HEARTBEAT, network},
};

/// The first rate, in messages a second.
const LOWEST: f64 = 200.0;
/// Factor from one rate to the next, until one fails.
const GROWTH: f64 = 1.5;
/// Further steps between the last two rates. They leave an uncertainty of 5 %.
const BISECTIONS: usize = 3;
/// Time by which the last delivery can follow a step. Without a limit, queues would hide a rate that is too high.
const GRACE: Duration = Duration::from_millis(100);

/// Returns the highest rate that was sustained for `step`, and at most `max`. The nodes publish in turn.
pub(crate) async fn run<I: Implementation>(count: usize, step: Duration, max: f64) -> Result<f64, Failure> {
    let delivered = Arc::new(AtomicUsize::new(0));
    let counter = delivered.clone();
    let nodes = network::<I>(count, move || _ = counter.fetch_add(1, Relaxed)).await?;
    sleep(HEARTBEAT * 3 / 2).await;

    let offer = async |rate: f64| {
        let (start, messages) = (Instant::now(), (rate * step.as_secs_f64()) as usize);
        let expected = delivered.load(Relaxed) + messages * (count - 1);
        for number in 0..messages {
            let due = start + Duration::from_secs_f64(number as f64 / rate);
            // A timer rounds up to a millisecond, even if it is due.
            if Instant::now() < due {
                sleep_until(due).await;
            }
            if Instant::now() > start + step + GRACE || nodes[number % count].publish(&[0; MESSAGE_LEN]).await.is_err()
            {
                return false;
            }
        }
        sleep_until(start + step + GRACE).await;
        delivered.load(Relaxed) == expected
    };
    let sustains = async |rate: f64| {
        let is_sustained = offer(rate).await;
        // Late messages and repairs must not count for the next step.
        let mut before = None;
        while !is_sustained && before.replace(delivered.load(Relaxed)) != before {
            sleep(HEARTBEAT * 3 / 2).await;
        }
        is_sustained
    };

    let (mut good, mut bad) = (0.0, LOWEST);
    while bad <= max && sustains(bad).await {
        (good, bad) = (bad, bad * GROWTH);
    }
    for _ in (0..BISECTIONS).filter(|_| max > LOWEST) {
        let middle = f64::midpoint(good, bad);
        *if sustains(middle).await { &mut good } else { &mut bad } = middle;
    }
    Ok(good)
}
