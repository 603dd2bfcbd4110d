//! The measured process. It answers each line of its input with a line of numbers, and ends with its input.

use std::{io, sync::Arc, time::Duration};

use septa_race_scenarios::{Failure, cpu_time};
use tokio::{sync::Semaphore, time::timeout};

use crate::{
    implementation::{Implementation, TIMEOUT},
    latency, rate,
};

struct Subject<I> {
    node: Option<I>,
    /// One permit for each delivered message, so that the main thread sleeps until the last one.
    delivered: Arc<Semaphore>,
    heap: Option<fn() -> usize>,
}

pub(crate) async fn serve<I: Implementation>(heap: Option<fn() -> usize>) -> Result<(), Failure> {
    let mut subject = Subject::<I> { node: None, delivered: Arc::new(Semaphore::new(0)), heap };
    for line in io::stdin().lines() {
        let numbers = timeout(TIMEOUT, subject.answer(&line?)).await??;
        println!("{}", numbers.iter().map(f64::to_string).collect::<Vec<_>>().join(" "));
    }
    Ok(())
}

impl<I: Implementation> Subject<I> {
    async fn answer(&mut self, line: &str) -> Result<Vec<f64>, Failure> {
        match (&line.split(' ').collect::<Vec<_>>()[..], &self.node) {
            (["start", topics], None) => {
                let delivered = self.delivered.clone();
                self.node = Some(I::start(topics.parse()?, move || delivered.add_permits(1)).await?.0);
            }
            (["dial", address], Some(node)) => node.dial(address).await?,
            (["peers", peers, subscriptions], Some(node)) => {
                node.wait_for(peers.parse()?, subscriptions.parse()?).await?
            }
            (["receive", count], _) => self.delivered.acquire_many(count.parse()?).await?.forget(),
            (["cpu"], _) if self.delivered.available_permits() > 0 => return Err("a copy was delivered".into()),
            (["cpu"], _) => return Ok(vec![cpu_time()?.as_secs_f64()]),
            (["heap"], _) => return Ok(vec![self.heap.ok_or("this program does not count")?() as f64]),
            (["latency", nodes, messages], None) => {
                return Ok(latency::run::<I>(nodes.parse()?, messages.parse()?).await?.into());
            }
            (["rate", nodes, millis, max], None) => {
                return Ok(vec![
                    rate::run::<I>(nodes.parse()?, Duration::from_millis(millis.parse()?), max.parse()?).await?,
                ]);
            }
            _ => return Err(format!("unexpected command: {line}").into()),
        }
        Ok(Vec::new())
    }
}
