//! Further types that the methods of nodes and hosts take or return. Most programs need not name them.

pub use septa_core::{
    ProtocolSet, SeedStream, SignedPeerRecord,
    channel::{Config as ChannelConfig, InboxStats, OutboxStats, Pushed, Watermarks},
    connection::{ProtocolStats, Security, Stats as ConnectionStats, StreamId as StreamNumber},
    crypto::{AeadKey, Provider as CryptoProvider, X25519Key},
    identity::Signature,
    metrics::{Family as MetricFamily, Value as MetricValue},
    multiaddr::{Location, Protocol as AddressPart, Protocols as AddressParts, Transport},
    node::{
        Backoff, Ban, BanSubject, DebugSnapshot, EventKind, KnownPeer, NodeStats, PeerInfo, PeerTotals, Prefix,
        Provenance, Scope,
    },
    peer_record::Format as PeerRecordFormat,
    protocol::{
        identify::Received as Identified,
        perf::{Progress as PerfProgress, Report as PerfReport},
    },
    requests::rpc::{ClientStats, ServerStats},
    trace::TraceContext,
    websocket::{Tls as WebSocketTls, TlsSession as WebSocketTlsSession},
    yamux::{Config as YamuxConfig, MemoryLimits, MemoryPool},
};
#[cfg(feature = "inspect")]
pub use septa_driver::inspect::InspectionSocket;
#[cfg(feature = "wss")]
pub use septa_driver::websocket::SystemTls;
#[cfg(feature = "async")]
pub use septa_driver::{
    node::{EventFilter, Health, InboundStream, IncomingStreams, NodeGuard, NodeLimits, Recollection},
    runtime::{
        Acceptor, BoxFuture, DefaultRoute, FileHandle, FileStat, FileSystem, FileWrite, InterfaceAddr, RecvMeta,
        Socket, SocketReader, SocketWriter, Timer, Transmit, UdpBind, UdpSocket,
    },
    storage::{Damage, Loaded, Recovered, UnreadLines, Update},
};
