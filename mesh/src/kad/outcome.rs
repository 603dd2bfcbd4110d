//! Turns the events of a query into its result.

use alloc::vec::Vec;

use super::{Contact, Error, Event, Kademlia, Key, NotStored, QueryId};

/// Collects the events of one query. If it has found anything, its result is that instead of an error.
#[derive(Clone, Default, Debug)]
pub struct Outcome {
    found: Vec<Contact>,
    /// The query and whether it is complete. `None` until it has finished.
    end: Option<(QueryId, bool)>,
}

impl Outcome {
    /// Handles an event of the query.
    pub fn handle(&mut self, event: Event) {
        match event {
            Event::Found { contact, .. } => self.found.push(contact),
            Event::Finished { query, complete } => self.end = Some((query, complete)),
        }
    }

    /// Whether the last event has arrived.
    pub fn is_finished(&self) -> bool {
        self.end.is_some()
    }

    /// Returns the result of [`Kademlia::find`].
    ///
    /// # Errors
    /// See [`QueryError`]. A query that has not finished counts as closed.
    pub fn found(self, machine: &Kademlia) -> Result<Vec<Contact>, QueryError> {
        match self.end {
            _ if !self.found.is_empty() => Ok(self.found),
            Some((_, true)) => Ok(self.found),
            Some((query, false)) if !machine.is_closed(query) => Err(machine.lookup_failure()),
            _ => Err(QueryError::Closed),
        }
    }

    /// Returns the result of [`Kademlia::provide`] for `key`.
    ///
    /// # Errors
    /// No server can have stored it.
    pub fn provided(self, machine: &Kademlia, key: &Key) -> Result<Provided, QueryError> {
        let complete = matches!(self.end, Some((_, true)));
        match (self.found(machine), machine.not_stored(key)) {
            (Ok(servers), _) => Ok(Provided { servers: servers.len(), complete }),
            (Err(error @ QueryError::Closed), _) | (Err(error), None) => Err(error),
            (Err(_), Some(NotStored::NoAddress)) => Err(QueryError::NoAddress),
            (Err(_), Some(NotStored::Refused)) => Err(QueryError::Refused),
        }
    }
}

/// The outcome of providing a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Provided {
    /// Number of servers that were told an address and have not refused, from 1 to 20. The protocol has no receipt.
    pub servers: usize,
    /// Whether these are at least 15, or all that a smaller network has.
    pub complete: bool,
}

/// Why a query has no result.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum QueryError {
    /// The node is connected to no server of this network, and none has come within 5 s or answered within 10 s.
    #[error("no server of this DHT network has answered; {}", self.advice())]
    NoServers,
    /// The query has used up its 30 s or its requests, or half the servers of a get were silent. Another attempt may succeed.
    #[error("the DHT query gave up before the closest servers answered")]
    Incomplete,
    /// [`max_own_keys`](super::Config::max_own_keys) is reached.
    #[error(transparent)]
    Limit(#[from] Error),
    /// The DHT or its node was shut down. A put or an announcement that had begun may have reached servers.
    #[error("the DHT or its node was shut down")]
    Closed,
    /// No server has stored an announcement, because the node has no address that they could pass on.
    #[error(
        "no DHT server has stored the key, because this node has no address at which peers could reach it; {}",
        self.advice()
    )]
    NoAddress,
    /// The servers have reset an announcement, and do not name this node as a provider.
    #[error("{}", NotStored::Refused)]
    Refused,
    /// The servers have no validator for the key, find the value invalid or too long, or are full.
    #[error("no DHT server has accepted the value; {}", self.advice())]
    ValueRefused,
    /// A server has a better value, or all have confirmed the put but return another value.
    #[error("the DHT servers keep another value for this key; {}", self.advice())]
    Superseded,
    /// Some servers have stored or returned a value, but too few. A put is not undone.
    #[error("the value is on only {reached} of the {needed} DHT servers that the quorum needs; {}", self.advice())]
    NoQuorum {
        /// The number of those servers.
        reached: usize,
        /// The quorum.
        needed: usize,
    },
    /// The value of a put, or the only one that a get has found, is too long for this node.
    #[error("the value is longer than {max} bytes; {}", self.advice())]
    TooLong {
        /// See [`Values::max_len`](super::Values::max_len).
        max: usize,
    },
    /// This node's validator has rejected the value of a put. Nothing was sent.
    #[error("this node's own validator rejects the value")]
    InvalidValue,
    /// This node has validators, but none for the key. Nothing was sent.
    #[error("this node has no validator for the key; {}", self.advice())]
    NoValidator,
}

septa_core::error_hints!(QueryError {
    Self::NoServers => "connect to a server other than this node, with the same name of the network and the same swarm \
        key, if any; if one is connected, check whether it is overloaded",
    Self::Limit(error) => error.hint()?,
    Self::NoAddress => "it has to listen, and behind NAT it needs NodeBuilder::announce or NodeBuilder::relays",
    Self::ValueRefused => "a server other than this node needs room, a validator that accepts it, and no value that \
        ranks above it; only those from Dht::with_values or Config::run_with_values store any",
    Self::Superseded => "get that value, and put a valid one that ranks above it",
    Self::NoQuorum { .. } => "lower the quorum, which cannot exceed the number of copies, or add servers",
    Self::TooLong { .. } => "raise Values::max_len on all nodes",
    Self::NoValidator => "start the key with /NAME/ of a Values::namespace, or set Values::fallback",
});

septa_core::error_codes!(QueryError {
    Self::NoServers => ("not_connected", true),
    Self::Incomplete => ("timed_out", true),
    Self::Limit(error) => error.classify(),
    Self::Closed => ("closed", false),
    Self::NoAddress => NotStored::NoAddress.classify(),
    Self::Refused => NotStored::Refused.classify(),
    Self::ValueRefused | Self::Superseded => ("refused", false),
    Self::NoQuorum { .. } => ("too_few_replicas", true),
    Self::TooLong { .. } => ("too_long", false),
    Self::InvalidValue | Self::NoValidator => ("invalid_argument", false),
});
