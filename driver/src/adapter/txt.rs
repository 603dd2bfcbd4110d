//! Looks up DNS TXT records, for which operating systems have no portable call.

use std::{io, net::SocketAddr, time::Duration};

use hickory_resolver::{
    TokioResolver,
    config::{NameServerConfig, ResolverConfig},
    net::runtime::TokioRuntimeProvider,
    proto::rr::{RData, Record},
};

use crate::{
    blocking::Blocking,
    runtime::{BoxFuture, Runtime},
};

/// Time allowed for a lookup. Stops a silent name server from holding a thread.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Time allowed for one attempt, so that another fits into [`TIMEOUT`].
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// Implements [`Runtime::resolve_txt`] by asking `server`, or the name servers of the system if it is `None`.
///
/// The lookup occupies one of the runtime's blocking threads for at most 5 seconds, even if the future is dropped.
/// `name` is absolute: search domains do not apply. Requires the feature `dns`.
pub fn resolve_txt(
    runtime: &dyn Runtime,
    server: Option<SocketAddr>,
    name: &str,
) -> BoxFuture<'static, io::Result<Vec<String>>> {
    let name = format!("{}.", name.trim_end_matches('.'));
    // hickory needs tokio. An event loop that lasts for one lookup works on any runtime, and leaves no task behind.
    let lookup = Blocking::new(runtime, move || {
        let tokio = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        tokio.block_on(async { tokio::time::timeout(TIMEOUT, look_up(server, &name)).await? })
    });
    Box::pin(async { lookup.done().await.unwrap_or_else(|| Err(io::Error::other("the lookup was aborted"))) })
}

async fn look_up(server: Option<SocketAddr>, name: &str) -> io::Result<Vec<String>> {
    let mut builder = match server {
        Some(server) => TokioResolver::builder_with_config(only(server), TokioRuntimeProvider::default()),
        None => TokioResolver::builder_tokio()
            .map_err(|error| io::Error::other(format!("the system names no name server: {error}")))?,
    };
    builder.options_mut().timeout = ATTEMPT_TIMEOUT;
    match builder.build().map_err(io::Error::other)?.txt_lookup(name).await {
        Ok(lookup) => Ok(lookup.answers().iter().filter_map(text).collect()),
        Err(error) if error.is_no_records_found() => Err(io::ErrorKind::NotFound.into()),
        Err(error) => Err(io::Error::other(format!("the lookup failed: {error}"))),
    }
}

fn only(server: SocketAddr) -> ResolverConfig {
    let mut config = NameServerConfig::udp_and_tcp(server.ip());
    for connection in &mut config.connections {
        connection.port = server.port();
    }
    ResolverConfig::from_parts(None, Vec::new(), vec![config])
}

/// Joins the strings of a record. Each holds at most 255 bytes (RFC 1035, section 3.3).
fn text(record: &Record) -> Option<String> {
    let RData::TXT(txt) = &record.data else { return None };
    String::from_utf8(txt.txt_data.concat()).ok()
}
