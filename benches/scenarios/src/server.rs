//! The serving side of every scenario.

use std::{
    fmt, io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use futures_util::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::{flows::meter, messages::MESSAGE_LEN, network::Network, scenario::Scenario, upload};

/// The maximum number of bytes per read.
pub const READ_LEN: usize = 64 * 1024;
/// The client's request on a short stream.
pub(crate) const ASK: &[u8] = b"ex";
/// The server's answer on a short stream.
pub(crate) const ANSWER: &[u8] = b"!";

/// Serves streams and keeps the counters.
pub struct Server {
    scenario: Scenario,
    accepted: AtomicU64,
    open: AtomicU64,
    served: AtomicU64,
    failed: AtomicU64,
    /// Counted only in [`Scenario::Scale`] and [`Scenario::Upload`].
    bytes: AtomicU64,
}

/// A guard that counts a connection as open until it is dropped.
pub struct ServedConnection(Arc<Server>);

impl Drop for ServedConnection {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Relaxed);
    }
}

impl Server {
    pub(crate) fn new(scenario: Scenario) -> Arc<Self> {
        let [accepted, open, served, failed, bytes] = [const { AtomicU64::new(0) }; 5];
        Arc::new(Self { scenario, accepted, open, served, failed, bytes })
    }

    /// Counts a new connection.
    pub fn connection(self: &Arc<Self>) -> ServedConnection {
        self.accepted.fetch_add(1, Relaxed);
        self.open.fetch_add(1, Relaxed);
        ServedConnection(self.clone())
    }

    /// Counts an unexpected error. The first three are printed.
    pub fn failed(&self, error: impl fmt::Display) {
        if self.failed.fetch_add(1, Relaxed) < 3 {
            eprintln!("server: {error}");
        }
    }

    /// Counts a call, and returns its response.
    pub fn mirror<T>(&self, request: T) -> T {
        self.served.fetch_add(1, Relaxed);
        request
    }

    /// Serves one stream as the scenario requires.
    pub async fn serve<N: Network>(&self, mut stream: N::Stream) {
        let outcome = match self.scenario {
            Scenario::Bulk | Scenario::Messages => self.sink(&mut stream).await,
            Scenario::Channel => self.count::<N>(&mut stream).await,
            Scenario::Streams1 | Scenario::Streams16 => self.answer(&mut stream).await,
            Scenario::Scale => meter::<N>(&mut stream, &self.bytes).await,
            Scenario::Upload => upload::serve::<N>(&mut stream, &self.bytes).await,
            _ => self.echo::<N>(&mut stream).await,
        };
        if let Err(error) = outcome {
            self.failed(error);
        }
        // The client may have read the end and closed the connection before this returns.
        let _ = stream.close().await;
    }

    pub(crate) fn counts(&self) -> [(&'static str, u64); 5] {
        [
            ("accepted", &self.accepted),
            ("open", &self.open),
            ("served", &self.served),
            ("failed", &self.failed),
            ("bytes", &self.bytes),
        ]
        .map(|(name, count)| (name, count.load(Relaxed)))
    }

    async fn sink(&self, stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> io::Result<()> {
        let total = read_to_end(stream, |_| {}).await?;
        self.served.fetch_add(1, Relaxed);
        stream.write_all(&total.to_be_bytes()).await
    }

    async fn count<N: Network>(&self, stream: &mut N::Stream) -> io::Result<()> {
        let count = N::count_messages(stream, MESSAGE_LEN).await?;
        self.served.fetch_add(1, Relaxed);
        stream.write_all(&count.to_be_bytes()).await
    }

    async fn echo<N: Network>(&self, stream: &mut N::Stream) -> io::Result<()> {
        let mut buffer = [0; 256];
        loop {
            match stream.read(&mut buffer).await? {
                0 => break,
                count => N::send(stream, &buffer[..count]).await?,
            }
        }
        self.served.fetch_add(1, Relaxed);
        Ok(())
    }

    async fn answer(&self, stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> io::Result<()> {
        let mut asked = Vec::with_capacity(ASK.len());
        stream.read_to_end(&mut asked).await?;
        if asked != ASK {
            return Err(io::Error::other(format!("asked {asked:?}")));
        }
        self.served.fetch_add(1, Relaxed);
        stream.write_all(ANSWER).await
    }
}

/// Reads to the end of the stream and returns the number of bytes read.
///
/// Each chunk, of at most [`READ_LEN`] bytes, is passed to `seen`.
///
/// # Errors
/// Reading from the stream failed.
pub async fn read_to_end(stream: &mut (impl AsyncRead + Unpin), mut seen: impl FnMut(&[u8])) -> io::Result<u64> {
    let mut buffer = vec![0; READ_LEN];
    let mut total: u64 = 0;
    loop {
        match stream.read(&mut buffer).await? {
            0 => return Ok(total),
            count => {
                seen(&buffer[..count]);
                total += count as u64;
            }
        }
    }
}
