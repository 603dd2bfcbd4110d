//! Assertions that only tests pay for.

/// Like `debug_assert!`, but also active with the feature `testing`.
///
/// The workspace's tests compile this crate without debug assertions, to save time.
macro_rules! invariant {
    ($($arguments:tt)+) => {
        if cfg!(any(debug_assertions, feature = "testing")) {
            assert!($($arguments)+);
        }
    };
}

pub(crate) use invariant;
