//! One of quinn's congestion controllers, whose window can be lifted for a close or a probe.
//!
//! quinn holds its last packet back while the congestion window is full and data waits. No acknowledgement can free
//! the window then, so the peer would learn of the close only by its silence. After an outage, a ping would likewise
//! wait for a retransmission that has backed off.

use std::{
    any::Any,
    mem,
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
    /// See [`take_delivered`](Self::take_delivered).
    delivered: AtomicUsize,
}

impl Congestion {
    pub(crate) fn new(algorithm: Option<Algorithm>) -> Arc<Self> {
        Arc::new(Self {
            algorithm,
            is_lifted: AtomicBool::new(false),
            acks: AtomicUsize::new(0),
            delivered: AtomicUsize::new(0),
        })
    }

    /// Counts the ACK frames that acknowledged a new packet. A peer that hears nothing still repeats its old ones.
    pub(crate) fn acks(&self) -> u64 {
        self.acks.load(Ordering::Relaxed) as u64
    }

    /// Returns the bytes of the packets acknowledged since the last call, or `usize::MAX` if nothing is left to send.
    pub(crate) fn take_delivered(&self) -> usize {
        self.delivered.swap(0, Ordering::Relaxed)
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
        let is_bbr = self.algorithm == Some(Algorithm::Bbr);
        let cap = is_bbr.then(|| WindowCap { max: controller.initial_window() });
        Box::new(Liftable { controller, shared: self, cap, acked: 0 })
    }
}

/// Lets the window of BBR grow only while the sender uses it (RFC 9002, section 7.8).
///
/// During startup, quinn adds every acknowledged byte to the window, and light traffic never ends the startup. The
/// first bulk transfer on an old connection would then leave as one burst.
#[derive(Clone, Copy)]
struct WindowCap {
    max: u64,
}

impl WindowCap {
    /// The cap counts as used up to this multiple of the bytes in flight. BBR's own gain at startup is 2.89.
    const GAIN: u64 = 3;

    /// Grows as in slow start, at the end of an ACK frame that leaves `in_flight` bytes unacknowledged.
    fn grow(&mut self, acked: u64, in_flight: u64, app_limited: bool) {
        let used = in_flight.saturating_add(acked);
        // A sender that waits for the pacer can have little in flight, and still needs a wider window.
        if !app_limited || used.saturating_mul(Self::GAIN) >= self.max {
            self.max = self.max.saturating_add(acked);
        }
    }
}

struct Liftable {
    controller: Box<dyn Controller>,
    shared: Arc<Congestion>,
    /// Cubic needs none: it does not grow while the application limits the rate.
    cap: Option<WindowCap>,
    /// Bytes that the current ACK frame has acknowledged.
    acked: u64,
}

impl Liftable {
    fn capped_window(&self) -> u64 {
        let window = self.controller.window();
        self.cap.map_or(window, |cap| window.min(cap.max))
    }
}

#[warn(clippy::missing_trait_methods, reason = "a default would hide the call from the wrapped controller")]
impl Controller for Liftable {
    fn on_sent(&mut self, now: Instant, bytes: u64, last_packet_number: u64) {
        self.controller.on_sent(now, bytes, last_packet_number);
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, app_limited: bool, rtt: &RttEstimator) {
        self.controller.on_ack(now, sent, bytes, app_limited, rtt);
        self.acked = self.acked.saturating_add(bytes);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, app_limited: bool, largest_acked: Option<u64>) {
        self.shared.acks.fetch_add(1, Ordering::Relaxed);
        self.controller.on_end_acks(now, in_flight, app_limited, largest_acked);

        let acked = mem::take(&mut self.acked);
        if let Some(cap) = &mut self.cap {
            cap.grow(acked, in_flight, app_limited);
        }

        let is_drained = in_flight == 0 && app_limited;
        let delivered = self.shared.delivered.load(Ordering::Relaxed).saturating_add(acked as usize);
        self.shared.delivered.store(if is_drained { usize::MAX } else { delivered }, Ordering::Relaxed);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost_bytes: u64) {
        self.controller.on_congestion_event(now, sent, is_persistent, lost_bytes);
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.controller.on_mtu_update(mtu);
    }

    fn window(&self) -> u64 {
        // The pacer, too, stands aside for more than 32 bits.
        if self.shared.is_lifted.load(Ordering::Relaxed) { 1 << 32 } else { self.capped_window() }
    }

    fn metrics(&self) -> ControllerMetrics {
        let mut metrics = self.controller.metrics();
        metrics.congestion_window = self.capped_window();
        metrics
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self { controller: self.controller.clone_box(), shared: self.shared.clone(), ..*self })
    }

    fn initial_window(&self) -> u64 {
        self.controller.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
