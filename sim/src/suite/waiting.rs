//! Timeouts for tasks of a host.

use std::time::Duration;

use septa_driver::runtime::Runtime;

/// Returns the output of `future`, or `None` if it takes longer than `duration` by the clock of the host.
///
/// The future is dropped then.
pub(super) async fn within<T>(runtime: &dyn Runtime, duration: Duration, future: impl Future<Output = T>) -> Option<T> {
    runtime.timeout(duration, future).await.ok()
}
