//! `septa send` and `septa recv`.

mod archive;
mod excludes;
mod failure;
mod filter;
mod pipe;
pub(crate) mod recv;
pub(crate) mod send;
mod sources;

use std::time::Duration;

use indicatif::DecimalBytes;
use septa_core::connection::DialSecurity;
use septa_driver::{
    Node, NodeBuilder,
    content::{Info, Kind},
    offer::Stage,
};

use crate::{args::NetworkArgs, context::Context, failure::Failure, own_sockets, port_map};

/// How often the state of a transfer is shown.
const TICK: Duration = Duration::from_millis(50);

async fn start(context: &Context, builder: NodeBuilder, network: &NetworkArgs) -> Result<Node, Failure> {
    let builder = network.port_map.configure(builder);
    // TLS has AES, which most processors run faster than the cipher of Noise. A relay may have only Noise.
    let builder = builder.dial_security(DialSecurity::TlsOrNoise);
    let (node, ()) = context.build_node_with(builder, port_map::report_failures)?;
    own_sockets::listen(&node, &network.listen).await?;
    Ok(node)
}

/// Runs `work`, and calls `show` regularly meanwhile.
async fn showing<T>(work: impl Future<Output = T>, mut show: impl FnMut()) -> T {
    tokio::pin!(work);
    loop {
        match tokio::time::timeout(TICK, &mut work).await {
            Ok(outcome) => return outcome,
            Err(_) => show(),
        }
    }
}

/// Describes the size of a file or folder.
fn amount(Info { kind, size, files, .. }: Info) -> String {
    match (kind, files) {
        (Kind::File, _) => DecimalBytes(size).to_string(),
        (Kind::Folder, 1) => format!("1 file, {}", DecimalBytes(size)),
        (Kind::Folder, _) => format!("{files} files, {}", DecimalBytes(size)),
    }
}

fn id(stage: Stage) -> Option<String> {
    if let Stage::Ready { id, .. } = stage { Some(id.to_string()) } else { None }
}
