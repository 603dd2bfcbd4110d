//! `septa echo`.

use std::sync::atomic::AtomicU64;

use septa_core::ProtocolId;
use serde_json::json;

use super::Traffic;
use crate::{args::DialArgs, context::Context, echo, failure::Failure};

/// Sends `bytes` over `streams` streams, compares the echo and prints the speed. If the run ends early, prints how many
/// bytes were compared.
pub(crate) async fn run(
    context: &Context,
    args: DialArgs,
    protocol: ProtocolId,
    bytes: u64,
    streams: u16,
) -> Result<(), Failure> {
    let compared = AtomicU64::new(0);
    let echoed = super::dial(context, &args, Traffic::Data, async |connection| {
        let report = echo::run(&connection, &protocol, bytes, streams, context.seed(), &compared).await?;
        let (rate, (over, transport)) = (report.megabytes_per_second(), super::transport_of(&connection));
        context.output.result(
            format_args!("{bytes} bytes echoed over {streams} streams and compared: {rate:.1} MB/s ({over})"),
            json!({ "ok": true, "bytes": bytes, "streams": streams, "MBps": rate, "transport": transport }),
        );
        Ok(())
    });
    let outcome = echoed.await;
    let compared = compared.into_inner();
    if outcome.is_err() && compared > 0 {
        context.output.result(
            format_args!("{compared} of {bytes} bytes came back and were compared"),
            json!({ "event": "compared so far", "bytes": compared }),
        );
    }
    outcome
}
