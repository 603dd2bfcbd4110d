//! One of quinn's congestion controllers, whose window can be lifted for a close or a probe.
//!
//! quinn holds its last packet back while the congestion window is full and data waits. No acknowledgement can free
//! the window then, so the peer would learn of the close only by its silence. After an outage, a ping would likewise
//! wait for a retransmission that has backed off.

use std::{
    any::Any,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Instant,
};

use quinn_proto::{
    RttEstimator,
    congestion::{BbrConfig, Controller, ControllerFactory, ControllerMetrics, CubicConfig},
};
use septa_core::connection::Congestion as Algorithm;

/// Builds the controller of one connection.
pub(crate) struct Congestion {
    algorithm: Option<Algorithm>,
    is_lifted: AtomicBool,
    acks: AtomicUsize,
}

impl Congestion {
    pub(crate) fn new(algorithm: Option<Algorithm>) -> Arc<Self> {
        Arc::new(Self { algorithm, is_lifted: AtomicBool::new(false), acks: AtomicUsize::new(0) })
    }

    /// Counts the ACK frames that acknowledged a new packet. A peer that hears nothing still repeats its old ones.
    pub(crate) fn acks(&self) -> u64 {
        self.acks.load(Ordering::Relaxed) as u64
    }

    /// Lifts or restores the window.
    pub(crate) fn set_lifted(&self, is_lifted: bool) {
        self.is_lifted.store(is_lifted, Ordering::Relaxed);
    }
}

impl ControllerFactory for Congestion {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let controller = match self.algorithm {
            // BBR draws the phase of its pacing gain from the system's randomness. quinn paces by the window alone, so
            // the draw changes no packet, and a simulation still repeats. A test checks that.
            Some(Algorithm::Bbr) => Arc::new(BbrConfig::default()).build(now, mtu),
            _ => Arc::new(CubicConfig::default()).build(now, mtu),
        };
        Box::new(Liftable(controller, self))
    }
}

struct Liftable(Box<dyn Controller>, Arc<Congestion>);

#[warn(clippy::missing_trait_methods, reason = "a default would hide the call from the wrapped controller")]
impl Controller for Liftable {
    fn on_sent(&mut self, now: Instant, bytes: u64, last_packet_number: u64) {
        self.0.on_sent(now, bytes, last_packet_number);
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, app_limited: bool, rtt: &RttEstimator) {
        self.0.on_ack(now, sent, bytes, app_limited, rtt);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, app_limited: bool, largest_acked: Option<u64>) {
        self.1.acks.fetch_add(1, Ordering::Relaxed);
        self.0.on_end_acks(now, in_flight, app_limited, largest_acked);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost_bytes: u64) {
        self.0.on_congestion_event(now, sent, is_persistent, lost_bytes);
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.0.on_mtu_update(mtu);
    }

    fn window(&self) -> u64 {
        // The pacer, too, stands aside for more than 32 bits.
        if self.1.is_lifted.load(Ordering::Relaxed) { 1 << 32 } else { self.0.window() }
    }

    fn metrics(&self) -> ControllerMetrics {
        self.0.metrics()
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
