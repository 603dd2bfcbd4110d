//! Fetches a block from an IPFS node such as Kubo or Helia, or serves one, over Bitswap 1.2.
//!
//! In Bitswap each end sends on a stream of its own, so an answer does not come back on the stream of its question.
//! That is what `Node::one_way_channel` carries.

mod block;
mod message;

use std::{
    env,
    error::Error,
    fs::File,
    io::{self, Read as _, Write as _},
    process::ExitCode,
    time::Duration,
};

use cid::Cid;
use prost::Message as _;
use septa_tokio::{Channel, ChannelOptions, Node, ProtocolId, Received};
use tokio::time::timeout;

use crate::{block::Block, message::Message};

const USAGE: &str = "usage: bitswap get ADDRESS CID > FILE, or bitswap serve FILE [LISTEN-ADDRESS]";
const BITSWAP: ProtocolId = ProtocolId::from_static("/ipfs/bitswap/1.2.0");
/// The specification's limit.
const MAX_MESSAGE_LEN: usize = 4 << 20;
const TIMEOUT: Duration = Duration::from_secs(60);

type Failure = Box<dyn Error>;

#[tokio::main]
async fn main() -> ExitCode {
    let Err(failure) = run().await else { return ExitCode::SUCCESS };
    eprintln!("error: {failure}");
    ExitCode::FAILURE
}

async fn run() -> Result<(), Failure> {
    let node = septa_tokio::build_node(Node::builder(septa_tokio::new_identity()?))?;
    let mut options = ChannelOptions::default();
    options.config.max_message_len = MAX_MESSAGE_LEN;
    let channel = node.one_way_channel(BITSWAP, options)?;

    let arguments: Vec<String> = env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["get", address, cid] => {
            let cid = cid.parse().map_err(|error| format!("{cid} is not a CID: {error}"))?;
            let fetched = timeout(TIMEOUT, get(&node, &channel, address, &cid)).await;
            node.shutdown(Duration::from_secs(1)).await;
            let data = fetched.map_err(|_| format!("the peer did not answer within {TIMEOUT:?}"))??;
            io::stdout().write_all(&data)?;
            Ok(io::stdout().flush()?)
        }
        ["serve", path] => serve(&node, &channel, path, "/ip4/127.0.0.1/tcp/0").await,
        ["serve", path, address] => serve(&node, &channel, path, address).await,
        _ => Err(USAGE.into()),
    }
}

async fn get(node: &Node, channel: &Channel, address: &str, cid: &Cid) -> Result<Vec<u8>, Failure> {
    let want = block::want(cid)?;
    let connection = node.connect_to(&address.parse()?).await?;
    channel.send(connection.peer_id(), want.encode_to_vec()).await?;
    loop {
        tokio::select! {
            biased;
            Some(Received::Message { body, .. }) = channel.recv() => {
                if let Some(data) = block::take(cid, Message::decode(body)?)? {
                    return Ok(data);
                }
            }
            reason = connection.closed() => return Err(format!("the connection was lost: {reason}").into()),
        }
    }
}

async fn serve(node: &Node, channel: &Channel, path: &str, address: &str) -> Result<(), Failure> {
    let mut data = Vec::new();
    File::open(path)
        .and_then(|file| file.take(block::MAX_LEN as u64 + 1).read_to_end(&mut data))
        .map_err(|error| format!("cannot read {path}: {error}"))?;
    let block = Block::new(data)?;
    println!("serving {} on {}", block.cid, node.listen(&address.parse()?).await?);
    while let Some(received) = channel.recv().await {
        // `send` would let a peer that does not read hold up all the others.
        if let Received::Message { peer, body, .. } = received
            && let Ok(message) = Message::decode(body)
            && let Some(answer) = block.answer(message)
            && let Err(error) = channel.try_send(peer, answer.encode_to_vec())
        {
            eprintln!("cannot answer {peer}: {error}");
        }
    }
    Ok(())
}
