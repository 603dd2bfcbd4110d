//! When to ask a full peer again for a stream.

use core::time::Duration;

use super::codes::stream::RESOURCE_LIMIT;

/// Time between two retries with one peer. This rate stays below what Septa takes for a flood.
const INTERVAL: Duration = Duration::from_millis(4);
/// Time after which a peer that is still full is not asked again.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the delay before opening a stream again that the peer has [reset](super::RefuseReason::Reset) with `code`.
///
/// Yamux has no credit for streams, and the two ends count them at different moments. So a peer can be full while this
/// end is not. `waited` is the time since the first refusal. `None` means that the refusal is final: the peer was not
/// full, or has been so for 10 s.
///
/// Retry only if nothing was written, because the peer may have acted on that. Streams to one peer must wait for their
/// delays one after another.
pub fn open_retry_delay(code: u32, waited: Duration) -> Option<Duration> {
    (code == RESOURCE_LIMIT && waited < TIMEOUT).then_some(INTERVAL)
}
