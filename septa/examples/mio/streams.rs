//! Both ends of the echo protocol, for streams of any length in a fixed amount of memory.
//!
//! For messages that fit into memory, `Host::write` and `Host::read_available` are simpler.

use septa_core::connection::{ReadError, Stream, WriteError};

/// Maximum length of one read or write, in bytes.
pub(crate) const PIECE: usize = 64 * 1024;
/// Byte `i` of a stream is `i % PERIOD`. A prime, so that a lost or repeated piece shows.
const PERIOD: usize = 251;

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

/// Messages that are sent while their echo comes back. Each waits for the whole echo of the previous one.
pub(crate) struct Asking {
    /// Long enough for a piece to start anywhere in the first period.
    pattern: Vec<u8>,
    message_len: usize,
    total_len: usize,
    is_finished: bool,
    written: usize,
    echoed: usize,
}

impl Task {
    /// Continues until the stream is blocked or has ended.
    pub(crate) fn advance(&mut self, stream: &mut Stream<'_>, buffer: &mut [u8]) -> Progress {
        match self {
            Self::Echo(echo) => echo.advance(stream, buffer),
            Self::Ask(asking) => asking.advance(stream, buffer),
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
    fn advance(&mut self, stream: &mut Stream<'_>, buffer: &mut [u8]) -> Progress {
        loop {
            while !self.pending.is_empty() {
                match stream.write(&self.pending) {
                    Ok(count) => {
                        self.pending.drain(..count);
                    }
                    Err(WriteError::Blocked) => return Progress::Blocked,
                    Err(_) => return Progress::Failed,
                }
            }

            match stream.read(buffer) {
                Ok(0) => match stream.finish() {
                    Ok(()) => return Progress::Ended,
                    Err(_) => return Progress::Failed,
                },
                Ok(count) => {
                    // Only the rest is copied. After an error, the next write returns it again.
                    let written = stream.write(&buffer[..count]).unwrap_or(0);
                    self.pending.extend_from_slice(&buffer[written..count]);
                }
                Err(ReadError::Blocked) => return Progress::Blocked,
                Err(_) => return Progress::Failed,
            }
        }
    }
}

impl Asking {
    pub(crate) fn new(message_len: usize, count: usize) -> Self {
        let pattern = (0..PERIOD + PIECE).map(|index| (index % PERIOD) as u8).collect();
        Self { pattern, message_len, total_len: message_len * count, is_finished: false, written: 0, echoed: 0 }
    }

    fn advance(&mut self, stream: &mut Stream<'_>, buffer: &mut [u8]) -> Progress {
        loop {
            match stream.read(buffer) {
                Ok(0) => {
                    assert_eq!(self.echoed, self.total_len, "the echo is as long as the messages");
                    return Progress::Ended;
                }
                Ok(count) => {
                    assert!(&buffer[..count] == self.piece(self.echoed, count), "the echo is what was sent");
                    self.echoed += count;
                }
                Err(ReadError::Blocked) => break,
                Err(_) => return Progress::Failed,
            }
        }

        match self.write(stream) {
            Ok(()) | Err(WriteError::Blocked) => Progress::Blocked,
            Err(_) => Progress::Failed,
        }
    }

    /// Writes as much of the current message as the stream accepts, and finishes this half after the last one.
    fn write(&mut self, stream: &mut Stream<'_>) -> Result<(), WriteError> {
        let returned = self.echoed.checked_div(self.message_len).unwrap_or(0);
        let end = self.total_len.min((returned + 1) * self.message_len);
        while self.written < end {
            self.written += stream.write(self.piece(self.written, PIECE.min(end - self.written)))?;
        }

        if self.written == self.total_len && !self.is_finished {
            stream.finish()?;
            self.is_finished = true;
        }
        Ok(())
    }

    fn piece(&self, offset: usize, len: usize) -> &[u8] {
        &self.pattern[offset % PERIOD..][..len]
    }
}
