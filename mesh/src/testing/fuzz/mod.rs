//! Bodies of the fuzz targets, under the rules of [`septa_core::testing::fuzz`].
#![allow(
    clippy::arithmetic_side_effects,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a fuzz target reports by panicking"
)]

mod content;
mod discovery;
mod folder;
mod gossip_bytes;
mod gossip_operations;
mod gossip_parts;
pub(crate) mod gossip_scoring;
mod gossip_wire;
mod hash;
mod kad;
mod mdns;
mod offer;
mod registry;
pub(crate) mod scripted_gossip;

pub use content::{content_machine, content_operations, content_wire};
pub use discovery::{bootstrap_operations, exchange_machine, exchange_wire};
pub use folder::{folder_listing, folder_paths};
pub use gossip_bytes::gossip_bytes;
pub use gossip_operations::gossip_operations;
pub use gossip_wire::{gossip_id, gossip_message, gossip_rpc};
pub use hash::{content_hashes, content_record};
pub use kad::{kad_operations, kad_wire};
pub use mdns::mdns;
pub use offer::{offer_machines, offer_wire};
pub use registry::{registry_index, registry_machine, registry_saved, registry_wire};
use septa_core::testing::fuzz::Target;

/// All targets of this crate.
pub const TARGETS: &[Target] = &[
    Target { name: "bootstrap_operations", run: bootstrap_operations, max_heap: 1024 * KIB },
    Target { name: "content_hashes", run: content_hashes, max_heap: 64 * KIB },
    Target { name: "content_machine", run: content_machine, max_heap: 8192 * KIB },
    Target { name: "content_operations", run: content_operations, max_heap: 4096 * KIB },
    Target { name: "content_record", run: content_record, max_heap: 64 * KIB },
    Target { name: "content_wire", run: content_wire, max_heap: 64 * KIB },
    Target { name: "exchange_machine", run: exchange_machine, max_heap: 1024 * KIB },
    Target { name: "exchange_wire", run: exchange_wire, max_heap: 128 * KIB },
    Target { name: "folder_listing", run: folder_listing, max_heap: 8 * 1024 * KIB },
    Target { name: "folder_paths", run: folder_paths, max_heap: 8 * 1024 * KIB },
    Target { name: "gossip_rpc", run: gossip_rpc, max_heap: 64 * KIB },
    Target { name: "gossip_message", run: gossip_message, max_heap: 64 * KIB },
    Target { name: "gossip_id", run: gossip_id, max_heap: 4 * KIB },
    Target { name: "gossip_bytes", run: gossip_bytes, max_heap: 4 * 1024 * KIB },
    Target { name: "gossip_operations", run: gossip_operations, max_heap: 512 * KIB },
    Target { name: "gossip_parts", run: gossip_parts::gossip_parts, max_heap: 256 * KIB },
    Target { name: "gossip_scoring", run: gossip_scoring::gossip_scoring, max_heap: 512 * KIB },
    Target { name: "kad_operations", run: kad_operations, max_heap: 2048 * KIB },
    Target { name: "kad_wire", run: kad_wire, max_heap: 1024 * KIB },
    Target { name: "mdns", run: mdns, max_heap: 2048 * KIB },
    Target { name: "offer_machines", run: offer_machines, max_heap: 1024 * KIB },
    Target { name: "offer_wire", run: offer_wire, max_heap: 64 * KIB },
    Target { name: "registry_index", run: registry_index, max_heap: 2048 * KIB },
    Target { name: "registry_machine", run: registry_machine, max_heap: 2048 * KIB },
    Target { name: "registry_saved", run: registry_saved, max_heap: 1024 * KIB },
    Target { name: "registry_wire", run: registry_wire, max_heap: 64 * KIB },
];

const KIB: usize = 1024;
