//! Decodes the bytes that one end of a connection sends, down to the records of Noise or TLS.

use septa_core::{noise, varint};

use super::{listener::Listener, plain::Plain, sealed::Sealed, tls};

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
pub(crate) struct Wire {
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
pub(crate) enum Stop {
    /// More bytes are needed.
    Incomplete,
    /// The bytes do not match the expected protocol.
    Foreign,
}

impl Wire {
    pub(crate) fn dialer() -> Self {
        Self { state: State::Negotiating, buffer: Vec::new(), messages: &[1, 3] }
    }

    pub(crate) fn listener() -> Self {
        Self { state: State::Negotiating, buffer: Vec::new(), messages: &[2] }
    }

    /// Whether decoding has stopped for good.
    pub(crate) fn is_opaque(&self) -> bool {
        match &self.state {
            State::Negotiating | State::Handshake(_) => false,
            State::Records(plain) | State::Tls(plain) => plain.is_opaque(),
            State::Opaque => true,
        }
    }

    /// Decodes sent bytes and passes each complete item to `out`.
    pub(crate) fn take(&mut self, bytes: &[u8], sealed: &Sealed, out: &mut dyn Listener) {
        if let State::Opaque = self.state {
            return;
        }
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.extend_from_slice(bytes);
        let mut rest = buffer.as_slice();
        loop {
            match self.step(rest, sealed, out) {
                Ok(left) => {
                    rest = left;
                    out.end_of_record(rest.len());
                }
                Err(Stop::Incomplete) => break,
                Err(Stop::Foreign) => {
                    out.describe("something else than libp2p");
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
    fn step<'b>(&mut self, bytes: &'b [u8], sealed: &Sealed, out: &mut dyn Listener) -> Result<&'b [u8], Stop> {
        match &mut self.state {
            State::Negotiating if tls::starts_record(*bytes.first_chunk().ok_or(Stop::Incomplete)?) => {
                self.state = State::Tls(Plain::default());
                Ok(bytes)
            }
            State::Tls(plain) => tls::record(bytes, plain, sealed, out),
            State::Negotiating => {
                let (line, rest) = line(bytes)?;
                out.describe(&format!("multistream {}", line.escape_ascii()));
                if line == noise::PROTOCOL.as_str().as_bytes() {
                    self.state = State::Handshake(0);
                }
                Ok(rest)
            }
            State::Handshake(sent) => {
                let (message, rest) = message(bytes)?;
                let number = self.messages.get(*sent).copied().unwrap_or_default();
                out.describe(&format!("noise handshake message {number}, {} bytes", message.len()));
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
                        out.describe(&format!("noise record, {} bytes", plaintext.len()));
                        plain.take(&plaintext, out);
                    }
                    None => {
                        out.describe(&format!("noise record, {} bytes, sealed by somebody else", record.len()));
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
pub(crate) fn line(bytes: &[u8]) -> Result<(&[u8], &[u8]), Stop> {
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
