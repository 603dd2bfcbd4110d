//! Cubic, until the connection closes.
//!
//! quinn holds its last packet back while the congestion window is full and data waits. No acknowledgement can free
//! the window then, so the peer would learn of the close only by its silence.

use std::{
    any::Any,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};

use quinn_proto::{
    RttEstimator,
    congestion::{Controller, ControllerFactory, CubicConfig},
};

/// Builds the controller of one connection.
#[derive(Default)]
pub(crate) struct Congestion(AtomicBool);

impl Congestion {
    /// Lifts the window. A closed connection sends no more than a packet for each that it receives.
    pub(crate) fn close(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl ControllerFactory for Congestion {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        Box::new(UntilClosed(Arc::new(CubicConfig::default()).build(now, mtu), self))
    }
}

struct UntilClosed(Box<dyn Controller>, Arc<Congestion>);

impl Controller for UntilClosed {
    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, app_limited: bool, rtt: &RttEstimator) {
        self.0.on_ack(now, sent, bytes, app_limited, rtt);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost_bytes: u64) {
        self.0.on_congestion_event(now, sent, is_persistent, lost_bytes);
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.0.on_mtu_update(mtu);
    }

    fn window(&self) -> u64 {
        // The pacer, too, stands aside for more than 32 bits.
        if self.1.0.load(Ordering::Relaxed) { 1 << 32 } else { self.0.window() }
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self(self.0.clone_box(), self.1.clone()))
    }

    fn initial_window(&self) -> u64 {
        self.0.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
