//! Creates a host from one identity and one seed.

use alloc::{boxed::Box, string::String, vec::Vec};
use core::fmt;

use super::{Heap, Host};
#[cfg(feature = "aws-lc-rs")]
use crate::crypto::{AwsLc as DefaultForNoise, AwsLc as DefaultForTls};
#[cfg(not(feature = "aws-lc-rs"))]
use crate::crypto::{NoiseOnly as DefaultForNoise, RustCrypto as DefaultForTls};
use crate::{
    Identity, Instant, InvalidConfig, Multiaddr, ProtocolId, Seed, SwarmKey,
    connection::{self, Congestion},
    crypto::Provider,
    node::{self, Node, Restored, Snapshot, WallTime},
    noise::Credentials,
    protocol::identify::MAX_TEXT_LEN,
    sync::Arc,
    tls::Handshaker,
};

/// The settings of a new [`Host`]. Each has a default.
#[must_use]
pub struct HostBuilder {
    identity: Arc<Identity>,
    seed: Seed,
    config: node::Config,
    connection_config: connection::Config,
    served: Vec<ProtocolId>,
    provider: Option<Arc<dyn Provider>>,
    tls: Option<Arc<dyn Handshaker>>,
    congestion: Option<Congestion>,
    protocol_version: Option<String>,
    noise_protocol: ProtocolId,
    swarm_key: Option<SwarmKey>,
    dialable: Option<fn(&Multiaddr) -> bool>,
    /// The error is the heap that would do.
    heap: Option<Result<Heap, usize>>,
}

/// The host was not created.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// The settings of the node are invalid.
    #[error(transparent)]
    Config(#[from] InvalidConfig),
    /// [`max_heap`](HostBuilder::max_heap) has no room for one connection.
    #[error("max_heap is too small for a connection; raise it to {needed} bytes, and further for each machine")]
    HeapTooSmall {
        /// The least that works, in bytes.
        needed: usize,
    },
    /// [`max_heap`](HostBuilder::max_heap) is combined with a setting that would let peers exceed it.
    #[error("max_heap cannot bound the memory of {setting}; leave one of the two out")]
    UnboundedSetting {
        /// The setting.
        setting: &'static str,
    },
    /// The protocol version is longer than the 256 bytes that peers keep.
    #[error("the protocol version has {len} bytes; at most 256 are kept by peers")]
    ProtocolVersionTooLong {
        /// Its length in bytes.
        len: usize,
    },
}

impl Host {
    /// Starts configuring a host that proves `identity` to its peers.
    ///
    /// All session keys derive from `seed`. Outside of tests, it must be secret, unpredictable and new at each start.
    pub fn builder(identity: impl Into<Arc<Identity>>, seed: Seed) -> HostBuilder {
        HostBuilder {
            identity: identity.into(),
            seed,
            config: node::Config::default(),
            connection_config: connection::Config::default(),
            served: Vec::new(),
            provider: None,
            tls: None,
            congestion: None,
            protocol_version: None,
            noise_protocol: connection::NOISE,
            swarm_key: None,
            dialable: None,
            heap: None,
        }
    }
}

impl HostBuilder {
    /// Lets peers open streams for a protocol, in addition to those of the connection settings.
    ///
    /// [`Event::Accepted`](super::Event::Accepted) reports each such stream. Default: none.
    pub fn serve(mut self, protocol: ProtocolId) -> Self {
        self.served.push(protocol);
        self
    }

    /// Replaces the settings for dialing, admission and the address book. Default: [`node::Config::default`].
    pub fn config(mut self, config: node::Config) -> Self {
        self.config = config;
        self
    }

    /// Replaces the settings of every connection. Default: [`connection::Config::default`].
    pub fn connection_config(mut self, config: connection::Config) -> Self {
        self.connection_config = config;
        self
    }

    /// Sets the [filter](Node::set_dialable) for the addresses that the event loop can dial. Default: none.
    pub fn dialable(mut self, is_dialable: fn(&Multiaddr) -> bool) -> Self {
        self.dialable = Some(is_dialable);
        self
    }

    /// Sets the cryptography. Default: `AwsLc` with the feature `aws-lc-rs`, and `RustCrypto` without it.
    pub fn provider(mut self, provider: Arc<dyn Provider>) -> Self {
        self.provider = Some(provider);
        self
    }

    /// Adds TLS beside Noise. `tls` is a `septa_tls::Tls` with the identity of the host. Default: only Noise.
    pub fn tls(mut self, tls: Arc<dyn Handshaker>) -> Self {
        self.provider.get_or_insert_with(|| shared(DefaultForTls));
        self.tls = Some(tls);
        self
    }

    /// Sets the protocol version that identify reports, unless [`Host::announce`] names another. Default: none.
    pub fn protocol_version(mut self, version: &str) -> Self {
        self.protocol_version = Some(version.into());
        self
    }

    /// Sets the name under which Noise is negotiated, for a network that has its own.
    ///
    /// Any other name than `/noise` turns TLS and QUIC off, which would let in the nodes of other networks. The name is
    /// no secret. Default: `/noise`.
    pub fn noise_protocol(mut self, name: ProtocolId) -> Self {
        self.noise_protocol = name;
        self
    }

    /// Joins a private network: every connection, also a relayed one, is encrypted with `key` before its handshake.
    ///
    /// That turns QUIC off, which cannot use such a key. Default: none.
    #[doc(alias("pnet", "psk", "PrivateNetwork"))]
    pub fn swarm_key(mut self, key: SwarmKey) -> Self {
        self.swarm_key = Some(key);
        self
    }

    /// Chooses the congestion control. The host applies it to QUIC.
    ///
    /// TCP sockets belong to the event loop, which reads the choice from [`Host::congestion`]. Default: none.
    pub fn congestion(mut self, congestion: Congestion) -> Self {
        self.congestion = Some(congestion);
        self
    }

    /// Bounds the heap of the host, whatever peers send.
    ///
    /// The event loop should read no more than [`Host::recv_room`]. At the bound, the host stops reading, and refuses
    /// further streams and connections. A connection that cannot go on closes with
    /// [`HeapLimit`](connection::CloseReason::HeapLimit).
    ///
    /// That happens if input has found no room for 60 s, if a record cannot fit even without other connections, if the
    /// loop passes input beyond `recv_room` that does not fit, or if a handshake exceeds 2,000 bytes. A peer's stream
    /// without room is reset with code 0x1002, and the host's own `open` is blocked. For a new socket, the host first
    /// forgets closed connections that are still unread. If a dial finds no room even then, the newest inbound
    /// connection is closed for the next attempt.
    ///
    /// The bound covers the host and its node, connections with Noise over a byte stream, and the channels and requests
    /// that it [runs](Host::run). Those get lower limits: on a small host, messages of 512 bytes, one peer, and a queue of
    /// 512 bytes that includes unacknowledged messages. If you have set `max_message_len`, `max_peers`, `max_answering` or
    /// `watermarks`, the host reserves room for that instead. Other limits that are too high are lowered.
    ///
    /// These limits hold below 256 KiB, and most then grow with the square root of the heap:
    ///
    /// * A channel queues 8 messages, hands back one queue's worth, and remembers 2 sessions for each peer. When it
    ///   closes, it keeps only the messages that it has read from its streams.
    /// * Requests queue 4 messages or 256 bytes. `max_answering` is 2, and also limits `max_pending`. They serve twice
    ///   as many inbound streams as `max_peers`.
    /// * The send quota and a `Transmit` have 1 KiB.
    /// * The node runs 2 dials. It remembers 1 cooldown, and 4 each of bans, scores and totals of departed peers. It
    ///   does not tell networks apart, so only the overall rates apply.
    ///
    /// The host asks each peer for records and windows of 1 KiB. A Septa node follows that without any setting, so a
    /// slow reader holds back only its own stream. Other implementations ignore it, as do releases of Septa that lack
    /// `max_heap`. Their small messages always pass. Their bulk data comes in records of up to 64 KiB, or 16 KiB from
    /// Septa, and each needs that much room at once. A slow reader then holds back the whole connection, and the peer's
    /// keep-alive can end it.
    ///
    /// The host answers identify, but does not ask for it. So it has no [`remote_info`](Host::remote_info), and learns
    /// no addresses from peers. It takes no identify pushes either.
    ///
    /// The bound does not cover:
    ///
    /// * the allocator's overhead and fragmentation;
    /// * the application's own data: messages and events that it has taken, requests that wait to be sent, the part of a
    ///   [`Host::write`] beyond the send quota, each kept peer after the first, identify information beyond 1 KiB, and
    ///   the results of queries such as metrics;
    /// * other machines, and the state of zstd;
    /// * QUIC, WebSocket and relays, none of which a peer can turn on.
    ///
    /// [`build`](Self::build) fails if `bytes` is too small, and with [`tls`](Self::tls), a
    /// [swarm key](Self::swarm_key) or an [application handshake](connection::HandshakeMode::Application). The feature
    /// `mio` always speaks TLS, so it refuses this setting. Default: none.
    #[doc(alias("memory", "max_memory", "RAM"))]
    pub fn max_heap(mut self, bytes: usize) -> Self {
        self.heap = Some(Heap::new(bytes));
        self
    }

    /// Creates the host, with an empty address book.
    ///
    /// # Errors
    /// The settings are invalid.
    pub fn build(mut self, now: Instant) -> Result<Host, BuildError> {
        let node = Node::new(self.node_config(), self.identity.peer_id(), now, self.seed.child("node"))?;
        self.assemble(now, node)
    }

    /// Creates the host with the address book and the bans of a [snapshot](Node::snapshot). See [`Node::restored`].
    ///
    /// # Errors
    /// The settings are invalid.
    pub fn restore(mut self, now: Instant, snapshot: Snapshot, wall: WallTime) -> Result<(Host, Restored), BuildError> {
        let seed = self.seed.child("node");
        let (node, restored) = Node::restored(self.node_config(), self.identity.peer_id(), now, seed, snapshot, wall)?;
        Ok((self.assemble(now, node)?, restored))
    }

    fn node_config(&self) -> node::Config {
        let mut config = self.config.clone();
        if let Some(Ok(heap)) = &self.heap {
            heap.limit_node(&mut config);
        }
        config
    }

    fn assemble(mut self, now: Instant, mut node: Node) -> Result<Host, BuildError> {
        let heap = self.heap.transpose().map_err(|needed| BuildError::HeapTooSmall { needed })?;
        if heap.is_some() && self.tls.is_some() {
            return Err(BuildError::UnboundedSetting { setting: "tls" });
        }
        if heap.is_some() && self.connection_config.handshake != connection::HandshakeMode::Automatic {
            return Err(BuildError::UnboundedSetting { setting: "an application handshake" });
        }
        if heap.is_some() && self.swarm_key.is_some() {
            return Err(BuildError::UnboundedSetting { setting: "swarm_key" });
        }
        if let Some(version) = self.protocol_version.as_ref().filter(|version| version.len() > MAX_TEXT_LEN) {
            return Err(BuildError::ProtocolVersionTooLong { len: version.len() });
        }

        let provider = self.provider.unwrap_or_else(|| shared(DefaultForNoise));
        let mut credentials = Credentials::new(&self.identity, provider, self.seed.child("noise"))
            .with_noise_protocol(self.noise_protocol);
        if let Some(key) = self.swarm_key {
            credentials = credentials.with_swarm_key(key);
        }
        if let Some(tls) = self.tls {
            credentials = credentials.with_tls(tls);
        }

        if let Some(is_dialable) = self.dialable {
            node.set_dialable(is_dialable);
        }

        let mut config = self.connection_config;
        config.protocols = config.protocols.iter().chain(&self.served).cloned().collect();
        let mut host = Host::new(node, config, Arc::new(credentials), now, self.seed.child("host"))?;
        host.congestion = self.congestion;
        if let (Some(builtins), Some(version)) = (&mut host.builtins, self.protocol_version) {
            builtins.info.protocol_version = Some(version.clone());
            builtins.protocol_version = Some(version);
        }
        if let Some(heap) = heap {
            host.bound_heap(heap);
        }
        Ok(host)
    }
}

/// Goes through a box, because [`Arc`] does not coerce to a trait object on every target.
fn shared(provider: impl Provider + 'static) -> Arc<dyn Provider> {
    let boxed: Box<dyn Provider> = Box::new(provider);
    Arc::from(boxed)
}

impl fmt::Debug for HostBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HostBuilder")
            .field("peer", &self.identity.peer_id())
            .field("config", &self.config)
            .field("connection_config", &self.connection_config)
            .field("serve", &self.served)
            .field("congestion", &self.congestion)
            .field("protocol_version", &self.protocol_version)
            .field("noise_protocol", &self.noise_protocol)
            .field("swarm_key", &self.swarm_key)
            .field("dialable", &self.dialable)
            .finish_non_exhaustive()
    }
}
