//! Settings.

use alloc::format;

use septa_core::{InvalidProtocolId, ProtocolId};

/// Settings of a [`Kademlia`](super::Kademlia).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// The protocol. Networks that share it merge as soon as two of their nodes meet. Required.
    pub protocol: ProtocolId,
    /// Whether the node answers requests. Default: [`Mode::Server`].
    pub mode: Mode,
    /// Maximum number of running queries of the application; 0 counts as 1. Each holds up to 512 candidates.
    /// Default: 32.
    pub max_queries: usize,
    /// Maximum number of open requests to peers; 0 counts as 1. Each can cost a connection. Default: 256.
    #[doc(alias = "max_requests")]
    pub max_questions: usize,
    /// Maximum number of keys that this node provides, and of values that it republishes. Each costs a lookup every
    /// 22 hours. Default: 1000.
    pub max_own_keys: usize,
    /// Maximum number of stored pairs of a key and a provider. Stops a crowd from filling memory.
    ///
    /// One provider can use all free room. In a full store, a new record displaces one of the provider that has the
    /// most, but never one of a provider with at most 1000.
    ///
    /// Default: 100000.
    pub max_records: usize,
    /// Maximum number of providers stored for a key. The oldest stay, so a flood displaces no active one.
    ///
    /// Only a disconnected provider that has not renewed its record for 26 hours gives way. Default: 100.
    pub max_records_per_key: usize,
    /// Maximum number of keys stored for a provider, even while the store has room. Default: no limit.
    pub max_records_per_peer: usize,
}

impl Config {
    /// The defaults for the protocol `/<network>/kad/1.0.0`.
    ///
    /// For the public network `ipfs`, the mode is [`Mode::Client`]: its servers must speak TLS and store values.
    ///
    /// # Errors
    /// See [`InvalidNetwork`].
    pub fn new(network: &str) -> Result<Self, InvalidNetwork> {
        // Other implementations take a prefix with a slash, or the whole protocol.
        let network = network.strip_suffix("/kad/1.0.0").unwrap_or(network).trim_matches('/');
        if !(1..=100).contains(&network.len()) || !network.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(InvalidNetwork);
        }
        Self::for_protocol(&format!("/{network}/kad/1.0.0")).map_err(|_| InvalidNetwork)
    }

    /// Works like [`new`](Self::new) for a protocol of any name, such as `/kameo/registry/1.0.0`.
    ///
    /// # Errors
    /// See [`InvalidProtocolId`].
    #[doc(alias = "V1ProtocolOverride")]
    pub fn for_protocol(protocol: &str) -> Result<Self, InvalidProtocolId> {
        Ok(Self {
            protocol: ProtocolId::new(protocol)?,
            mode: if protocol == "/ipfs/kad/1.0.0" { Mode::Client } else { Mode::Server },
            max_queries: 32,
            max_questions: 256,
            max_own_keys: 1000,
            max_records: 100_000,
            max_records_per_key: 100,
            max_records_per_peer: usize::MAX,
        })
    }
}

/// A node's part in the network.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// Asks and answers. Others add the node to their tables once it listens.
    ///
    /// Behind NAT it refuses public peers, like a client, until it has a public address or one of them has dialed it.
    Server,
    /// Only asks. For public networks, and for nodes that are short-lived or cannot be dialed.
    Client,
}

/// The name of a network is empty, too long, or not printable ASCII.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the name of a network has 1 to 100 printable ASCII characters and no spaces")]
pub struct InvalidNetwork;

septa_core::error_codes!(InvalidNetwork {
    _ => ("invalid_argument", false),
});
