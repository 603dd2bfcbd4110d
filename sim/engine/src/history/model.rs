//! Sequential models that users define.

use std::fmt::Debug;

/// A service as it would behave on one machine, one operation at a time. It starts as its `Default`.
///
/// Its history must be linearizable: each operation takes effect at one moment between its start and its end, and in
/// that order the model returns the recorded results.
///
/// The check tracks every state that the model can be in. Concurrent operations and unknown outcomes multiply those
/// states until a result tells them apart. So read often, and model one [key](super::History::key) instead of a whole map.
pub trait Model: Default + Clone + Ord + 'static {
    /// An operation with its arguments.
    type Input: Clone + PartialEq + Debug + Send;
    /// The result of an operation.
    type Output: Clone + PartialEq + Debug + Send;

    /// Performs an operation. The effect and the result must depend only on `self` and `input`.
    fn apply(&mut self, input: &Self::Input) -> Self::Output;

    /// Whether an operation leaves every state unchanged.
    fn is_read(input: &Self::Input) -> bool;
}
