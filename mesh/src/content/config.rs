//! Settings of the machine and of one fetch.

use alloc::vec::Vec;
use core::time::Duration;

use septa_core::PeerId;

use crate::hash::MAX_SIZE;

/// Settings of [`Transfers`](super::Transfers).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// Maximum number of running fetches. Each holds 128 KiB of hashes for each GiB. Default: 16.
    pub max_fetches: usize,
    /// Maximum number of peers from which one fetch takes pieces at a time; 0 counts as 1. Raising it spreads the
    /// bytes in flight more thinly. Default: 8.
    pub max_peers_per_fetch: usize,
    /// Maximum number of bytes that are asked for and not yet written, in all fetches; at least one piece. Stops fast
    /// peers from filling the memory in front of a slow disk, and bounds the bytes of a round trip.
    ///
    /// The last eighth is only for peers with fewer than 2 open requests. Default: 16 MiB.
    pub max_bytes_in_flight: usize,
    /// Maximum number of pieces and hash lists in memory for one peer. Its other requests wait. Stops a peer that does
    /// not read from filling memory. Default: 8.
    #[doc(alias = "max_responses_per_peer")]
    pub max_answers_per_peer: usize,
    /// Maximum number of pieces and hash lists in memory for all peers. Stops a crowd from filling memory.
    ///
    /// The last quarter is only for peers that have none in memory. Default: 256.
    #[doc(alias = "max_responses")]
    pub max_answers: usize,
    /// Maximum number of requests from one peer that wait for their turn. Further ones are refused as busy. Stops
    /// floods of requests. Default: 64.
    pub max_waiting_per_peer: usize,
    /// Time allowed for one response, which starts again while bytes flow. A fetch that gains nothing for twice as long
    /// fails. Lowering it cuts off peers that pause. Default: 60 s.
    #[doc(alias = "response_timeout")]
    pub answer_timeout: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            max_fetches: 16,
            max_peers_per_fetch: 8,
            max_bytes_in_flight: 16 << 20,
            max_answers_per_peer: 8,
            max_answers: 256,
            max_waiting_per_peer: 64,
            answer_timeout: Duration::from_secs(60),
        }
    }
}

/// Settings of one fetch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Request {
    /// Peers to ask first. They are dialed if necessary, and are told the id. Default: none.
    pub from: Vec<PeerId>,
    /// Whether every peer can be told the id, as for a public package. Other peers than `from` are otherwise asked by a
    /// hash of the id, which release 0.1.2 does not answer. Default: false.
    pub is_public: bool,
    /// Peers that state a larger size are ignored. Default: 4 TiB.
    pub max_size: u64,
    /// Whether each piece but the last is [checked](super::Action::Check) before it is asked for. Default: false.
    pub resume: bool,
    /// Time without a provider after which the fetch fails, rounded up to seconds. Raising it bridges longer cuts.
    /// Default: 10 s.
    pub idle_timeout: Duration,
}

impl Default for Request {
    fn default() -> Self {
        Self {
            from: Vec::new(),
            is_public: false,
            max_size: MAX_SIZE,
            resume: false,
            idle_timeout: Duration::from_secs(10),
        }
    }
}
