//! Delays on the clock of a simulated host, or else on a timer thread.

use std::{
    fmt,
    pin::Pin,
    sync::{Mutex, OnceLock, PoisonError},
    task::{Context, Poll, Waker, ready},
    time::{Duration, Instant},
};

/// Longer delays are cut to these 30 years, because adding `Duration::MAX` to an `Instant` panics.
const MAX_DELAY: Duration = Duration::from_secs(30 * 365 * 86_400);

type Sleep = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Only a program that links septa-sim-libp2p sets this.
static SIMULATOR: OnceLock<fn(Duration) -> Option<Sleep>> = OnceLock::new();

/// A future that is ready once a duration has passed, and stays ready until it is [reset](Self::reset).
pub struct Delay(Timer);

enum Timer {
    Real(original::Delay),
    /// The mutex is never locked. It makes a `Delay` `Sync`, as the original is.
    Simulated(Box<Mutex<Simulated>>),
}

struct Simulated {
    /// `None` once it has ended.
    sleep: Option<Sleep>,
    waker: Option<Waker>,
}

impl Delay {
    /// Creates a delay that ends `duration` from now.
    pub fn new(duration: Duration) -> Self {
        let duration = duration.min(MAX_DELAY);
        if let Some(simulator) = SIMULATOR.get()
            && let Some(sleep) = simulator(duration)
        {
            let simulated = Simulated { sleep: Some(sleep), waker: None };
            return Self(Timer::Simulated(Box::new(Mutex::new(simulated))));
        }
        Self(Timer::Real(original::Delay::new(duration)))
    }

    /// Makes the delay end `duration` from now. A task that waits for it is woken then, without another poll.
    pub fn reset(&mut self, duration: Duration) {
        match &mut self.0 {
            Timer::Real(delay) => delay.reset(Instant::now() + duration.min(MAX_DELAY)),
            Timer::Simulated(simulated) => {
                let waker = simulated.get_mut().unwrap_or_else(PoisonError::into_inner).waker.take();
                *self = Self::new(duration);

                let Some(waker) = waker else { return };
                if Pin::new(self).poll(&mut Context::from_waker(&waker)).is_ready() {
                    waker.wake();
                }
            }
        }
    }

    /// Takes all later delays from `sleep`, unless it returns `None`. Returns true, which shows that the patch applies.
    #[doc(hidden)]
    pub fn simulate_with(sleep: fn(Duration) -> Option<Sleep>) -> bool {
        SIMULATOR.get_or_init(|| sleep);
        true
    }
}

impl Future for Delay {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        match &mut self.0 {
            Timer::Real(delay) => Pin::new(delay).poll(cx),
            Timer::Simulated(simulated) => simulated.get_mut().unwrap_or_else(PoisonError::into_inner).poll(cx),
        }
    }
}

impl Simulated {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(sleep) = &mut self.sleep {
            self.waker = Some(cx.waker().clone());
            ready!(sleep.as_mut().poll(cx));
            self.sleep = None;
            self.waker = None;
        }
        Poll::Ready(())
    }
}

impl fmt::Debug for Delay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Delay").finish()
    }
}
