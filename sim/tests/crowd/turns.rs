//! Polite clients do the same jobs before, with and after the crowd.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use septa_sim::Failed;

use crate::{
    clients,
    heap::Heap,
    jobs::Times,
    scale::{KIB, MIB},
    server::Options,
    stage::Stage,
};

/// The time in which the crowd fills the server's queues.
const FILL_TIME: Duration = Duration::from_secs(5);
/// Enough to notice a silent peer, and for the server to read what is in its inbox.
const RECOVERY: Duration = Duration::from_secs(120);
/// Bytes that each departed client can leave in the simulator and in the server's tables.
const LEFT_BY_CLIENT: usize = 16 * KIB;
/// The number of steps between two samples of the heap.
const SAMPLE_STEPS: u64 = 16;

pub(crate) fn play(stage: &mut Stage<'_>) -> Result<(), Failed> {
    let run = stage.run;
    let heap = Heap::new(stage.client_memory.clone());
    let peak = watch(stage, heap.clone());
    let server = stage.start_server(Options::default());
    let alone = Times::measure(stage, &server, "alone")?;

    let crowd = clients::arrive(stage, &server)?;
    run.simulation.run_for(FILL_TIME)?;
    Times::measure(stage, &server, "in the crowd")?.check_against(&alone, "polite clients get their turns")?;

    let allowed = MIB + crowd.len() * LEFT_BY_CLIENT;
    for client in crowd {
        client.leave();
    }
    run.eventually("no queue stays long", RECOVERY, || match (server.state().handlers, heap.growth()) {
        (0, left) if left <= allowed => Ok(()),
        (handlers, left) => Err(format!("{handlers} handlers and {left} bytes are left")),
    })?;
    println!("the heap peaked at {} of {} MiB", peak.load(Relaxed) / MIB, stage.scale.documented_memory() / MIB);

    Times::measure(stage, &server, "after the crowd")?.check_against(&alone, "the server recovers")
}

/// Fails the run when the heap exceeds the documented figure. Returns its peak.
fn watch(stage: &Stage<'_>, heap: Heap) -> Arc<AtomicUsize> {
    let limit = stage.scale.documented_memory();
    let peak = Arc::new(AtomicUsize::new(0));
    let shared = peak.clone();
    stage.run.simulation.add_invariant("the heap stays below the documented figure", SAMPLE_STEPS, move |_| {
        let used = heap.growth();
        shared.fetch_max(used, Relaxed);
        if used <= limit { Ok(()) } else { Err(format!("{} of {} MiB", used / MIB, limit / MIB)) }
    });
    peak
}
