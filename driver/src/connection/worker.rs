//! Thread-local buffers for running a connection's task or flushing.
//!
//! Idle connections hold no buffers, and threads share none.

use std::cell::Cell;

use septa_core::{buf::SpareBlocks, connection::TRANSMIT_BUFFER};

/// Length of the scratch buffer, and so of a read. A receiver that has fallen behind takes two of the peer's writes at
/// once, with half the system calls, locks and wake-ups. A longer buffer was not faster.
const SCRATCH_LEN: usize = 2 * TRANSMIT_BUFFER;

/// The part of the scratch buffer that a flush fills. A write of 64 KiB must fit with any control frames, and with the
/// fifth record that it needs in TLS. Otherwise its last bytes would cost a system call of their own.
pub(super) const FLUSH_LEN: usize = TRANSMIT_BUFFER + 2048;

/// Maximum number of 16 KiB blocks that a thread keeps for reuse; the same as for a connection.
///
/// A thread that runs connection tasks keeps up to 1 MiB and the scratch buffer until it ends. A thread that only
/// flushes keeps only the scratch buffer. There is no global list that could grow.
///
/// Spare blocks affect only the sizes that `memory_used` reports, never a decision or a byte on the wire. Simulations
/// therefore do not depend on what ran on their thread before.
const MAX_SPARE_BLOCKS: usize = 64;

thread_local! {
    static IDLE: Cell<Option<Box<Worker>>> = const { Cell::new(None) };
}

/// The buffers for one poll of a task or one flush.
pub(crate) struct Worker {
    /// [`SCRATCH_LEN`] bytes, for input and output alike.
    pub(crate) scratch: Box<[u8]>,
    /// Reusable blocks for stream data, lent to the connection.
    pub(crate) spares: SpareBlocks,
}

impl Worker {
    /// Takes this thread's buffers, or allocates new ones if there are none or they are in use.
    pub(crate) fn take() -> Box<Self> {
        // Thread-local storage is unavailable while a thread exits.
        let idle = IDLE.try_with(Cell::take).ok().flatten();
        idle.unwrap_or_else(|| Box::new(Self::new()))
    }

    /// Keeps the buffers for this thread's next use.
    pub(crate) fn put_back(self: Box<Self>) {
        let _ = IDLE.try_with(|idle| idle.set(Some(self)));
    }

    #[cold]
    fn new() -> Self {
        Self { scratch: vec![0; SCRATCH_LEN].into(), spares: SpareBlocks::new(MAX_SPARE_BLOCKS) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What was left in the scratch before.
    fn mark(worker: &Worker) -> u8 {
        worker.scratch[0]
    }

    fn marked(mut worker: Box<Worker>, mark: u8) -> Box<Worker> {
        worker.scratch[0] = mark;
        worker
    }

    #[test]
    fn a_thread_uses_its_own_again_and_no_other_does() {
        marked(Worker::take(), 7).put_back();
        let elsewhere = std::thread::scope(|scope| scope.spawn(|| mark(&Worker::take())).join().unwrap());
        assert_eq!(elsewhere, 0);
        assert_eq!(mark(&Worker::take()), 7);
    }

    #[test]
    fn one_that_is_in_use_is_not_lent_twice() {
        marked(Worker::take(), 7).put_back();
        let (outer, inner) = (Worker::take(), Worker::take());
        assert_eq!((mark(&outer), mark(&inner)), (7, 0));
        // Of two that come back one stays.
        outer.put_back();
        inner.put_back();
        assert_eq!((mark(&Worker::take()), mark(&Worker::take())), (0, 0));
    }
}
