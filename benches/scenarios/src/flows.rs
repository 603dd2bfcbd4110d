//! Many streams that all send at once, for [`Scenario::Scale`](crate::Scenario::Scale).

use std::{
    cell::RefCell,
    future::poll_fn,
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};

use futures_util::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinHandle;

use crate::{
    client::expect_end,
    network::{Failure, Network},
    server::{ANSWER, READ_LEN},
};

// All streams share the application's buffers. Otherwise those would dominate both the memory and the cache misses.
static PIECE: [u8; READ_LEN] = [7; READ_LEN];
thread_local! {
    static BUFFER: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_LEN]);
}

/// Streams that the server has accepted, and their connections.
pub(crate) struct Flows<N: Network> {
    connections: Vec<N::Connection>,
    silent: Vec<N::Stream>,
    writers: Vec<JoinHandle<Result<u64, Failure>>>,
    stop: Arc<AtomicBool>,
}

impl<N: Network> Flows<N> {
    /// Opens `connections` with `streams` each, one at a time, and exchanges a byte on each stream.
    pub(crate) async fn open(network: &N, address: &str, connections: usize, streams: usize) -> Result<Self, Failure> {
        let (mut open, mut silent) = (Vec::with_capacity(connections), Vec::with_capacity(connections * streams));
        for _ in 0..connections {
            let connection = network.dial(address).await?;
            for _ in 0..streams {
                let mut stream = N::open(&connection).await?;
                N::send(&mut stream, ANSWER).await?;
                stream.read_exact(&mut [0; ANSWER.len()]).await?;
                silent.push(stream);
            }
            open.push(connection);
        }
        Ok(Self { connections: open, silent, writers: Vec::new(), stop: Arc::default() })
    }

    /// Starts a task for each stream that writes as fast as it can.
    pub(crate) fn push(&mut self) {
        let writers = self.silent.drain(..).map(|stream| tokio::spawn(write::<N>(stream, self.stop.clone())));
        self.writers.extend(writers);
    }

    /// Waits until the server has read everything, closes the connections, and returns the number of bytes pushed.
    pub(crate) async fn finish(mut self) -> Result<u64, Failure> {
        self.stop.store(true, Relaxed);
        // Streams that are still silent must end too.
        self.push();
        let mut sent = 0;
        for writer in self.writers {
            sent += writer.await??;
        }
        for connection in self.connections {
            N::close(connection).await?;
        }
        Ok(sent)
    }
}

async fn write<N: Network>(mut stream: N::Stream, stop: Arc<AtomicBool>) -> Result<u64, Failure> {
    let mut sent = 0;
    while !stop.load(Relaxed) {
        stream.write_all(&PIECE).await?;
        sent += PIECE.len() as u64;
    }
    stream.close().await?;
    expect_end(&mut stream, &[]).await?;
    Ok(sent)
}

/// Serves one stream of [`Flows`]: answers its first byte, then adds the rest to `bytes` as it arrives.
pub(crate) async fn meter<N: Network>(stream: &mut N::Stream, bytes: &AtomicU64) -> io::Result<()> {
    stream.read_exact(&mut [0; ANSWER.len()]).await?;
    N::send(stream, ANSWER).await?;
    loop {
        let read = poll_fn(|cx| {
            BUFFER.with_borrow_mut(|buffer| futures_util::AsyncRead::poll_read(Pin::new(&mut *stream), cx, buffer))
        });
        match read.await? {
            0 => return Ok(()),
            count => bytes.fetch_add(count as u64, Relaxed),
        };
    }
}
