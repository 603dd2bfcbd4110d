//! Decodes the bytes that one end of a connection sends, down to the records of Noise or TLS.

use septa_core::{noise, varint};

use super::{plain::Plain, sealed::Sealed, tls};

/// Longest multistream-select line, in bytes. Anything longer is treated as another protocol.
const MAX_LINE: u64 = 1024;

/// A decoder for one end's output.
///
/// | state | next state | when |
/// |---|---|---|
/// | `Negotiating` | `Handshake` | the line that names Noise was sent |
/// | `Negotiating` | `Tls` | a TLS record follows a line |
/// | `Handshake` | `Records` | this end's last handshake message was sent |
/// | any | `Opaque` | the bytes are not recognised |
pub(super) struct Wire {
    state: State,
    /// Incomplete input, at most one record.
    buffer: Vec<u8>,
    /// The numbers of the handshake messages that this end sends.
    messages: &'static [u8],
}

enum State {
    /// Unencrypted multistream-select lines.
    Negotiating,
    /// Holds the number of handshake messages sent so far.
    Handshake(usize),
    Records(Plain),
    /// The handshake of TLS and what follows it, all in records.
    Tls(Plain),
    /// An unrecognised protocol.
    Opaque,
}

/// Why decoding stopped.
pub(super) enum Stop {
    /// More bytes are needed.
    Incomplete,
    /// The bytes do not match the expected protocol.
    Foreign,
}

impl Wire {
    pub(super) fn dialer() -> Self {
        Self { state: State::Negotiating, buffer: Vec::new(), messages: &[1, 3] }
    }

    pub(super) fn listener() -> Self {
        Self { state: State::Negotiating, buffer: Vec::new(), messages: &[2] }
    }

    /// Decodes sent bytes and calls `emit` with a description of each complete item.
    pub(super) fn take(&mut self, bytes: &[u8], sealed: &Sealed, emit: &mut dyn FnMut(&str)) {
        if let State::Opaque = self.state {
            return;
        }
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.extend_from_slice(bytes);
        let mut rest = buffer.as_slice();
        loop {
            match self.step(rest, sealed, emit) {
                Ok(left) => rest = left,
                Err(Stop::Incomplete) => break,
                Err(Stop::Foreign) => {
                    emit("something else than libp2p");
                    self.state = State::Opaque;
                    return;
                }
            }
        }
        let len = rest.len();
        buffer.drain(..buffer.len() - len);
        // An idle connection keeps no buffer.
        if len > 0 {
            self.buffer = buffer;
        }
    }

    /// Decodes one line, handshake message or record, and returns the remaining bytes.
    fn step<'b>(&mut self, bytes: &'b [u8], sealed: &Sealed, emit: &mut dyn FnMut(&str)) -> Result<&'b [u8], Stop> {
        match &mut self.state {
            State::Negotiating if tls::starts_record(*bytes.first_chunk().ok_or(Stop::Incomplete)?) => {
                self.state = State::Tls(Plain::default());
                Ok(bytes)
            }
            State::Tls(plain) => tls::record(bytes, plain, sealed, emit),
            State::Negotiating => {
                let (line, rest) = line(bytes)?;
                emit(&format!("multistream {}", line.escape_ascii()));
                if line == noise::PROTOCOL.as_str().as_bytes() {
                    self.state = State::Handshake(0);
                }
                Ok(rest)
            }
            State::Handshake(sent) => {
                let (message, rest) = message(bytes)?;
                let number = self.messages.get(*sent).copied().unwrap_or_default();
                emit(&format!("noise handshake message {number}, {} bytes", message.len()));
                *sent += 1;
                if *sent == self.messages.len() {
                    self.state = State::Records(Plain::default());
                }
                Ok(rest)
            }
            State::Records(plain) => {
                let (record, rest) = message(bytes)?;
                match sealed.take(record) {
                    Some(plaintext) => {
                        emit(&format!("noise record, {} bytes", plaintext.len()));
                        plain.take(&plaintext, emit);
                    }
                    None => {
                        emit(&format!("noise record, {} bytes, sealed by somebody else", record.len()));
                        plain.give_up();
                    }
                }
                Ok(rest)
            }
            State::Opaque => Err(Stop::Foreign),
        }
    }
}

/// Returns a multistream-select line without its length and newline, and the remaining bytes.
pub(super) fn line(bytes: &[u8]) -> Result<(&[u8], &[u8]), Stop> {
    let decoded = varint::decode(bytes, MAX_LINE).map_err(|_| Stop::Foreign)?;
    let (len, prefix) = decoded.ok_or(Stop::Incomplete)?;
    let len = usize::try_from(len).map_err(|_| Stop::Foreign)?;
    let (line, rest) = bytes.split_at(prefix).1.split_at_checked(len).ok_or(Stop::Incomplete)?;
    Ok((line.strip_suffix(b"\n").ok_or(Stop::Foreign)?, rest))
}

/// Returns a Noise message without its length, and the remaining bytes.
fn message(bytes: &[u8]) -> Result<(&[u8], &[u8]), Stop> {
    let (len, rest) = bytes.split_first_chunk::<{ noise::RECORD_HEADER_LEN }>().ok_or(Stop::Incomplete)?;
    rest.split_at_checked(usize::from(u16::from_be_bytes(*len))).ok_or(Stop::Incomplete)
}
