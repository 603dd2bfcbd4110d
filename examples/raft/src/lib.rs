//! A replicated key-value store on `openraft`, in plain tokio. Nothing in `src` knows of the simulator.

mod client;
mod log;
mod network;
mod protocol;
mod server;
mod store;
mod wal;

pub use client::Client;
pub use server::{identity, serve};

openraft::declare_raft_types!(
    Types:
        D = store::Write,
        R = bool,
        NodeId = septa::PeerId,
        Node = openraft::EmptyNode,
);

type Raft = openraft::Raft<Types, store::Store>;

/// A planted bug for the simulator to find.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mistake {
    /// The leader answers reads without asking a majority whether it still leads.
    LocalReads,
    /// The log acknowledges writes without syncing its file.
    NoSync,
    /// A write that the client has retried is applied again.
    NoDeduplication,
}
