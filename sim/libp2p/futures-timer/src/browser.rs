//! Delays on `setTimeout`, as in the original crate.

use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use gloo_timers::future::TimeoutFuture;
use send_wrapper::SendWrapper;

/// `setTimeout` fires at once if it is given more milliseconds than this.
const MAX_MILLIS: u128 = i32::MAX as u128;

/// A future that is ready once a duration has passed.
#[derive(Debug)]
pub struct Delay(SendWrapper<TimeoutFuture>);

impl Delay {
    /// Creates a delay that ends `duration` from now.
    pub fn new(duration: Duration) -> Self {
        let millis = duration.as_millis().min(MAX_MILLIS) as u32;
        Self(SendWrapper::new(TimeoutFuture::new(millis)))
    }

    /// Makes the delay end `duration` from now.
    pub fn reset(&mut self, duration: Duration) {
        *self = Self::new(duration);
    }
}

impl Future for Delay {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        Pin::new(&mut *self.0).poll(cx)
    }
}
