//! Compares the result of each shutdown with what has become of the calls and the data of a node's parts.
//!
//! Each part has a file with a story. It starts nodes in a [`World`](world::World), makes calls while they shut down, and
//! notes the data that was lost. The seed draws the transport, the calls and the times. In a healthy run, every shutdown has
//! enough time. In the others, deadlines are short and the network can fail.
//!
//! The step `sweeps` plays 1,000 seeds of each story. `SEPTA_SEED` plays one.

mod cluster;
mod content;
mod dht;
mod dht_on_host;
mod ledger;
mod member;
mod topics;
mod world;
