//! A bare loop of Noise records over TCP: the bound for any implementation of Noise with the same cipher.
//!
//! The keys are fixed. There is no handshake, multiplexer, lock or second task.

use std::{
    io,
    ops::Range,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use futures_util::io::{AsyncRead, AsyncWrite};
use septa_race_scenarios::{Failure, Network, Server, StreamMessages};
use tokio::net::TcpStream;
use tokio_util::compat::Compat;

use crate::tcp::{self, Tcp};

const PREFIX_LEN: usize = 2;
const TAG_LEN: usize = 16;
const PLAINTEXT_LEN: usize = 16 * 1024;
const RECORD_LEN: usize = PREFIX_LEN + PLAINTEXT_LEN + TAG_LEN;
const RECORDS_PER_WRITE: usize = 4;
/// Room for a whole write after an incomplete record.
const INPUT_LEN: usize = (RECORDS_PER_WRITE + 1) * RECORD_LEN;
const DIALER_KEY: [u8; 32] = [1; 32];
const LISTENER_KEY: [u8; 32] = [2; 32];

pub(crate) struct NoiseLoop;

impl Network for NoiseLoop {
    type Connection = <Tcp as Network>::Connection;
    type Stream = Records;
    type Messages = StreamMessages<Self>;

    fn new() -> Result<Self, Failure> {
        Ok(Self)
    }

    async fn listen(&self, server: Arc<Server>) -> Result<String, Failure> {
        tcp::listen::<Self>(server, |socket| Records::new(socket, &LISTENER_KEY, &DIALER_KEY)).await
    }

    async fn dial(&self, address: &str) -> Result<Self::Connection, Failure> {
        Tcp.dial(address).await
    }

    async fn open(connection: &Self::Connection) -> Result<Records, Failure> {
        Ok(Records::new(Tcp::open(connection).await?, &DIALER_KEY, &LISTENER_KEY))
    }

    async fn messages(&self, address: &str) -> Result<StreamMessages<Self>, Failure> {
        StreamMessages::dial(self, address).await
    }

    async fn close(connection: Self::Connection) -> Result<(), Failure> {
        Tcp::close(connection).await
    }
}

/// The key and the record counter of one direction.
struct Cipher {
    key: LessSafeKey,
    counter: u64,
}

impl Cipher {
    fn new(key: &[u8; 32]) -> Self {
        let key = UnboundKey::new(&CHACHA20_POLY1305, key).expect("the cipher takes keys of 32 bytes");
        Self { key: LessSafeKey::new(key), counter: 0 }
    }

    /// Returns the next nonce, as in section 12.3 of the Noise specification.
    fn nonce(&mut self) -> Nonce {
        let mut nonce = [0; 12];
        nonce[4..].copy_from_slice(&self.counter.to_le_bytes());
        self.counter += 1;
        Nonce::assume_unique_for_key(nonce)
    }
}

/// A socket that seals on write and opens on read, in place, with one copy each way.
pub(crate) struct Records {
    socket: Compat<TcpStream>,
    sealer: Cipher,
    opener: Cipher,
    output: Vec<u8>,
    /// The bytes of `output` that the socket has taken.
    written: usize,
    input: Box<[u8]>,
    /// The part of `input` that is opened but unread.
    plaintext: Range<usize>,
    /// The part of `input` that is not opened yet.
    sealed: Range<usize>,
}

impl Records {
    fn new(socket: Compat<TcpStream>, sealing: &[u8; 32], opening: &[u8; 32]) -> Self {
        Self {
            socket,
            sealer: Cipher::new(sealing),
            opener: Cipher::new(opening),
            output: Vec::with_capacity(RECORDS_PER_WRITE * RECORD_LEN),
            written: 0,
            input: vec![0; INPUT_LEN].into(),
            plaintext: 0..0,
            sealed: 0..0,
        }
    }

    fn seal(&mut self, plaintext: &[u8]) -> io::Result<()> {
        self.output.extend_from_slice(&((plaintext.len() + TAG_LEN) as u16).to_be_bytes());
        let start = self.output.len();
        self.output.extend_from_slice(plaintext);
        let nonce = self.sealer.nonce();
        let tag = self.sealer.key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut self.output[start..]);
        self.output.extend_from_slice(tag.map_err(|_| io::Error::other("cannot seal a record"))?.as_ref());
        Ok(())
    }

    /// Opens the next record. Returns false if it is incomplete.
    fn open(&mut self) -> io::Result<bool> {
        let Some((prefix, rest)) = self.input[self.sealed.clone()].split_first_chunk_mut() else { return Ok(false) };
        let len = usize::from(u16::from_be_bytes(*prefix));
        let Some(record) = rest.get_mut(..len) else { return Ok(false) };
        let nonce = self.opener.nonce();
        let opened = self.opener.key.open_in_place(nonce, Aad::empty(), record);
        let start = self.sealed.start + PREFIX_LEN;
        self.plaintext = start..start + opened.map_err(|_| io::Error::other("a record is not authentic"))?.len();
        self.sealed.start = start + len;
        Ok(true)
    }

    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.written < self.output.len() {
            self.written += ready!(Pin::new(&mut self.socket).poll_write(cx, &self.output[self.written..]))?;
        }
        self.output.clear();
        self.written = 0;
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for Records {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        loop {
            let mut filled = 0;
            while filled < buffer.len() && (!this.plaintext.is_empty() || this.open()?) {
                let len = this.plaintext.len().min(buffer.len() - filled);
                buffer[filled..][..len].copy_from_slice(&this.input[this.plaintext.start..][..len]);
                this.plaintext.start += len;
                filled += len;
            }
            if filled > 0 || buffer.is_empty() {
                return Poll::Ready(Ok(filled));
            }
            this.input.copy_within(this.sealed.clone(), 0);
            this.sealed = 0..this.sealed.len();
            match ready!(Pin::new(&mut this.socket).poll_read(cx, &mut this.input[this.sealed.end..]))? {
                0 if this.sealed.is_empty() => return Poll::Ready(Ok(0)),
                0 => return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
                count => this.sealed.end += count,
            }
        }
    }
}

impl AsyncWrite for Records {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        // The records of a write leave with the next write or flush, so that this one never waits after sealing.
        ready!(self.poll_drain(cx))?;
        let data = &data[..data.len().min(RECORDS_PER_WRITE * PLAINTEXT_LEN)];
        for plaintext in data.chunks(PLAINTEXT_LEN) {
            self.seal(plaintext)?;
        }
        Poll::Ready(Ok(data.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_drain(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(cx))?;
        Pin::new(&mut self.socket).poll_close(cx)
    }
}
