//! The bodies of Septa's own fuzz targets: functions that take bytes and panic if an invariant is broken.
//!
//! The harnesses, in `fuzz/` and in the test that replays the corpora, call [`check`]. They supply the heap counter,
//! which this crate cannot implement. After its input, every state machine is drained and its clock advanced until no
//! timer is left.

mod any_machine;
mod channel;
mod channel_sessions;
#[cfg(feature = "zstd")]
mod compression;
mod connection_bytes;
mod connection_pair;
mod fast_crypto;
mod group_gate;
mod heap;
pub(crate) mod host_heap;
mod host_operations;
mod identify;
mod machine_carrier;
mod message_machines;
mod multistream;
mod node_operations;
mod noise_handshake;
mod noise_record;
mod parsers;
mod private_hosts;
mod signed_record;
#[cfg(feature = "tls")]
mod tls;
mod websocket;
mod websocket_hosts;
mod yamux_header;
mod yamux_session;

pub use any_machine::any_machine;
pub use channel::{channel_inbox, channel_rpc};
pub use connection_bytes::connection_bytes;
pub use connection_pair::connection_pair;
pub use group_gate::group_gate;
pub use heap::Heap;
pub use host_operations::host_operations;
pub use identify::identify;
pub use machine_carrier::machine_carrier;
pub use multistream::{multistream_dialer, multistream_listener};
pub use node_operations::node_operations;
pub use noise_handshake::noise_handshake;
pub use noise_record::noise_record;
pub use parsers::{multiaddr, peer_id, protobuf, varint};
pub use signed_record::signed_record;
#[cfg(feature = "tls")]
pub use tls::{tls_certificate, tls_record};
pub use yamux_header::yamux_header;
pub use yamux_session::yamux_session;

use super::{Input, MAX_INPUT, input, world};

/// One fuzz target.
#[derive(Debug)]
pub struct Target {
    /// The name of the function, of its file in `fuzz/fuzz_targets` and of its corpus.
    pub name: &'static str,
    /// The function to fuzz.
    pub run: fn(&[u8]),
    /// Maximum heap usage in bytes, including the target's own buffers and models.
    pub max_heap: usize,
}

/// All targets.
pub const TARGETS: &[Target] = &[
    Target { name: "varint", run: varint, max_heap: 4 * KIB },
    Target { name: "protobuf", run: protobuf, max_heap: 256 * KIB },
    Target { name: "multiaddr", run: multiaddr, max_heap: 64 * KIB },
    Target { name: "peer_id", run: peer_id, max_heap: 16 * KIB },
    Target { name: "multistream_dialer", run: multistream_dialer, max_heap: 128 * KIB },
    Target { name: "multistream_listener", run: multistream_listener, max_heap: 128 * KIB },
    Target { name: "noise_handshake", run: noise_handshake, max_heap: 320 * KIB },
    Target { name: "noise_record", run: noise_record, max_heap: 512 * KIB },
    #[cfg(feature = "tls")]
    Target { name: "tls_certificate", run: tls_certificate, max_heap: 64 * KIB },
    #[cfg(feature = "tls")]
    Target { name: "tls_record", run: tls_record, max_heap: 128 * KIB },
    Target { name: "websocket", run: websocket::websocket, max_heap: 256 * KIB },
    Target { name: "websocket_hosts", run: websocket_hosts::websocket_hosts, max_heap: 16 * 1024 * KIB },
    Target { name: "private_hosts", run: private_hosts::private_hosts, max_heap: 16 * 1024 * KIB },
    Target { name: "yamux_header", run: yamux_header, max_heap: 256 * KIB },
    Target { name: "yamux_session", run: yamux_session, max_heap: 16 * 1024 * KIB },
    Target { name: "connection_bytes", run: connection_bytes, max_heap: 4 * 1024 * KIB },
    Target { name: "connection_pair", run: connection_pair, max_heap: 16 * 1024 * KIB },
    Target { name: "node_operations", run: node_operations, max_heap: 512 * KIB },
    Target { name: "host_operations", run: host_operations, max_heap: 16 * 1024 * KIB },
    Target { name: "host_heap", run: host_heap::host_heap, max_heap: 16 * 1024 * KIB },
    Target { name: "identify", run: identify, max_heap: 256 * KIB },
    Target { name: "signed_record", run: signed_record, max_heap: 128 * KIB },
    Target { name: "machine_carrier", run: machine_carrier, max_heap: 1024 * KIB },
    Target { name: "group_gate", run: group_gate, max_heap: 512 * KIB },
    Target { name: "channel_inbox", run: channel_inbox, max_heap: 1024 * KIB },
    Target { name: "channel_rpc", run: channel_rpc, max_heap: 512 * KIB },
    Target { name: "channel_greetings", run: channel_sessions::channel_greetings, max_heap: 4 * 1024 * KIB },
    Target { name: "channel_receipts", run: channel_sessions::channel_receipts, max_heap: 8 * 1024 * KIB },
    #[cfg(feature = "zstd")]
    Target { name: "channel_compression", run: compression::channel_compression, max_heap: 2 * 1024 * KIB },
];

const KIB: usize = 1024;

/// Runs the target called `name` on `data`.
///
/// # Panics
/// If the target finds a fault, exceeds its heap limit, leaks memory, or does not exist.
pub fn check(name: &str, data: &[u8], heap: &dyn Heap) {
    let Some(target) = TARGETS.iter().find(|target| target.name == name) else { panic!("no target is called {name}") };
    target.check(data, heap);
}

impl Target {
    /// Runs the target on `data`.
    ///
    /// # Panics
    /// If it finds a fault, exceeds its heap limit or leaks memory.
    pub fn check(&self, data: &[u8], heap: &dyn Heap) {
        let name = self.name;
        let before = heap.live();
        heap.restart_peak();
        let data = &data[..data.len().min(MAX_INPUT)];
        match name {
            // It measures its host apart from the peers.
            "host_heap" => host_heap::measured(data, heap),
            _ => (self.run)(data),
        }
        let peak = usize::try_from(heap.peak() - before).unwrap_or(0);
        assert!(peak <= self.max_heap, "{name} held {peak} bytes of heap, more than {}", self.max_heap);
        assert_eq!(heap.live(), before, "{name} keeps memory");
    }
}
