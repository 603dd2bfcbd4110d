//! Queries as the application sees them.

use septa_core::PeerId;

use super::{Contact, Key};

/// Identifies a query. Never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct QueryId(pub(super) u64);

/// The goal of a search.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Target {
    /// This peer, be it a server or a client. It is found once it is connected, so a liar cannot end the search.
    Peer(PeerId),
    /// Up to 100 other peers that have announced the key. Their addresses go into the node's book.
    ///
    /// If too few can be dialed, those without an address or with a DNS name are looked up like a [`Peer`](Self::Peer).
    /// Those that still cannot be dialed come last.
    #[doc(alias = "provider record")]
    Providers(Key),
    /// Up to 20 servers that answer, the closest to the key first.
    Closest(Key),
}

/// The output of a query.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// A search has a result, or this server has taken an announcement. No peer comes twice in a query.
    Found {
        /// The query.
        query: QueryId,
        /// The peer.
        contact: Contact,
    },
    /// The last event of a query.
    Finished {
        /// The query.
        query: QueryId,
        /// False if no server has answered, or if time or requests ran out. An announcement also needs 15 servers,
        /// or all that have answered if those are fewer. For a put or a get, whether its result is `Ok`.
        complete: bool,
    },
}

impl Event {
    /// The query that the event belongs to.
    pub fn query(&self) -> QueryId {
        let (Self::Found { query, .. } | Self::Finished { query, .. }) = self;
        *query
    }
}

/// Why a query was not started.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// [`max_queries`](super::Config::max_queries) are running.
    #[error("max_queries is reached; {}", self.advice())]
    TooManyQueries,
    /// [`max_own_keys`](super::Config::max_own_keys) are provided.
    #[error("max_own_keys is reached; {}", self.advice())]
    TooManyKeys,
    /// [`max_own_keys`](super::Config::max_own_keys) values are republished.
    #[error("this node already republishes max_own_keys values; {}", self.advice())]
    TooManyValues,
}

septa_core::error_hints!(Error {
    Self::TooManyQueries => "wait for a query to finish, and take the result of each put and get",
    Self::TooManyKeys => "withdraw a key or raise the limit",
    Self::TooManyValues => "unpublish a value, raise the limit, or set Values::republish(None)",
});

septa_core::error_codes!(Error {
    Self::TooManyQueries => ("limit_reached", true),
    Self::TooManyKeys | Self::TooManyValues => ("limit_reached", false),
});

/// Why no server has stored an announcement; see [`Kademlia::not_stored`](super::Kademlia::not_stored).
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NotStored {
    /// The node does not listen, or has only private addresses while the servers are public.
    #[error("this node has no address at which peers of the DHT could reach it")]
    NoAddress,
    /// The servers have reset the announcement, and do not name this node as a provider.
    #[error("the servers have refused the announcement; they are busy or full, or do not take such a key")]
    Refused,
}

septa_core::error_codes!(NotStored {
    Self::NoAddress => ("no_address", false),
    Self::Refused => ("refused", false),
});
