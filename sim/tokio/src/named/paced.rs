//! Lets virtual time pass while a program yields in a loop.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker, ready},
    time::Duration,
};

use septa_driver::Runtime;

/// After this many yields in a row, [`BUSY_TIME`] passes. The program may be waiting for a timer or a peer.
const MAX_YIELDS: u32 = 16;
const BUSY_TIME: Duration = Duration::from_millis(1);

/// Runs the main future of a host, within a task of the simulator.
pub(super) async fn paced<F: Future>(runtime: &dyn Runtime, program: F) -> F::Output {
    let mut program = pin!(program);
    // Such a task keeps its waker.
    let task = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
    let flag = Arc::new(Flag { is_woken: AtomicBool::new(false), task });
    let waker = Waker::from(flag.clone());

    let mut rest = runtime.timer();
    let mut yields = 0;
    poll_fn(|cx| {
        if yields == MAX_YIELDS {
            ready!(rest.poll_expired(cx));
            yields = 0;
        }
        flag.is_woken.store(false, Ordering::Relaxed);
        let polled = program.as_mut().poll(&mut Context::from_waker(&waker));
        yields = if flag.is_woken.load(Ordering::Relaxed) { yields + 1 } else { 0 };
        if yields == MAX_YIELDS {
            rest.reset(Some(runtime.now().saturating_add(BUSY_TIME)));
        }
        polled
    })
    .await
}

struct Flag {
    is_woken: AtomicBool,
    task: Waker,
}

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Relaxed);
        self.task.wake_by_ref();
    }
}
