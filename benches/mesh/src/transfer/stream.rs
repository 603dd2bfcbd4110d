//! The baselines: one stream of Septa without hashing, from memory to memory or from file to file.

use std::{
    fs::{self, File},
    io::{self, Read as _, Write as _},
    time::{Duration, Instant},
};

use futures::{AsyncReadExt, AsyncWriteExt};
use septa_core::{Multiaddr, PeerId, ProtocolId};
use septa_driver::{Node, Stream};
use septa_race_scenarios::{Failure, READ_LEN};

const PROTOCOL: ProtocolId = ProtocolId::from_static("/race/1");

pub(super) async fn serve(node: &Node, address: &Multiaddr, path: &str, reads_file: bool) -> Result<(), Failure> {
    let (mut streams, len) = (node.accept(PROTOCOL)?, fs::metadata(path)?.len().try_into()?);
    println!("{address} {len}");
    while let Some(inbound) = streams.next().await {
        // The fetcher counts the bytes, so it reports a failure.
        tokio::spawn(send(inbound.stream, len, reads_file.then(|| File::open(path)).transpose()?));
    }
    Ok(())
}

async fn send(mut stream: Stream, len: usize, mut file: Option<File>) -> io::Result<()> {
    let mut buffer = vec![1; READ_LEN];
    for _ in 0..len / READ_LEN {
        if let Some(file) = &mut file {
            file.read_exact(&mut buffer)?;
        }
        AsyncWriteExt::write_all(&mut stream, &buffer).await?;
    }
    AsyncWriteExt::close(&mut stream).await?;
    AsyncReadExt::read(&mut stream, &mut buffer).await.map(drop)
}

pub(super) async fn fetch(node: &Node, peer: PeerId, len: usize, path: Option<&str>) -> Result<Duration, Failure> {
    let start = Instant::now();
    let stream = node.open_stream(&peer, &[PROTOCOL]).await?;
    // On a worker, as in `benches/race`: waking the main thread would slow the baseline down.
    tokio::spawn(receive(stream, len, path.map(File::create).transpose()?)).await??;
    Ok(start.elapsed())
}

async fn receive(mut stream: Stream, len: usize, mut file: Option<File>) -> io::Result<()> {
    let mut buffer = vec![0; READ_LEN];
    for _ in 0..len / READ_LEN {
        AsyncReadExt::read_exact(&mut stream, &mut buffer).await?;
        if let Some(file) = &mut file {
            file.write_all(&buffer)?;
        }
    }
    Ok(())
}
