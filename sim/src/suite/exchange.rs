//! A self-verifying transfer. A stream must deliver a prefix of the sent data, and all of it if it ends cleanly.
//!
//! ```text
//! opener    -> key (8 bytes), length (8 bytes), then that many bytes derived from the key; end
//! acceptor  <- the number of bytes received (8 bytes); end
//! ```

use septa_core::ProtocolId;
use septa_driver::{OpenStreamError, ReadError, Stream, WriteError, node::OpenError};

use crate::Referee;

pub(super) const EXCHANGE: ProtocolId = ProtocolId::from_static("/septa/sim/exchange/1");

pub(super) const PREFIX: &str = "delivered bytes are a prefix of those that were sent";
pub(super) const WHOLE: &str = "a stream that ends cleanly was delivered whole";

/// The maximum size of one write.
const PIECE: usize = 20_000;

/// A stream ended before its exchange did, which is expected under faults.
#[derive(Debug, thiserror::Error)]
pub(super) enum Interrupted {
    #[error("no stream: {0}")]
    Open(#[from] OpenError),
    #[error("no protocol: {0}")]
    Negotiate(#[from] OpenStreamError),
    #[error("reading: {0}")]
    Read(#[from] ReadError),
    #[error("writing: {0}")]
    Write(#[from] WriteError),
    #[error("it ended early")]
    Short,
}

/// Sends `length` bytes and waits for the answer.
pub(super) async fn send(stream: &mut Stream, key: u64, length: u64, referee: &Referee) -> Result<(), Interrupted> {
    stream.send(&key.to_be_bytes()).await?;
    stream.send(&length.to_be_bytes()).await?;
    let mut sent = 0;
    let mut piece = [0; PIECE];
    while sent < length {
        // Varies the size of writes.
        let size = 1 + byte(key, sent) as usize * PIECE / 256;
        let size = size.min(usize::try_from(length - sent).unwrap_or(PIECE));
        fill(key, sent, &mut piece[..size]);
        stream.send(&piece[..size]).await?;
        sent += size as u64;
    }
    stream.finish()?;
    let mut answer = Vec::new();
    while let Some(chunk) = stream.read_chunk().await? {
        answer.extend_from_slice(&chunk);
    }
    if answer != length.to_be_bytes() {
        referee.blame(WHOLE, format!("sent {length} bytes with key {key:x}, but the answer is {answer:?}"));
    }
    Ok(())
}

/// Writes the same data as [`send`], as far as it fits, without waiting for the answer.
pub(super) async fn write(stream: &mut Stream, key: u64, length: usize) -> Result<(), Interrupted> {
    let mut bytes = [key.to_be_bytes(), (length as u64).to_be_bytes()].concat();
    bytes.resize(16 + length, 0);
    fill(key, 0, &mut bytes[16..]);
    stream.write_chunk(&mut bytes.into()).await?;
    Ok(stream.finish()?)
}

/// A completely received exchange.
pub(super) struct Received {
    pub(super) key: u64,
    length: u64,
}

/// Receives the data of one [`send`], and pauses after each chunk.
pub(super) async fn receive<F: Future<Output = ()>>(
    stream: &mut Stream,
    pause: impl Fn() -> F,
    referee: &Referee,
) -> Result<Received, Interrupted> {
    let mut head = Vec::with_capacity(16);
    let mut received = 0;
    while let Some(chunk) = stream.read_chunk().await? {
        let of_head = chunk.len().min(16 - head.len());
        head.extend_from_slice(&chunk[..of_head]);
        if let Some((key, length)) = read_head(&head) {
            let body = &chunk[of_head..];
            verify(key, length, received, body, referee);
            received += body.len() as u64;
        }
        pause().await;
    }
    match read_head(&head) {
        Some((key, length)) if received == length => Ok(Received { key, length }),
        Some((key, length)) => {
            referee.blame(WHOLE, format!("received {received} of {length} bytes with key {key:x}"));
            Err(Interrupted::Short)
        }
        None => {
            referee.blame(WHOLE, format!("received only {} bytes of the head", head.len()));
            Err(Interrupted::Short)
        }
    }
}

/// Confirms the length to the sender.
pub(super) async fn answer(stream: &mut Stream, received: &Received) -> Result<(), Interrupted> {
    stream.send(&received.length.to_be_bytes()).await?;
    Ok(stream.finish()?)
}

pub(super) fn read_head(head: &[u8]) -> Option<(u64, u64)> {
    let number = |range: std::ops::Range<usize>| head.get(range)?.try_into().ok().map(u64::from_be_bytes);
    Some((number(0..8)?, number(8..16)?))
}

/// Checks that `body` matches the bytes derived from the key at `offset`.
pub(super) fn verify(key: u64, length: u64, offset: u64, body: &[u8], referee: &Referee) {
    if offset + body.len() as u64 > length {
        referee.blame(PREFIX, format!("received more than {length} bytes with key {key:x}"));
    }
    if let Some((at, found)) = first_difference(key, offset, body) {
        referee.blame(PREFIX, format!("byte {at} of {length} with key {key:x} is {found}, not {}", byte(key, at)));
    }
}

/// Returns the offset and the value of the first byte of `body` that [`fill`] would not write.
fn first_difference(key: u64, offset: u64, body: &[u8]) -> Option<(u64, u8)> {
    let mut expected = [0; 256];
    let (start, chunk) =
        (offset..).step_by(expected.len()).zip(body.chunks(expected.len())).find(|(start, chunk)| {
            fill(key, *start, &mut expected[..chunk.len()]);
            **chunk != expected[..chunk.len()]
        })?;
    (start..).zip(chunk.iter().copied()).find(|(at, found)| byte(key, *at) != *found)
}

/// Fills `out` with the bytes derived from the key at `offset`. Works on whole words, since all data passes here twice.
pub(super) fn fill(key: u64, offset: u64, out: &mut [u8]) {
    let end = offset + out.len() as u64;
    let (head, rest) = out.split_at_mut((offset.next_multiple_of(8).min(end) - offset) as usize);
    let (words, tail) = rest.as_chunks_mut();
    (offset.div_ceil(8)..).zip(words).for_each(|(index, out)| *out = word(key, index));
    for (start, part) in [(offset, head), (end - tail.len() as u64, tail)] {
        (start..).zip(part).for_each(|(at, out)| *out = byte(key, at));
    }
}

/// Derives one byte from the key and its offset.
fn byte(key: u64, at: u64) -> u8 {
    word(key, at / 8)[(at % 8) as usize]
}

/// Derives the eight bytes that start at offset `8 * index`.
fn word(key: u64, index: u64) -> [u8; 8] {
    let mut word = key ^ index.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word.to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_changed_byte_is_found_at_every_alignment() {
        for (offset, length) in (0..9).flat_map(|offset| [0, 1, 7, 8, 9, 256, 515].map(|length| (offset, length))) {
            let mut body = vec![0; length];
            fill(7, offset, &mut body);
            assert!((offset..).zip(&body).all(|(at, found)| byte(7, at) == *found));
            assert_eq!(first_difference(7, offset, &body), None);
            for at in (0..length).rev() {
                body[at] ^= 1;
                assert_eq!(first_difference(7, offset, &body), Some((offset + at as u64, body[at])));
            }
        }
    }
}
