//! RPCs that are too long to be held as a whole.

use septa_core::machine::Violation;

use super::{Gossip, count};
use crate::gossip::{
    Loss,
    state::peer_set::Slot,
    wire::{Rpc, Splitter},
};

/// While the incomplete entries of all peers have more bytes, none can be longer than an RPC that is held as a whole.
/// Stops a crowd from holding a message of the maximum length each.
const MAX_PARTIAL_BYTES: usize = 32 * 1024 * 1024;

impl Gossip {
    /// Handles the entries that `part` completes. It lies at `offset` in an RPC of `len` bytes.
    pub(super) fn receive_part(&mut self, slot: Slot, offset: usize, len: usize, part: &[u8]) -> Result<(), Violation> {
        let has_room = self.splitters.values().map(Splitter::held).sum::<usize>() <= MAX_PARTIAL_BYTES;
        let max_len = self.config.max_rpc_len().max(if has_room { self.config.max_delivered_len() } else { 0 });
        // An earlier stream can have ended within an RPC.
        let mut splitter = self.splitters.remove(&slot).filter(|_| offset > 0).unwrap_or_default();
        let entries = splitter.push(part, max_len)?;
        self.handle_rpc(slot, &Rpc::decode(&entries.rpc).map_err(|_| Violation)?);
        for topic in entries.too_long {
            count(&mut self.stats.refused, 1);
            self.report_loss_at(self.keys.topic(&topic), slot, Loss::TooLong);
        }
        if offset.saturating_add(part.len()) < len {
            self.splitters.insert(slot, splitter);
        } else if !splitter.is_between_entries() {
            return Err(Violation);
        }
        Ok(())
    }
}
