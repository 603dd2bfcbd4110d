//! Serves or fetches a file with iroh-blobs. `benches/mesh/src/transfer/mod.rs` describes the arguments.
//!
//! The file is referenced, never copied, into and out of the store.

use std::{env, error::Error, io, time::Instant};

use iroh::{
    Endpoint, EndpointAddr, RelayMode,
    endpoint::{QuicTransportConfig, presets},
    protocol::Router,
};
use iroh_blobs::{
    ALPN, BlobFormat, BlobsProtocol,
    api::blobs::{AddPathOptions, ExportMode, ExportOptions, ImportMode},
    store::fs::FsStore,
    ticket::BlobTicket,
};

/// As many bytes as a fetch of Septa has under way. The default, 1.25 MB, is sized for 100 Mbit/s.
const WINDOW: u32 = 16 << 20;

#[tokio::main(worker_threads = 2)]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [store, file, ticket @ ..] = &arguments[..] else { return Err("usage: iroh-race STORE FILE [TICKET]".into()) };
    let transport = QuicTransportConfig::builder().stream_receive_window(WINDOW.into()).send_window(WINDOW.into());
    let endpoint = Endpoint::builder(presets::Minimal)
        .relay_mode(RelayMode::Disabled)
        .transport_config(transport.build())
        .clear_ip_transports()
        .bind_addr("127.0.0.1:0")?
        .bind()
        .await?;
    let store = FsStore::load(store).await?;
    match ticket.first() {
        None => serve(endpoint, &store, file).await,
        Some(ticket) => fetch(endpoint, &store, file, ticket.parse()?).await,
    }
}

async fn serve(endpoint: Endpoint, store: &FsStore, file: &str) -> Result<(), Box<dyn Error>> {
    let options = AddPathOptions { path: file.into(), format: BlobFormat::Raw, mode: ImportMode::TryReference };
    let tag = store.add_path_with_opts(options).await?;
    let address = EndpointAddr::new(endpoint.id()).with_ip_addr(endpoint.bound_sockets()[0]);
    let router = Router::builder(endpoint).accept(ALPN, BlobsProtocol::new(store, None)).spawn();
    println!("{}", BlobTicket::new(address, tag.hash, tag.format));
    io::read_to_string(io::stdin())?;
    Ok(router.shutdown().await?)
}

async fn fetch(endpoint: Endpoint, store: &FsStore, file: &str, ticket: BlobTicket) -> Result<(), Box<dyn Error>> {
    let connection = endpoint.connect(ticket.addr().clone(), ALPN).await?;
    let start = Instant::now();
    store.remote().fetch(connection, ticket.hash()).await?;
    let options = ExportOptions { hash: ticket.hash(), mode: ExportMode::TryReference, target: file.into() };
    store.export_with_opts(options).await?;
    println!("{}", start.elapsed().as_secs_f64());
    endpoint.close().await;
    Ok(store.shutdown().await?)
}
