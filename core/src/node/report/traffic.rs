//! Sums up the traffic of connections by transport, protocol and peer.
//!
//! A connection counts for itself, and the node adds what is new whenever it is told. So the sums never decrease, even
//! if a reading is overtaken by a later one.

use alloc::{collections::BTreeMap, vec::Vec};

use super::closes::Closes;
use crate::{
    Instant, PeerId, ProtocolId,
    collections::OrdMap,
    connection::{CloseReason, ProtocolStats, Usage},
    metrics::{Histogram, Metrics},
    multiaddr::Transport,
    node::{
        MessageCounts,
        connections::{entry::Entry, table::Connections},
    },
};

/// Maximum number of peers whose closed connections are remembered. Stops a flood of identities from filling memory.
/// At the limit, the peer whose last connection closed first is forgotten.
pub(crate) const MAX_PAST_PEERS: usize = 1024;
/// Maximum number of pairs of a protocol and a transport that are counted apart; the rest counts as `other`. Stops an
/// application that names protocols after its input from filling memory, and the monitoring's database.
pub(crate) const MAX_PROTOCOLS: usize = 256;

/// The traffic with one peer, over all its connections that have opened.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct PeerTotals {
    /// The number of those connections.
    pub connections: u64,
    /// Bytes received, including handshakes and overhead.
    pub bytes_received: u64,
    /// Bytes sent, including handshakes and overhead.
    pub bytes_sent: u64,
    /// Messages received: those of channels, requests and responses, and those of machines such as gossip, the DHT and
    /// a cluster. Ping, identify and the application's own streams count only as bytes.
    #[cfg_attr(feature = "serde", serde(default))]
    pub messages_received: u64,
    /// Messages of the same kinds that were handed to a connection. One that is sent again counts again.
    #[cfg_attr(feature = "serde", serde(default))]
    pub messages_sent: u64,
}

#[derive(Default, Debug)]
pub(crate) struct Traffic {
    /// By [`Way`].
    all: [Sums; WAYS.len()],
    /// A list, because there are few.
    protocols: Vec<(Option<ProtocolId>, Way, Sums)>,
    round_trips: Histogram,
    closes: Closes,
    /// Each with when its last connection closed. An index by that would double the memory, and save little beside a
    /// handshake.
    pub(super) past: OrdMap<PeerId, (Instant, PeerTotals)>,
}

/// The value of the label `transport`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Way {
    Tcp,
    Relay,
    Quic,
    WebSocket,
}

const WAYS: [(Way, &str); 4] =
    [(Way::Tcp, "tcp"), (Way::Relay, "relay"), (Way::Quic, "quic"), (Way::WebSocket, "websocket")];

impl Way {
    fn of(entry: &Entry) -> Self {
        match entry.endpoints.remote.transport() {
            _ if entry.is_relayed => Self::Relay,
            Some(Transport::Quic) => Self::Quic,
            Some(Transport::WebSocket | Transport::SecureWebSocket) => Self::WebSocket,
            Some(Transport::Tcp) | None => Self::Tcp,
        }
    }
}

#[derive(Default, Debug)]
struct Sums {
    received: u64,
    sent: u64,
    streams: u64,
}

impl Traffic {
    /// Adds what `usage` has beyond the connection's previous reading.
    pub(super) fn update(&mut self, entry: &mut Entry, usage: &Usage) {
        let way = Way::of(entry);
        let counted = entry.counted.get_or_insert_default();
        let Some(sums) = self.all.get_mut(way as usize) else { return };
        catch_up(&mut sums.received, &mut counted.bytes_received, usage.bytes_received);
        catch_up(&mut sums.sent, &mut counted.bytes_sent, usage.bytes_sent);
        if let Some((number, rtt)) = usage.rtt
            && counted.rtt.is_none_or(|(last, _)| last < number)
        {
            counted.rtt = usage.rtt;
            self.round_trips.observe(rtt);
        }

        for stats in &usage.protocols {
            if counted.protocols.iter().all(|known| known.protocol != stats.protocol) {
                counted.protocols.push(ProtocolStats { streams: 0, bytes_received: 0, bytes_sent: 0, ..stats.clone() });
            }

            let known = counted.protocols.iter_mut().find(|known| known.protocol == stats.protocol);
            let (Some(known), Some(sums)) = (known, self.of_protocol(&stats.protocol, way)) else { continue };
            catch_up(&mut sums.received, &mut known.bytes_received, stats.bytes_received);
            catch_up(&mut sums.sent, &mut known.bytes_sent, stats.bytes_sent);
            catch_up(&mut sums.streams, &mut known.streams, stats.streams);
            known.open_streams = stats.open_streams;
        }
    }

    pub(crate) fn collect_metrics(&self, connections: &Connections, metrics: &mut Metrics) {
        self.closes.collect_metrics(metrics);

        let transport = |way: Way| ("transport", WAYS.get(way as usize).map_or("", |(_, name)| name));
        let directions = |sums: &Sums| [(("direction", "in"), sums.received), (("direction", "out"), sums.sent)];
        for ((way, _), sums) in WAYS.into_iter().zip(&self.all) {
            for (direction, bytes) in directions(sums) {
                let help =
                    "Bytes of all connections, with overhead. Relayed ones also count on the relay's connection.";
                metrics.add("septa_bytes_total", help, &[direction, transport(way)], bytes);
            }
        }

        let mut open = BTreeMap::<&ProtocolId, u64>::new();
        for stats in connections.values().flat_map(|entry| &entry.counted).flat_map(|usage| &usage.protocols) {
            let count = open.entry(&stats.protocol).or_default();
            *count = count.saturating_add(stats.open_streams);
        }

        for (protocol, way, sums) in &self.protocols {
            let label = ("protocol", protocol.as_ref().map_or("other", ProtocolId::as_str));
            for (direction, bytes) in directions(sums) {
                let labels = [direction, label, transport(*way)];
                metrics.add("septa_stream_bytes_total", "Bytes read from and written to streams.", &labels, bytes);
            }
            metrics.add("septa_streams_total", "Streams on which the protocol was agreed.", &[label], sums.streams);
            let count = protocol.as_ref().and_then(|protocol| open.remove(protocol)).unwrap_or(0);
            metrics.add("septa_streams_open", "Streams that have not ended.", &[label], count);
        }

        for count in open.into_values() {
            metrics.add("septa_streams_open", "", &[("protocol", "other")], count);
        }

        let help = "Round trips of keep-alive pings: the latest of each connection at each collection, if it is new.";
        metrics.add("septa_round_trip_seconds", help, &[], &self.round_trips);
    }

    fn of_protocol(&mut self, protocol: &ProtocolId, way: Way) -> Option<&mut Sums> {
        let place = |all: &[(Option<ProtocolId>, Way, Sums)], key: Option<&ProtocolId>| {
            all.iter().position(|(protocol, other, _)| (protocol.as_ref(), *other) == (key, way))
        };
        let has_room = self.protocols.len() < MAX_PROTOCOLS || place(&self.protocols, Some(protocol)).is_some();
        let key = has_room.then_some(protocol);
        let index = place(&self.protocols, key).unwrap_or(self.protocols.len());
        if index == self.protocols.len() {
            self.protocols.reserve_exact(1);
            self.protocols.push((key.cloned(), way, Sums::default()));
        }
        self.protocols.get_mut(index).map(|(_, _, sums)| sums)
    }

    /// Counts the end of a connection, and keeps its totals for its peer.
    pub(crate) fn handle_closed(&mut self, now: Instant, entry: &Entry, reason: &CloseReason, max_peers: usize) {
        self.closes.count(reason, entry.since().is_some());

        let Some(peer) = entry.peer.filter(|_| entry.since().is_some()) else { return };
        let (_, mut totals) = self.past.remove(&peer).unwrap_or((now, PeerTotals::default()));
        totals.add(entry);
        if self.past.len() >= MAX_PAST_PEERS.min(max_peers)
            && let Some((&oldest, _)) = self.past.iter().min_by_key(|(_, (closed, _))| *closed)
        {
            self.past.remove(&oldest);
        }
        self.past.insert(peer, (now, totals));
    }
}

/// Raises `counted` to `current`, and `sum` by as much.
fn catch_up(sum: &mut u64, counted: &mut u64, current: u64) {
    *sum = sum.saturating_add(current.saturating_sub(*counted));
    *counted = current.max(*counted);
}

impl PeerTotals {
    pub(super) fn add(&mut self, entry: &Entry) {
        self.connections = self.connections.saturating_add(1);
        if let Some(usage) = &entry.counted {
            self.bytes_received = self.bytes_received.saturating_add(usage.bytes_received);
            self.bytes_sent = self.bytes_sent.saturating_add(usage.bytes_sent);
        }
        self.add_messages(entry.messages);
    }

    pub(super) fn add_messages(&mut self, messages: MessageCounts) {
        self.messages_received = self.messages_received.saturating_add(messages.received);
        self.messages_sent = self.messages_sent.saturating_add(messages.sent);
    }
}
