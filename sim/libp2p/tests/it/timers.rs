//! The patched futures-timer keeps the promises of the original, in a run and outside of one.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{self, Wake, Waker},
    time::{Duration, Instant},
};

use futures::FutureExt;
use futures_timer::Delay;
use septa::sim::Test;

#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::SeqCst);
    }
}

async fn check_delays(step: Duration) -> septa::Result<()> {
    let start = Instant::now();
    let mut delay = Delay::new(step);
    let _: &(dyn Send + Sync + Unpin) = &delay;
    (&mut delay).await;
    assert!(start.elapsed() >= step);
    assert_eq!((&mut delay).now_or_never(), Some(()), "it stays ready");
    assert_eq!(Delay::new(Duration::MAX).now_or_never(), None);

    for duration in [Duration::ZERO, step] {
        let woken = Arc::new(Woken::default());
        delay.reset(Duration::MAX);
        let polled = delay.poll_unpin(&mut task::Context::from_waker(&Waker::from(woken.clone())));
        assert!(polled.is_pending());

        delay.reset(duration);
        Delay::new(2 * step).await;
        assert!(woken.0.load(Ordering::SeqCst), "a reset keeps the waker");
    }
    Ok(())
}

#[test]
fn in_a_run_delays_follow_virtual_time() {
    Test::new().faults([]).client("client", |_| check_delays(Duration::from_secs(60))).check(0..1);
}

#[test]
fn outside_a_run_delays_follow_real_time_without_a_runtime() -> septa::Result<()> {
    futures::executor::block_on(check_delays(Duration::from_millis(20)))
}
