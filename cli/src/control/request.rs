//! The requests of the control socket.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Maximum length of a request with its line break, in bytes. Stops an endless line from filling the node's memory.
///
/// It holds the largest value of the cache even if JSON escapes every byte.
pub(crate) const MAX_REQUEST_LEN: usize = 8 << 20;

/// A command for the node.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "command", rename_all = "kebab-case")]
pub(crate) enum Request {
    Ready,
    Leave,
    Members,
    StateGet { key: String },
    StateSet { key: String, value: String },
    StateDel { key: String },
    StateList { prefix: String },
    CacheGet { cache: String, key: String },
    CachePut { cache: String, key: String, value: String, ttl: Duration },
    CacheDel { cache: String, key: String },
    CacheClear { cache: String },
    CacheStats,
}
