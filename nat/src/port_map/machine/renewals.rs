//! When each mapping is added again: at half of its lease, or once the router may have lost it.

use alloc::vec::Vec;
use core::{net::Ipv4Addr, time::Duration};

use septa_core::Instant;

use crate::port_map::message::Port;

/// Allows for the rounding of a router's uptime, and for delays (RFC 6886, section 3.6).
const UPTIME_TOLERANCE: Duration = Duration::from_secs(2);

#[derive(Default, Debug)]
pub(super) struct Renewals {
    /// At most one entry for each mapping. A mapping without one is due.
    times: Vec<(Port, Instant)>,
    external_ip: Option<Ipv4Addr>,
    /// The router's last uptime, and when it arrived.
    uptime: Option<(Duration, Instant)>,
}

impl Renewals {
    pub(super) fn time_of(&self, port: Port) -> Option<Instant> {
        self.times.iter().find(|(other, _)| *other == port).map(|(_, time)| *time)
    }

    /// Schedules a renewal, unless an earlier one is scheduled.
    pub(super) fn schedule(&mut self, port: Port, time: Instant) {
        let time = self.time_of(port).map_or(time, |scheduled| scheduled.min(time));
        self.remove(port);
        self.times.push((port, time));
    }

    pub(super) fn remove(&mut self, port: Port) {
        self.times.retain(|(other, _)| *other != port);
    }

    /// Makes all mappings due if the IP has changed, because the router's rules can be tied to the old one.
    pub(super) fn handle_external_ip(&mut self, ip: Ipv4Addr) {
        if self.external_ip.replace(ip) != Some(ip) {
            self.times.clear();
        }
    }

    /// Makes all mappings due if the uptime of a NAT-PMP router suggests a restart (RFC 6886, section 3.6).
    pub(super) fn handle_uptime(&mut self, now: Instant, uptime: Duration) {
        let Some((last, arrived)) = self.uptime.replace((uptime, now)) else { return };
        let elapsed = now.saturating_duration_since(arrived);
        let expected = last.saturating_add(elapsed.saturating_mul(7).checked_div(8).unwrap_or_default());

        // The RFC's comparison misses a restart that closely follows another.
        let has_just_started = uptime <= elapsed.saturating_add(UPTIME_TOLERANCE);
        if has_just_started || uptime.saturating_add(UPTIME_TOLERANCE) < expected {
            self.times.clear();
        }
    }
}
