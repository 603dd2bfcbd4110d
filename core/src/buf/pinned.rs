//! The memory that the end of a shared buffer keeps alive.

/// Estimates the bytes that have left a send queue but cannot be freed yet.
///
/// A long buffer enters the queue in parts, which share its allocation. Once the writer has passed the last part, the
/// queue alone keeps all of it alive. A peer that stops reading just before the end would hold it without being charged.
#[derive(Debug, Default)]
pub(crate) struct Pinned {
    /// The parts so far of a buffer whose rest the writer still holds.
    passed: u32,
    len: u32,
}

impl Pinned {
    /// Records a write of `len` bytes. `is_last` if the writer has nothing left of that buffer.
    pub(crate) fn handle_write(&mut self, len: usize, is_last: bool) {
        if is_last {
            self.len = self.len.max(core::mem::take(&mut self.passed));
        } else {
            self.passed = self.passed.saturating_add(u32::try_from(len).unwrap_or(u32::MAX));
        }
    }

    /// Records that the queue is empty.
    pub(crate) fn release(&mut self) {
        self.len = 0;
    }

    pub(crate) fn bytes(&self) -> usize {
        self.len as usize
    }
}
