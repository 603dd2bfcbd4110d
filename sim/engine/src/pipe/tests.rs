use septa_core::Seed;

use super::*;
use crate::schedule::Order;

const NOW: Instant = Instant::EPOCH;

/// Returns a pipe without latency, and its sink.
fn pipe() -> (Pipe, Arc<Sink>) {
    let mut seed = Seed::from_bytes([1; 32]);
    let schedule = Arc::new(Schedule::new(Order::Fifo, seed.child("schedule")));
    let sink = Arc::new(Sink::new(schedule.clone()));
    let common = Common { schedule, sink: sink.clone(), options: LinkOptions::default(), unevenness: Arc::default() };
    (Pipe::new(Arc::new(common), (1, 2), LazyRng::new(seed.child("pipe"))), sink)
}

fn stall(number: u64) -> Option<StallId> {
    Some(StallId { number, kind: FaultKind::Stall })
}

fn stalls(sink: &Sink) -> u64 {
    sink.faults_fired().get(&FaultKind::Stall).copied().unwrap_or(0)
}

/// The first stall delays a writer that stops waiting before the stall ends.
#[test]
fn the_end_of_a_stall_does_not_make_another_one_forgotten() {
    let (mut pipe, sink) = pipe();
    pipe.stall(stall(1));
    pipe.await_hangup(Waker::noop(), NOW);
    pipe.close(NOW);
    assert_eq!(stalls(&sink), 1);
    pipe.forget_writer();
    pipe.stall(stall(2));
    pipe.resume(stall(1), NOW);
    assert_eq!(stalls(&sink), 1);
    pipe.await_hangup(Waker::noop(), NOW);
    assert_eq!(stalls(&sink), 2);
}
