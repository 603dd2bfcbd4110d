//! Counters of a connection.

use alloc::{boxed::Box, vec::Vec};
use core::time::Duration;

use crate::{ProtocolId, yamux};

/// Maximum number of protocols that a connection counts separately. Further ones appear only in the totals. Stops an
/// endless supply of new protocols from filling memory.
pub const MAX_COUNTED_PROTOCOLS: usize = 32;

/// Counters of one connection since it was created.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Stats {
    /// Bytes taken from the transport, handshake and overhead included.
    pub bytes_received: u64,
    /// Bytes handed to the transport, handshake and overhead included.
    pub bytes_sent: u64,
    /// Records opened.
    pub records_received: u64,
    /// Records sealed.
    pub records_sent: u64,
    /// Current number of live streams, inbound and outbound.
    pub streams: usize,
    /// Streams that this end opened.
    pub streams_opened: u64,
    /// Streams that the peer opened and on which a protocol was agreed.
    pub streams_accepted: u64,
    /// Inbound and outbound streams on which no protocol was agreed.
    pub streams_refused: u64,
    /// Counters of the stream multiplexer; zero until the connection is open.
    pub yamux: yamux::SessionStats,
}

/// Traffic of one protocol on one connection, since the connection was created.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct ProtocolStats {
    /// The protocol.
    pub protocol: ProtocolId,
    /// Inbound and outbound streams on which the protocol was agreed.
    pub streams: u64,
    /// Bytes that this end has read.
    pub bytes_received: u64,
    /// Bytes that this end has written, including those still queued.
    pub bytes_sent: u64,
    /// Those of the streams that have not ended.
    #[cfg_attr(feature = "serde", serde(default))]
    pub open_streams: u64,
}

/// The counters of a connection at one moment, for its node's metrics.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    pub(crate) bytes_received: u64,
    pub(crate) bytes_sent: u64,
    pub(crate) protocols: Vec<ProtocolStats>,
    /// The latest round-trip time, with a number that tells it from earlier measurements.
    pub(crate) rtt: Option<(u32, Duration)>,
}

/// Bytes that the application has read and written on one stream.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Traffic {
    pub(super) received: u64,
    pub(super) sent: u64,
}

impl Traffic {
    pub(super) fn count_received(&mut self, bytes: usize) {
        self.received = self.received.saturating_add(u64::try_from(bytes).unwrap_or(u64::MAX));
    }

    pub(super) fn count_sent(&mut self, bytes: usize) {
        self.sent = self.sent.saturating_add(u64::try_from(bytes).unwrap_or(u64::MAX));
    }
}

/// Traffic of ended streams by protocol, in the order in which each protocol's first stream ended. A list, because
/// there are few and idle connections keep it, too.
#[derive(Clone, Debug, Default)]
pub(super) struct ProtocolCounters(Box<[ProtocolStats]>);

impl ProtocolCounters {
    pub(super) fn add(&mut self, protocol: &ProtocolId, traffic: Traffic, is_open: bool) {
        let listed = protocol.listed_form();
        let protocol = listed.as_ref().unwrap_or(protocol);
        let known = self.0.iter_mut().find(|stats| stats.protocol == *protocol);
        if let Some(stats) = known {
            stats.streams = stats.streams.saturating_add(1);
            stats.bytes_received = stats.bytes_received.saturating_add(traffic.received);
            stats.bytes_sent = stats.bytes_sent.saturating_add(traffic.sent);
            stats.open_streams = stats.open_streams.saturating_add(is_open.into());
        } else if self.0.len() < MAX_COUNTED_PROTOCOLS {
            let Traffic { received: bytes_received, sent: bytes_sent } = traffic;
            let open_streams = is_open.into();
            let protocol = protocol.clone();
            let stats = ProtocolStats { protocol, streams: 1, bytes_received, bytes_sent, open_streams };
            self.0 = [&*self.0, &[stats]].concat().into();
        }
    }

    pub(super) fn into_stats(self) -> Vec<ProtocolStats> {
        self.0.into()
    }

    pub(super) fn memory_used(&self) -> usize {
        size_of_val(&*self.0)
    }
}

/// The counters that the connection itself keeps.
#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) bytes_received: u64,
    pub(super) bytes_sent: u64,
    pub(super) records_received: u64,
    pub(super) records_sent: u64,
    pub(super) streams_opened: u64,
    pub(super) streams_accepted: u64,
    pub(super) streams_refused: u64,
}

impl Counters {
    /// Combines these counters with those of the session, if there is one.
    pub(super) fn stats(&self, streams: Option<usize>, yamux: Option<yamux::SessionStats>) -> Stats {
        Stats {
            bytes_received: self.bytes_received,
            bytes_sent: self.bytes_sent,
            records_received: self.records_received,
            records_sent: self.records_sent,
            streams: streams.unwrap_or_default(),
            streams_opened: self.streams_opened,
            streams_accepted: self.streams_accepted,
            streams_refused: self.streams_refused,
            yamux: yamux.unwrap_or_default(),
        }
    }
}
