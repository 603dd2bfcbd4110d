//! Decodes the plaintext that one end sends inside Noise or TLS: the optional muxer negotiation, then Yamux.

use septa_core::yamux;

use super::{
    listener::{Frame, Listener},
    wire::{self, Stop},
};

/// Maximum number of body bytes shown for a frame.
const SHOWN: usize = 128;
const YAMUX: &[u8] = b"/yamux/1.0.0";
/// The type of frames that have a body.
const DATA: u8 = 0;
const WINDOW_UPDATE: u8 = 1;
/// A longer body is passed on in parts, since a peer can announce any length.
const MAX_BODY: usize = 64 * 1024;

/// A decoder for one direction's plaintext.
///
/// | state | next state | when |
/// |---|---|---|
/// | `Undecided` | `Negotiating`, `Frames` | the first byte shows which |
/// | `Negotiating` | `Frames` | the line that names Yamux was sent |
/// | any | `Opaque` | the bytes are not recognised, or some are missing |
#[derive(Default)]
pub(super) struct Plain {
    state: State,
    /// Incomplete input: part of a header, of a body's shown bytes, or of a line.
    buffer: Vec<u8>,
    /// Remaining bytes of the current body, which its description skips.
    skipped: usize,
    /// The frame whose body is incomplete.
    frame: Option<Frame>,
}

#[derive(Default, PartialEq, Eq)]
enum State {
    #[default]
    Undecided,
    Negotiating,
    Frames,
    Opaque,
}

impl Plain {
    /// Stops decoding, because the bytes that follow cannot be interpreted.
    pub(super) fn give_up(&mut self) {
        self.state = State::Opaque;
        self.buffer = Vec::new();
    }

    pub(super) fn is_opaque(&self) -> bool {
        self.state == State::Opaque
    }

    pub(super) fn take(&mut self, bytes: &[u8], out: &mut dyn Listener) {
        if self.state == State::Opaque {
            return;
        }
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.extend_from_slice(bytes);
        let mut rest = buffer.as_slice();
        loop {
            rest = self.body(rest, out);
            match self.step(rest, out) {
                Ok(left) => rest = left,
                Err(Stop::Incomplete) => break,
                Err(Stop::Foreign) => {
                    out.describe("something else than Yamux");
                    return self.give_up();
                }
            }
        }
        if !rest.is_empty() {
            self.buffer = rest.to_vec();
        }
    }

    /// Continues the body of the current frame, and returns the remaining bytes.
    fn body<'b>(&mut self, bytes: &'b [u8], out: &mut dyn Listener) -> &'b [u8] {
        let Some(mut frame) = self.frame.take() else { return bytes };
        let (part, rest) = bytes.split_at(self.skipped.min(bytes.len()));
        self.skipped -= part.len();
        frame.body.extend_from_slice(part);

        if self.skipped == 0 {
            out.frame(frame);
        } else if frame.body.len() < MAX_BODY {
            self.frame = Some(frame);
        } else {
            self.frame = Some(Frame { stream: frame.stream, flags: frame.flags & !Frame::SYN, body: Vec::new() });
            out.frame(Frame { flags: frame.flags & Frame::SYN, ..frame });
        }
        rest
    }

    /// Decodes one line or frame and returns the remaining bytes.
    fn step<'b>(&mut self, bytes: &'b [u8], out: &mut dyn Listener) -> Result<&'b [u8], Stop> {
        match self.state {
            State::Undecided => {
                // Yamux begins with its version, a line with its length.
                self.state = match bytes.first().ok_or(Stop::Incomplete)? {
                    0 => State::Frames,
                    _ => State::Negotiating,
                };
                Ok(bytes)
            }
            State::Negotiating => {
                let (line, rest) = wire::line(bytes)?;
                out.describe(&format!("multistream {}", line.escape_ascii()));
                if line == YAMUX {
                    self.state = State::Frames;
                }
                Ok(rest)
            }
            State::Frames => self.frame(bytes, out),
            State::Opaque => Err(Stop::Foreign),
        }
    }

    fn frame<'b>(&mut self, bytes: &'b [u8], out: &mut dyn Listener) -> Result<&'b [u8], Stop> {
        let (header, rest) = bytes.split_first_chunk::<{ yamux::HEADER_LEN }>().ok_or(Stop::Incomplete)?;
        let [version, kind, f0, f1, s0, s1, s2, s3, l0, l1, l2, l3] = *header;
        if version != 0 {
            return Err(Stop::Foreign);
        }
        let length = u32::from_be_bytes([l0, l1, l2, l3]);
        let body_len = if kind == DATA { usize::try_from(length).unwrap_or(usize::MAX) } else { 0 };
        let (shown, rest) = rest.split_at_checked(body_len.min(SHOWN)).ok_or(Stop::Incomplete)?;
        self.skipped = body_len - shown.len();
        let flags = u16::from_be_bytes([f0, f1]);
        let stream = u32::from_be_bytes([s0, s1, s2, s3]);
        if matches!(kind, DATA | WINDOW_UPDATE) {
            self.frame = Some(Frame { stream, flags, body: shown.to_vec() });
        }

        let mut text = format!("yamux {}{} stream {stream} length {length}", name(kind), names(flags));
        if !shown.is_empty() {
            text.push_str(&format!(" \"{}\"", shown.escape_ascii()));
        }
        if self.skipped > 0 {
            text.push_str(&format!(" and {} bytes more", self.skipped));
        }
        out.describe(&text);
        Ok(rest)
    }
}

fn name(kind: u8) -> String {
    match kind {
        DATA => "data".to_owned(),
        WINDOW_UPDATE => "window update".to_owned(),
        2 => "ping".to_owned(),
        3 => "go away".to_owned(),
        other => format!("type {other}"),
    }
}

fn names(flags: u16) -> String {
    let known = ["SYN", "ACK", "FIN", "RST"];
    let mut text = String::new();
    for (bit, name) in known.iter().enumerate().filter(|(bit, _)| flags >> bit & 1 == 1) {
        text.push(if bit == flags.trailing_zeros() as usize { ' ' } else { '+' });
        text.push_str(name);
    }
    let unknown = flags >> known.len();
    if unknown > 0 { format!("{text} flags {flags:#06x}") } else { text }
}
