//! Field numbers of the libp2p pubsub and gossipsub specifications.

use septa_core::varint;

pub(super) const RPC_SUBSCRIPTION: u32 = 1;
pub(super) const RPC_MESSAGE: u32 = 2;
pub(super) const RPC_CONTROL: u32 = 3;
/// Septa's own field. It lies among the numbers that gossipsub 1.3 leaves to experiments, and other peers skip it.
pub(super) const RPC_MAX_FRAME_LEN: u32 = 0x53_6570;
/// Also Septa's own.
pub(super) const RPC_RECEIVED: u32 = 0x53_6571;

pub(super) const SUBSCRIPTION_FLAG: u32 = 1;
pub(super) const SUBSCRIPTION_TOPIC: u32 = 2;

pub(super) const FROM: u32 = 1;
pub(super) const DATA: u32 = 2;
pub(super) const SEQNO: u32 = 3;
pub(super) const TOPIC: u32 = 4;
pub(super) const SIGNATURE: u32 = 5;
pub(super) const KEY: u32 = 6;

pub(super) const IHAVE: u32 = 1;
pub(super) const IWANT: u32 = 2;
pub(super) const GRAFT: u32 = 3;
pub(super) const PRUNE: u32 = 4;
pub(super) const IDONTWANT: u32 = 5;

/// The topic of IHAVE, GRAFT and PRUNE.
pub(super) const CONTROL_TOPIC: u32 = 1;
pub(super) const IHAVE_ID: u32 = 2;
/// An id in IWANT and IDONTWANT.
pub(super) const WANT_ID: u32 = 1;
pub(super) const PRUNE_PEER: u32 = 2;
pub(super) const PRUNE_BACKOFF: u32 = 3;

pub(super) const PEER_ID: u32 = 1;
pub(super) const PEER_RECORD: u32 = 2;

/// Returns the encoded size of a field that holds `len` bytes, such as an id, a topic or a message.
pub const fn field_len(len: usize) -> usize {
    // All field numbers are below 16, so each tag is one byte.
    len.saturating_add(varint::len(len as u64)).saturating_add(1)
}
