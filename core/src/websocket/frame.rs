//! Frames as a byte stream (RFC 6455, section 5). No message is collected, so an announced length costs no memory.

use alloc::vec::Vec;
use core::{mem, ops::Range};

const CONTINUATION: u8 = 0;
pub(crate) const BINARY: u8 = 2;
pub(crate) const CLOSE: u8 = 8;
const PING: u8 = 9;
pub(crate) const PONG: u8 = 10;

const FINAL: u8 = 0x80;
const MASKED: u8 = 0x80;
/// The longest payload whose length fits the second byte, and the longest of a control frame.
const MAX_SHORT: u8 = 125;
/// The longest header of a frame that this end sends: a length of 16 bits, and a mask.
pub(crate) const MAX_SENT_HEADER: usize = 8;

/// Why no frame follows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Stop {
    /// A Close frame, with its code.
    Close(Option<u16>),
    Invalid(&'static str),
}

#[derive(Default, Debug)]
pub(crate) struct Decoder {
    expects_mask: bool,
    header: [u8; 14],
    header_len: usize,
    /// The opcode of the frame whose header is complete, and the bytes that it still lacks.
    frame: Option<(u8, u64)>,
    /// Rotated, so that its first byte is that of the next byte of the payload.
    mask: [u8; 4],
    is_fragmented: bool,
    control: Vec<u8>,
    /// The payload of the latest unanswered ping. Earlier ones need no pong (section 5.5.3), so a flood fills nothing.
    pub(crate) ping: Option<Vec<u8>>,
}

impl Decoder {
    pub(crate) fn new(expects_mask: bool) -> Self {
        Self { expects_mask, ..Self::default() }
    }

    /// Unmasks and joins the payloads in place, and returns them. Must not be called again after a [`Stop`].
    pub(crate) fn decode<'d>(&mut self, data: &'d mut [u8]) -> (&'d mut [u8], Option<Stop>) {
        let mut payload = 0..0;
        let stop = self.gather(data, &mut payload).err();
        (data.get_mut(payload).unwrap_or_default(), stop)
    }

    fn gather(&mut self, data: &mut [u8], payload: &mut Range<usize>) -> Result<(), Stop> {
        let mut at = 0_usize;
        loop {
            let Some((opcode, left)) = self.frame else {
                let Some(byte) = data.get(at) else { return Ok(()) };
                at = at.saturating_add(1);
                self.frame = self.push_header(*byte).map_err(Stop::Invalid)?;
                continue;
            };

            let piece = at..at.saturating_add(usize::try_from(left).unwrap_or(usize::MAX)).min(data.len());
            let len = piece.len();
            let bytes = data.get_mut(piece.clone()).unwrap_or_default();
            at = piece.end;
            if self.expects_mask {
                apply_mask(bytes, self.mask);
                self.mask.rotate_left(len % 4);
            }

            if opcode >= CLOSE {
                self.control.extend_from_slice(bytes);
            } else if Range::is_empty(payload) {
                *payload = piece;
            } else {
                data.copy_within(piece, payload.end);
                payload.end = payload.end.saturating_add(len);
            }

            self.frame = Some((opcode, left.saturating_sub(len as u64))).filter(|(_, left)| *left > 0);
            if self.frame.is_some() {
                return Ok(());
            }

            match (opcode, mem::take(&mut self.control)) {
                (CLOSE, body) if body.len() == 1 => return Err(Stop::Invalid("half a close code")),
                (CLOSE, body) => return Err(Stop::Close(body.first_chunk().copied().map(u16::from_be_bytes))),
                (PING, body) => self.ping = Some(body),
                _ => {}
            }
        }
    }

    /// Adds a byte to the header. Returns the opcode and the length once it is complete.
    fn push_header(&mut self, byte: u8) -> Result<Option<(u8, u64)>, &'static str> {
        if let Some(slot) = self.header.get_mut(self.header_len) {
            *slot = byte;
        }
        self.header_len = self.header_len.saturating_add(1);

        let Some([first, second, rest @ ..]) = self.header.get(..self.header_len) else { return Ok(None) };
        let is_final = first & FINAL != 0;
        let opcode = first & !FINAL;
        let short = second & !MASKED;
        let extended = match opcode {
            3..8 | 11.. => return Err("a reserved bit or opcode"),
            _ if (second & MASKED != 0) != self.expects_mask => return Err("only a client masks, and always"),
            CLOSE.. if !is_final || short > MAX_SHORT => return Err("a split or overlong control frame"),
            ..CLOSE if (opcode == CONTINUATION) != self.is_fragmented => return Err("a stray or missing continuation"),
            _ if short == 126 => 2,
            _ if short == 127 => 8,
            _ => 0,
        };
        let Some((len, mask)) = rest.split_at_checked(extended) else { return Ok(None) };

        if self.expects_mask {
            let Ok(mask) = mask.try_into() else { return Ok(None) };
            self.mask = mask;
        }

        let len = len.iter().map(|byte| u64::from(*byte)).reduce(|sum, byte| (sum << 8) | byte).unwrap_or(short.into());
        i64::try_from(len).map_err(|_| "a length of 64 bits")?;
        if opcode < CLOSE {
            self.is_fragmented = !is_final;
        }
        self.header_len = 0;
        Ok(Some((opcode, len)))
    }
}

/// The part of `out` for the payload of a frame that [`encode`] then completes.
pub(crate) fn payload_room(out: &mut [u8], is_masked: bool) -> &mut [u8] {
    let start = payload_start(is_masked);
    let end = out.len().min(start.saturating_add(u16::MAX.into()));
    out.get_mut(start..end).unwrap_or_default()
}

fn payload_start(is_masked: bool) -> usize {
    if is_masked { MAX_SENT_HEADER } else { 4 }
}

/// Makes a frame at the front of `out` from the first `len` bytes of its [`payload_room`]. Returns its length.
pub(crate) fn encode(out: &mut [u8], opcode: u8, len: usize, mask: Option<[u8; 4]>) -> usize {
    let end = payload_start(mask.is_some()).saturating_add(len);
    let Some([first, second, high, low, rest @ ..]) = out.get_mut(..end) else { return 0 };
    let short = u8::try_from(len).ok().filter(|len| *len <= MAX_SHORT);
    *first = FINAL | opcode;
    *second = short.unwrap_or(126);
    [.., *high, *low] = len.to_be_bytes();
    if let Some((mask, (key, payload))) = mask.zip(rest.split_first_chunk_mut()) {
        *second |= MASKED;
        *key = mask;
        apply_mask(payload, mask);
    }

    if short.is_none() {
        return end;
    }

    // Browsers refuse a length that is not in its shortest form.
    out.copy_within(4..end, 2);
    end.saturating_sub(2)
}

fn apply_mask(data: &mut [u8], mask: [u8; 4]) {
    let (words, rest) = data.as_chunks_mut();
    for word in words.iter_mut() {
        *word = (u32::from_ne_bytes(*word) ^ u32::from_ne_bytes(mask)).to_ne_bytes();
    }
    for (byte, mask) in rest.iter_mut().zip(mask) {
        *byte ^= mask;
    }
}
