//! The counter that a harness lends to the targets.

/// Measures the heap usage of the current thread.
pub trait Heap {
    /// Returns the number of bytes currently allocated.
    fn live(&self) -> isize;
    /// Resets the peak to the current usage.
    fn restart_peak(&self);
    /// Returns the maximum of [`live`](Self::live) since [`restart_peak`](Self::restart_peak).
    fn peak(&self) -> isize;

    /// Resets the [copying peak](Self::copying_peak) to the current usage.
    fn restart_copying_peak(&self) {
        self.restart_peak();
    }

    /// Works like [`peak`](Self::peak), as if each block that grows were copied to a new one.
    fn copying_peak(&self) -> isize {
        self.peak()
    }
}
