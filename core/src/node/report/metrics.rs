//! The statistics of a node as metrics.

use super::traffic::Traffic;
use crate::{
    metrics::{Metrics, Value},
    node::{Node, NodeStats},
};

impl Node {
    /// Adds the node's numbers. Traffic counts as far as the connections have [reported](Self::handle_usage) it.
    #[doc(hidden)]
    pub fn collect_metrics(&self, metrics: &mut Metrics) {
        let stats @ NodeStats { counters, .. } = self.stats();
        let mut add = |name, help, value: Value| metrics.add(name, help, &[], value);
        add("septa_known_peers", "Peers in the address book.", stats.known_peers.into());
        add("septa_persistent_peers", "Peers that the node keeps connected.", stats.persistent_peers.into());
        add("septa_tracked_peers", "Peers with a connection, a dial or a timer.", stats.tracked_peers.into());
        add("septa_connections", "Connections, including those being made or closed.", stats.connections.into());
        add("septa_connections_inbound", "Connections that the other end dialed.", stats.inbound.into());
        add("septa_connections_outbound", "Connections that this node dialed.", stats.outbound.into());
        add("septa_connections_open", "Connections that are open and not being closed.", stats.open.into());
        add(
            "septa_connections_pending_inbound",
            "Inbound connections in their handshake.",
            stats.pending_inbound.into(),
        );
        add("septa_dials_running", "Addresses that are being resolved, dialed or upgraded.", stats.dialing.into());
        add("septa_dials_queued", "Peers that wait to be dialed.", stats.queued.into());
        add("septa_bans", "Bans in force.", stats.bans.into());
        add("septa_dials_begun_total", "Dials started.", counters.dials_begun.into());
        add("septa_dials_succeeded_total", "Dials that led to an open connection.", counters.dials_succeeded.into());
        add("septa_dials_failed_total", "Dials of which every address failed.", counters.dials_failed.into());
        add("septa_connections_opened_total", "Connections that opened.", counters.connections_opened.into());
        add(
            "septa_connections_closed_total",
            "Connections that closed after opening.",
            counters.connections_closed.into(),
        );
        add(
            "septa_connections_failed_total",
            "Connections that closed before opening.",
            counters.connections_failed.into(),
        );
        add(
            "septa_connections_trimmed_total",
            "Open connections closed to make room.",
            counters.connections_trimmed.into(),
        );
        add("septa_pending_evicted_total", "Inbound handshakes aborted to make room.", counters.pending_evicted.into());
        add(
            "septa_closed_received_bytes_total",
            "Bytes received on closed connections.",
            counters.bytes_received.into(),
        );
        add("septa_closed_sent_bytes_total", "Bytes sent on closed connections.", counters.bytes_sent.into());
        add("septa_bans_begun_total", "Bans that began, manual and automatic.", counters.bans_begun.into());
        add("septa_book_evictions_total", "Peers evicted from the address book.", counters.book_evictions.into());
        add("septa_lost_events_total", "Events of the node dropped from a full queue.", counters.lost_events.into());
        add(
            "septa_dial_seconds",
            "Time from the start of a dial until a connection is open.",
            (&self.reports.dial_times).into(),
        );
        add(
            "septa_handshake_seconds",
            "Time from a connected transport until it is open.",
            (&self.reports.handshake_times).into(),
        );
        if let Some(expires_in) = self.certificate_expires_in() {
            add(
                "septa_certificate_expires_in_seconds",
                "Time until the certificate of /tls/ws expires; 0 while it is not valid.",
                expires_in.unwrap_or_default().into(),
            );
        }
        let refused = counters.refused;
        for (reason, count) in [
            ("banned", refused.banned),
            ("limit", refused.limit),
            ("duplicate", refused.duplicate),
            ("self_dial", refused.self_dial),
            ("cooldown", refused.cooldown),
            ("rate_limited", refused.rate_limited),
            ("shutting_down", refused.shutting_down),
        ] {
            let help = "Connections that this node refused.";
            metrics.add("septa_connections_refused_total", help, &[("reason", reason)], count);
        }
        for (reason, count) in self.reports.offences.with(&["invalid_message", "too_many_requests"]) {
            metrics.add("septa_reports_total", "Reports of peers that have misbehaved.", &[("reason", reason)], count);
        }
        for near in self.limits_near() {
            let labels = [("limit", near.name.option())];
            metrics.add("septa_limit_used", "Usage of each limit of which 80 % or more is used.", &labels, near.used);
            metrics.add("septa_limit_max", "Maximum of each limit of which 80 % or more is used.", &labels, near.limit);
        }

        let empty = Traffic::default();
        let traffic = self.reports.traffic.as_deref().unwrap_or(&empty);
        traffic.collect_metrics(&self.connections, metrics);
    }
}
