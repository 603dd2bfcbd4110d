//! The lookup of a `/dnsaddr` list.

use std::io;

use septa_mesh::bootstrap::LOOKUP_TIMEOUT;

use crate::runtime::{BoxFuture, Runtime};

/// TXT records, or why there are none.
pub(crate) type Records = Result<Vec<String>, String>;

/// Looks up the TXT records of `name`. `None` after a timeout, which discovery notices by itself.
pub(crate) fn look_up(runtime: &dyn Runtime, name: String) -> BoxFuture<'static, Option<Records>> {
    if let Err(why) = septa_core::multiaddr::notation::check_resolvable(&name) {
        return Box::pin(async move { Some(Err(why.to_owned())) });
    }

    let lookup = runtime.timeout(LOOKUP_TIMEOUT, runtime.resolve_txt(&name));
    Box::pin(async move {
        let records = lookup.await.ok()?;
        Some(records.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => format!("{name} has no TXT records (check the spelling)"),
            io::ErrorKind::Unsupported => "this runtime cannot look up TXT records".to_owned(),
            _ => error.to_string(),
        }))
    })
}
