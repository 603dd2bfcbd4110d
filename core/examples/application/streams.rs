//! Both ends of the echo protocol.

use septa_core::connection::{ReadError, Stream, WriteError};

use super::MESSAGE_LEN;

/// The work on one stream. It never waits: a blocked call is retried at the stream's next event.
pub(crate) enum Task {
    Echo(Echo),
    Ask(Asking),
}

/// Data that was read from a stream and not yet written back.
///
/// Reading pauses until it is written, so the peer gets no new credit. A peer that never reads costs only one buffer.
#[derive(Default)]
pub(crate) struct Echo {
    pending: Vec<u8>,
}

/// A message that is being sent while its echo comes back.
#[derive(Default)]
pub(crate) struct Asking {
    written: usize,
    echoed: usize,
}

impl Task {
    /// Continues until the stream is blocked or has ended.
    pub(crate) fn advance(&mut self, stream: &mut Stream<'_>) -> Progress {
        match self {
            Self::Echo(echo) => echo.advance(stream),
            Self::Ask(asking) => asking.advance(stream),
        }
    }
}

/// Progress of a stream.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    /// An event follows when the stream can continue.
    Blocked,
    /// Both halves have ended.
    Ended,
    Failed,
}

impl Echo {
    fn advance(&mut self, stream: &mut Stream<'_>) -> Progress {
        let mut buffer = [0; 16 * 1024];
        loop {
            while !self.pending.is_empty() {
                match stream.write(&self.pending) {
                    Ok(count) => drop(self.pending.drain(..count)),
                    Err(WriteError::Blocked) => return Progress::Blocked,
                    Err(_) => return Progress::Failed,
                }
            }
            match stream.read(&mut buffer) {
                Ok(0) if stream.finish().is_ok() => return Progress::Ended,
                Ok(0) => return Progress::Failed,
                Ok(count) => self.pending.extend_from_slice(&buffer[..count]),
                Err(ReadError::Blocked) => return Progress::Blocked,
                Err(_) => return Progress::Failed,
            }
        }
    }
}

impl Asking {
    fn advance(&mut self, stream: &mut Stream<'_>) -> Progress {
        match self.write(stream) {
            Ok(()) | Err(WriteError::Blocked) => {}
            Err(_) => return Progress::Failed,
        }
        let mut buffer = [0; 16 * 1024];
        loop {
            match stream.read(&mut buffer) {
                Ok(0) => {
                    assert_eq!(self.echoed, MESSAGE_LEN, "the echo is as long as the message");
                    return Progress::Ended;
                }
                Ok(count) => {
                    let expected = (self.echoed..).map(byte_at);
                    assert!(buffer[..count].iter().copied().eq(expected.take(count)), "the echo is what was sent");
                    self.echoed += count;
                }
                Err(ReadError::Blocked) => return Progress::Blocked,
                Err(_) => return Progress::Failed,
            }
        }
    }

    /// Writes as much as the stream accepts, and finishes this half after the last byte.
    fn write(&mut self, stream: &mut Stream<'_>) -> Result<(), WriteError> {
        if self.written == MESSAGE_LEN {
            return Ok(());
        }
        while self.written < MESSAGE_LEN {
            let end = MESSAGE_LEN.min(self.written + 16 * 1024);
            let piece: Vec<u8> = (self.written..end).map(byte_at).collect();
            self.written += stream.write(&piece)?;
        }
        stream.finish()
    }
}

/// Returns the byte of the message at `index`.
fn byte_at(index: usize) -> u8 {
    (index % 251) as u8
}
