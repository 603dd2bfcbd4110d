//! Clients offer three times the calls that the server's handlers can do.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use septa_core::node::Intent;
use septa_sim::Failed;

use crate::{
    server::{Options, Order},
    stage::{CALL_TIMEOUT, Client, Stage, unmet},
};

const ORDER: Order = Order { work: Duration::from_millis(200), response_len: 1 };
/// Until the queue is longer than the calls' timeout, any order of work is useful.
const WARM_UP: Duration = Duration::from_secs(25);
const WINDOW: Duration = Duration::from_secs(20);

pub(crate) fn play(stage: &mut Stage<'_>) -> Result<(), Failed> {
    let simulation = &stage.run.simulation;
    let max_handlers = stage.scale.max_handlers;
    let shares_stream = stage.draw(2) == 0;
    let server = stage.start_server(Options { shares_stream, max_handlers: Some(max_handlers) });

    let clients = 2 + stage.draw(4 * max_handlers);
    let interval = ORDER.work * clients as u32 / (3 * max_handlers as u32);
    let answered = Arc::new(AtomicUsize::new(0));
    for _ in 0..clients {
        let client = stage.client(&server, Intent::Persistent)?;
        client.spawn(call_steadily(client.clone(), interval, answered.clone()));
        simulation.run_for(stage.draw_time(interval))?;
    }

    simulation.run_for(WARM_UP)?;
    answered.store(0, Relaxed);
    simulation.run_for(WINDOW)?;

    let capacity = max_handlers * WINDOW.div_duration_f64(ORDER.work) as usize;
    let useful = answered.load(Relaxed);
    println!("{clients} clients got {useful} responses, of {capacity} possible");
    if useful * 10 < capacity * 9 {
        return Err(unmet("0.9 of the work is useful", format!("{useful} of {capacity} calls succeed")));
    }
    match server.state().most_handlers {
        most if most == max_handlers => Ok(()),
        most => Err(unmet("the stated number of handlers runs", format!("{most} of {max_handlers} did"))),
    }
}

/// Begins a call at each interval, whether or not the earlier ones have ended.
async fn call_steadily(client: Client, interval: Duration, answered: Arc<AtomicUsize>) {
    loop {
        let caller = client.clone();
        let answered = answered.clone();
        client.spawn(async move {
            if caller.requests.request(caller.server, ORDER.encode(0), CALL_TIMEOUT).await.is_ok() {
                answered.fetch_add(1, Relaxed);
            }
        });
        client.sleep(interval).await;
    }
}
