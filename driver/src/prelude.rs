//! The types that an application names, from this crate and from [`septa_core`].
//!
//! Every adapter re-exports them, so that an application depends on its adapter alone. Names that several modules use,
//! such as `Config`, are in the modules: [`node`], [`channel`], [`requests`], [`storage`].

pub use septa_core::{
    ExpectedPeer, Identity, InvalidPeerId, InvalidProtocolId, Multiaddr, PeerId, ProtocolId, PublicKey, Seed, SwarmKey,
    connection::{Config as ConnectionConfig, Congestion, DialSecurity, OwnHandshake, Security},
    crypto::Provider,
    trace::{Propagator, TraceContext},
};

#[cfg(feature = "cluster")]
pub use crate::cluster::{self, Cache, CacheOptions, Cluster, ClusterOptions};
#[cfg(feature = "content")]
pub use crate::content::{self, Content, ContentBuilder, ContentId};
#[cfg(feature = "dht")]
pub use crate::dht::{self, Dht};
#[cfg(feature = "gossip")]
pub use crate::mesh::{self, Mesh, MeshBuilder, Scoring, Topic, TopicOptions, TopicScoring, Verdict};
#[cfg(feature = "packages")]
pub use crate::registry::{self, Registry};
pub use crate::{CloseReason, EndpointBuilder, Limits, Priority, ReadError, RefuseReason, StreamId, WriteError};
pub use crate::{
    channel::{self, Channel, ChannelError, ChannelOptions, Epoch, Received, SendError, TrySendError},
    connection::{Connection, Stream},
    endpoint::{Endpoint, EndpointStats, Listener, expected_peer},
    error::{
        AcceptError, ConfigError, ConfigErrors, ConnectError, IdentifyError, ListenError, OpenStreamError, PerfError,
        PingError,
    },
    machine,
    metrics::{self, Metrics},
    nat::{self, Reachability},
    node::{
        self, Ban, DialError, Event, EventFilter, EventKind, InboundStream, IncomingStreams, Intent, Misbehaviour,
        Node, NodeBuilder, NodeLimits, OpenError, PeerError, PeerInfo, PeerState, Rate, ReachError, ShutDown,
        ShutdownError, Subscription, Undelivered, UndeliveredCause,
    },
    requests::{
        self, CircuitBreaker, InboundLimits, Request, RequestError, RequestOptions, Requests, RequestsError,
        RespondError,
    },
    runtime::Runtime,
    storage::{self, FileStorage, Storage},
    websocket,
};
