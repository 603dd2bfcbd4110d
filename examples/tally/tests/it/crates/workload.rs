//! The loop of a client.

use std::time::Duration;

use septa::sim::Context;
use tokio::time::{sleep, timeout};

pub const CHAOS_LENGTH: Duration = Duration::from_secs(60);
const INTERVAL: Duration = Duration::from_secs(4);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// Repeats a request while faults strike. It must succeed before them, and again after them.
pub async fn repeat(cx: &Context, mut request: impl AsyncFnMut() -> septa::Result<()>) -> septa::Result<()> {
    sleep(INTERVAL).await;
    request().await?;

    while cx.chaos_for(INTERVAL).await {
        let _ = timeout(REQUEST_TIMEOUT, request()).await;
    }

    // The first request can still meet a connection that a fault has broken.
    let _ = timeout(REQUEST_TIMEOUT, request()).await;
    sleep(INTERVAL).await;
    request().await
}
