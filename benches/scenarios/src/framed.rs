//! Messages with length prefixes, for variants that are a single stream of bytes.

use std::io;

use bytes::{Buf as _, BytesMut};
use futures_util::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, BufWriter};

use crate::{
    messages::Messages,
    network::{Failure, Network},
    server::{READ_LEN, read_to_end},
};

/// Messages with four-byte length prefixes, buffered until 64 KiB are ready.
pub struct Framed<N: Network>(BufWriter<N::Stream>);

impl<N: Network> Framed<N> {
    /// Opens a flow on a new connection, which its stream must keep open.
    ///
    /// # Errors
    /// The connection or the stream cannot be opened.
    pub async fn dial(network: &N, address: &str) -> Result<Self, Failure> {
        let stream = N::open(&network.dial(address).await?).await?;
        Ok(Self(BufWriter::with_capacity(READ_LEN, stream)))
    }
}

impl<N: Network> Messages for Framed<N> {
    async fn send(&mut self, message: &[u8]) -> Result<(), Failure> {
        self.0.write_all(&u32::try_from(message.len())?.to_be_bytes()).await?;
        Ok(self.0.write_all(message).await?)
    }

    async fn finish(mut self) -> Result<u64, Failure> {
        self.0.close().await?;
        let mut received = [0; 8];
        self.0.get_mut().read_exact(&mut received).await?;
        Ok(u64::from_be_bytes(received))
    }
}

/// Reads the messages of a [`Framed`] to the end of the stream and counts them.
///
/// # Errors
/// Reading from the stream failed.
pub async fn count_frames(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<u64> {
    let mut frames = Frames::default();
    read_to_end(stream, |piece| frames.read(piece)).await?;
    Ok(frames.count)
}

/// Splits received bytes into messages.
#[derive(Default)]
struct Frames {
    /// An incomplete message or prefix.
    begun: BytesMut,
    count: u64,
}

impl Frames {
    fn read(&mut self, piece: &[u8]) {
        self.begun.extend_from_slice(piece);
        while let Some((prefix, after)) = self.begun.split_first_chunk() {
            let len = u32::from_be_bytes(*prefix) as usize;
            if after.len() < len {
                break;
            }
            self.begun.advance(size_of::<u32>());
            // Each message becomes a value that the application owns, as on a channel.
            std::hint::black_box(self.begun.split_to(len).freeze());
            self.count += 1;
        }
    }
}
