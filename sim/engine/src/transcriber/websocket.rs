//! Removes the framing of WebSocket from the bytes that one end of a connection sends, if it has any.

/// The empty line after the HTTP headers.
const END_OF_UPGRADE: u32 = u32::from_be_bytes(*b"\r\n\r\n");

#[derive(Default)]
pub(super) enum Unframer {
    #[default]
    Undecided,
    /// The connection does not use WebSocket.
    Bare,
    /// Holds the last four bytes of the HTTP headers.
    Upgrade(u32),
    /// Holds the start of a frame's header.
    Header(Vec<u8>),
    Payload {
        left: u64,
        mask: [u8; 4],
        is_data: bool,
    },
}

impl Unframer {
    /// Consumes bytes up to the end of the next piece of payload, and returns that piece.
    pub(super) fn next_payload(&mut self, bytes: &mut &[u8]) -> Option<Vec<u8>> {
        loop {
            match self {
                // `GET` or `HTTP`. Multistream-select begins with the length 19.
                Self::Undecided if matches!(bytes.first()?, b'G' | b'H') => *self = Self::Upgrade(0),
                Self::Undecided => *self = Self::Bare,
                Self::Upgrade(END_OF_UPGRADE) | Self::Payload { left: 0, .. } => *self = Self::Header(Vec::new()),
                Self::Upgrade(last) => *last = *last << 8 | u32::from(*bytes.split_off_first()?),
                Self::Header(header) => {
                    header.push(*bytes.split_off_first()?);
                    if let Some(payload) = Self::after_header(header) {
                        *self = payload;
                    }
                }
                Self::Bare | Self::Payload { .. } if bytes.is_empty() => return None,
                Self::Bare => return Some(std::mem::take(bytes).to_vec()),
                Self::Payload { left, mask, is_data } => {
                    let len = bytes.len().min(usize::try_from(*left).unwrap_or(usize::MAX));
                    let masked = bytes.split_off(..len)?;
                    let payload = masked.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask).collect();
                    mask.rotate_left(len % 4);
                    *left -= len as u64;
                    if *is_data {
                        return Some(payload);
                    }
                }
            }
        }
    }

    /// Returns `None` while the header is incomplete (RFC 6455, section 5.2).
    fn after_header(header: &[u8]) -> Option<Self> {
        let ([first, second], rest) = header.split_first_chunk()?;
        let (left, rest) = match second & 0x7f {
            126 => rest.split_first_chunk().map(|(len, rest)| (u16::from_be_bytes(*len).into(), rest))?,
            127 => rest.split_first_chunk().map(|(len, rest)| (u64::from_be_bytes(*len), rest))?,
            len => (len.into(), rest),
        };
        let mask = if second & 0x80 == 0 { [0; 4] } else { *rest.first_chunk()? };
        Some(Self::Payload { left, mask, is_data: first & 0x08 == 0 })
    }
}
