//! The requests of the control socket.

use std::time::Duration;

use septa_driver::inspect;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{args::Writes, failure::Failure, packages::Call};

/// Maximum length of a request with its line break, in bytes. Stops an endless line from filling the node's memory.
///
/// It holds the largest value of the cache even if JSON escapes every byte.
pub(crate) const MAX_REQUEST_LEN: usize = 8 << 20;

/// The end of a request that has not failed.
#[cfg_attr(not(unix), expect(dead_code, reason = "only Unix has the control socket"))]
pub(crate) enum Outcome {
    Answer(Value),
    /// The node was not there, or has left without a response.
    Gone(Failure),
}

/// A command for the node.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "command", rename_all = "kebab-case")]
pub(crate) enum Request {
    Ready,
    Leave,
    Members,
    StateGet {
        key: String,
    },
    StateSet {
        key: String,
        value: String,
        #[serde(default)]
        no_flush: bool,
    },
    StateDel {
        key: String,
        #[serde(default)]
        no_flush: bool,
    },
    StateList {
        prefix: String,
    },
    CacheGet {
        cache: String,
        key: String,
    },
    CachePut {
        cache: String,
        key: String,
        value: String,
        ttl: Duration,
    },
    CacheDel {
        cache: String,
        key: String,
    },
    CacheClear {
        cache: String,
    },
    CacheStats,
    Packages {
        call: Box<Call>,
    },
    HandOver,
    Inspect {
        call: inspect::Call,
    },
    StateFlush,
    CacheWrite {
        cache: String,
        key: String,
        value: Option<(String, Duration)>,
        writes: Writes,
    },
    TopicPublish {
        topic: String,
        message: String,
    },
    TopicFollow {
        topic: String,
        count: Option<u64>,
    },
    StateExport,
}
