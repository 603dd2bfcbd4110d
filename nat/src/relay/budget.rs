//! The data limit of a circuit.

/// The bytes that one direction of a circuit can still carry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Budget(pub(super) Option<u64>);

impl Budget {
    /// Returns how many of `len` bytes can be forwarded. If that is fewer, the circuit must be reset after them.
    pub fn take(&mut self, len: usize) -> usize {
        let Some(left) = self.0.as_mut() else { return len };
        let taken = usize::try_from(*left).map_or(len, |left| left.min(len));
        *left = left.saturating_sub(taken as u64);
        taken
    }
}
