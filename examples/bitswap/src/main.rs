//! Fetches a block from an IPFS node such as Kubo or Helia, or serves one, over Bitswap 1.2.
//!
//! In Bitswap each end sends on a stream of its own, so a response does not come back on the stream of its request.
//! That is what `Node::one_way_channel` carries.

mod block;
mod message;

use std::{
    env,
    fs::File,
    io::{self, Read as _, Write as _},
    process::ExitCode,
    time::Duration,
};

use cid::Cid;
use prost::Message as _;
use septa::{Channel, ChannelOptions, Node, ProtocolId, Received};
use tokio::time::{Instant, interval_at};

use crate::{block::Block, message::Message};

const USAGE: &str = "usage: bitswap get ADDRESS CID > FILE, or bitswap serve FILE [LISTEN-ADDRESS]";
const BITSWAP: ProtocolId = ProtocolId::from_static("/ipfs/bitswap/1.2.0");
/// The specification's limit.
const MAX_MESSAGE_LEN: usize = 4 << 20;
const TIMEOUT: Duration = Duration::from_secs(60);
/// The bytes within one timeout which show that a block is arriving. Keep-alive takes less.
const MIN_PROGRESS: u64 = 8192;

#[tokio::main]
async fn main() -> ExitCode {
    match run().await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run() -> septa::Result<()> {
    let node = septa::start().await?;
    let mut options = ChannelOptions::default();
    options.config.max_message_len = MAX_MESSAGE_LEN;
    let channel = node.one_way_channel(BITSWAP, options)?;

    let arguments: Vec<String> = env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        ["get", address, cid] => get(&node, &channel, address, cid).await,
        ["serve", path] => serve(&node, &channel, path, "127.0.0.1:0").await,
        ["serve", path, address] => serve(&node, &channel, path, address).await,
        _ => Err(USAGE.into()),
    }
}

async fn get(node: &Node, channel: &Channel, address: &str, cid: &str) -> septa::Result<()> {
    let cid = cid.parse().map_err(|error| format!("{cid} is not a CID: {error}"))?;
    let fetched = fetch(node, channel, address, &cid).await;
    // Bitswap has no acknowledgements, so a shutdown can never confirm its messages.
    let _ = node.shutdown_gracefully(Duration::from_secs(1)).await;

    io::stdout().write_all(&fetched?)?;
    io::stdout().flush()?;
    Ok(())
}

async fn fetch(node: &Node, channel: &Channel, address: &str, cid: &Cid) -> septa::Result<Vec<u8>> {
    let want = block::want(cid)?;
    let connection = node.connect_to(&address.parse()?).await?;
    channel.send(connection.peer_id(), want.encode_to_vec()).await?;

    let mut checks = interval_at(Instant::now() + TIMEOUT, TIMEOUT);
    let mut checked = connection.stats().bytes_received;
    loop {
        tokio::select! {
            biased;
            Some(received) = channel.recv() => {
                let Received::Message { body, .. } = received else { continue };
                if let Some(data) = block::take(cid, Message::decode(body)?)? {
                    return Ok(data);
                }
            }
            reason = connection.closed() => return Err(format!("the connection was lost: {reason}").into()),
            _ = checks.tick() => {
                let received = connection.stats().bytes_received;
                if received < checked + MIN_PROGRESS {
                    return Err(format!("the peer did not respond within {TIMEOUT:?}").into());
                }
                checked = received;
            }
        }
    }
}

async fn serve(node: &Node, channel: &Channel, path: &str, address: &str) -> septa::Result<()> {
    let data = read_block(path).map_err(|error| format!("cannot read {path}: {error}"))?;
    let block = Block::new(data)?;
    let address = node.bind(address).await?;
    println!("serving {} on {address}", block.cid);

    while let Some(received) = channel.recv().await {
        let Received::Message { peer, body, .. } = received else { continue };
        let Ok(request) = Message::decode(body) else { continue };
        let Some(response) = block.respond(request) else { continue };

        // `send` would let a peer that does not read hold up all the others.
        if let Err(error) = channel.try_send(peer, response.encode_to_vec()) {
            eprintln!("cannot respond to {peer}: {error}");
        }
    }
    Ok(())
}

/// Reads at most one byte more than a block can have, which shows that the file is too long.
fn read_block(path: &str) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let mut data = Vec::new();
    file.take(block::MAX_LEN as u64 + 1).read_to_end(&mut data)?;
    Ok(data)
}
