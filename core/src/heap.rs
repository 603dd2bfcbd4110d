//! The sizes that follow from [`max_heap`](crate::host::HostBuilder::max_heap).
//!
//! A bounded host divides its heap into three parts. A fixed one is for the node's tables, and for the work of one call.
//! Each channel or set of requests reserves what its limits can hold. Connections share the rest, and ask before they
//! grow. All of these figures are upper bounds, which the fuzz target `host_heap` compares with the allocator's count.

/// The size of small limits, which grows with the square root of the heap.
///
/// Most costs are a count times a length. Both grow with the scale, so their product keeps its share of the heap.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Scale(usize);

/// The heap for each square of the scale, in bytes.
const HEAP_PER_SQUARE: usize = 64 * 1024;
/// The scale at which a stream's window reaches 128 KiB, half of the usual one.
const MAX_SCALE: usize = 128;

/// Smallest window that a peer can announce, in bytes. Stops a peer from having each byte encrypted on its own.
pub(crate) const MIN_WINDOW: u32 = 1024;

/// Memory that is used and freed within one call, such as for a handshake or an identify response, in bytes.
pub(crate) const SCRATCH: usize = by_target(3072, 2560);

/// Chooses between the costs with B-trees, whose smallest node has eleven slots, and with the arrays of small targets.
pub(crate) const fn by_target(trees: usize, arrays: usize) -> usize {
    if crate::collections::ARE_ARRAYS { arrays } else { trees }
}

impl Scale {
    pub(crate) fn of(max_heap: usize) -> Self {
        Self((max_heap / HEAP_PER_SQUARE).isqrt().clamp(1, MAX_SCALE))
    }

    /// Returns a limit that is `smallest` on the smallest hosts.
    pub(crate) fn times(self, smallest: usize) -> usize {
        self.0.saturating_mul(smallest)
    }

    /// Bytes that a stream queues for sending, and that a Septa peer sends on it ahead of the reader.
    pub(crate) fn window(self) -> usize {
        self.times(MIN_WINDOW as usize)
    }

    /// The longest message of a channel or request, unless the application has set one.
    pub(crate) fn message_len(self) -> usize {
        self.times(512)
    }
}

/// Replaces an option that the application has left at its default.
pub(crate) fn replace_default(option: &mut usize, default: usize, small: usize) {
    if *option == default {
        *option = small.min(default);
    }
}

/// Adds up parts, each of which is a count and a size.
pub(crate) fn sum(parts: &[(usize, usize)]) -> usize {
    parts.iter().fold(0, |sum, (count, size)| sum.saturating_add(count.saturating_mul(*size)))
}
