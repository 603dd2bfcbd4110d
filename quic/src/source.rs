//! Chooses the source IP of a dialer whose socket is bound to every address.
//!
//! The system's choice changes when the machine gains an address, and not every peer follows. So the first IP stays.
//! While the peer is silent, datagrams are also sent from the system's choice, and the IP that gets a response wins.

use std::{net::IpAddr, time::Duration};

use quinn_proto::Connection;
use septa_core::{Instant, quic::Datagrams};

use crate::routes::Received;

/// A peer is silent if it acknowledges nothing for this time plus [`SILENT_RTTS`] round trips.
const MIN_SILENCE: Duration = Duration::from_millis(200);
const SILENT_RTTS: u32 = 2;

#[derive(Default)]
pub(crate) struct Source {
    /// `None` until the peer has responded, or if the socket does not report it.
    pub(crate) ip: Option<IpAddr>,
    acks_received: u64,
    /// The pings and stream frames that were sent before the last acknowledgement.
    frames_sent: u64,
    /// When the peer counts as silent, if an acknowledgement is due.
    silent_at: Option<Instant>,
    /// Whether a copy was sent since the last acknowledgement.
    is_probing: bool,
    copy: Option<(Datagrams, Vec<u8>)>,
}

impl Source {
    /// Passes a datagram to quinn. Only an authentic response can change the IP.
    pub(crate) fn receive(&mut self, quinn: &mut Connection, datagram: Received) {
        let can_change = self.ip.is_none() || self.is_probing;
        if !can_change || datagram.to.is_none() {
            return quinn.handle_event(datagram.event);
        }

        let before = quinn.stats().frame_rx;
        quinn.handle_event(datagram.event);
        let after = quinn.stats().frame_rx;
        if after.acks > before.acks || after.path_challenge > before.path_challenge {
            self.ip = datagram.to;
        }
    }

    /// Ends the silence if a batch of datagrams had an acknowledgement.
    pub(crate) fn after_receive(&mut self, quinn: &Connection) {
        let stats = quinn.stats();
        if stats.frame_rx.acks > self.acks_received {
            self.acks_received = stats.frame_rx.acks;
            self.frames_sent = stats.frame_tx.ping + stats.frame_tx.stream;
            self.silent_at = None;
            self.is_probing = false;
        }
    }

    /// Sets the source of the datagrams at the front of `buffer`, and copies the first if the peer is silent.
    pub(crate) fn send(&mut self, now: Instant, quinn: &Connection, datagrams: &mut Datagrams, buffer: &[u8]) {
        if self.ip.is_none() {
            return;
        }
        datagrams.local_ip = self.ip;

        let Some(silent_at) = self.silent_at else {
            let sent = quinn.stats().frame_tx;
            if sent.ping + sent.stream > self.frames_sent {
                self.silent_at = Some(now.saturating_add(MIN_SILENCE + quinn.rtt() * SILENT_RTTS));
            }
            return;
        };
        if silent_at <= now
            && let Some(first) = datagrams.split(buffer).next()
        {
            let mut copy = Datagrams::new(datagrams.socket, datagrams.remote, first.len());
            copy.ecn = datagrams.ecn;
            self.copy = Some((copy, first.to_vec()));
            self.is_probing = true;
        }
    }

    /// Writes the copy to `out`. If the original has arrived, the peer drops it as a duplicate.
    pub(crate) fn poll_copy(&mut self, out: &mut [u8]) -> Option<Datagrams> {
        let (datagrams, data) = self.copy.take()?;
        out.get_mut(..data.len())?.copy_from_slice(&data);
        Some(datagrams)
    }
}
