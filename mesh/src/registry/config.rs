//! The settings of a follower.

use core::time::Duration;

/// Maximum number of keys in a registry, including removed ones. Bounds the length of a comparison.
pub const MAX_PUBLISHERS: usize = 4096;

/// The settings and limits of a [`Follower`](super::Follower). Limits on which all followers must agree are constants.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// Time between two indexes taken of one key, and between two comparisons answered for one peer, once `burst` is
    /// used up. The newest waits. Stops a publisher or a peer from keeping the node busy. Default: 10 s.
    pub pause: Duration,
    /// Number of indexes or comparisons that need no `pause` after a quiet time; 0 counts as 1. Lowering it delays a
    /// publication that closely follows another. Default: 10.
    pub burst: u32,
    /// Time between two comparisons with a random neighbour, at least 1 s. Raising it delays the repair of lost
    /// messages. Default: 10 min.
    pub compare_interval: Duration,
    /// Time that a neighbour has for a small index before another one is asked, too. Each 64 KiB add a second.
    /// Raising it lets a silent peer delay news for longer. Default: 2 s.
    pub index_timeout: Duration,
    /// Maximum length of all records about packages remembered of one key, including those that have left its index.
    /// Further ones are refused. Stops a publisher from filling memory by replacing its index. Default: 32 MiB.
    pub max_kept_len: usize,
    /// Number of connected followers below which more are looked for. Raising it costs connections. Default: 4.
    pub min_followers: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            pause: Duration::from_secs(10),
            burst: 10,
            compare_interval: Duration::from_secs(600),
            index_timeout: Duration::from_secs(2),
            max_kept_len: 32 * 1024 * 1024,
            min_followers: 4,
        }
    }
}
