//! Yamux frames from plain numbers, valid or not, for tests and simulated peers. Not part of the public API.
//!
//! Shares no code with the session's encoder, so that tests do not inherit a mistake from it. It needs no feature,
//! because the simulator's hostile peers are part of release builds.

use alloc::vec::Vec;

/// Frame type: `length` bytes of data follow.
pub const DATA: u8 = 0;
/// Frame type: `length` is more credit, or the code of a reset.
pub const WINDOW_UPDATE: u8 = 1;
/// Frame type: `length` is a value to echo.
pub const PING: u8 = 2;
/// Frame type: `length` is the code with which the session ends.
pub const GO_AWAY: u8 = 3;

/// No flag.
pub const NONE: u16 = 0;
/// Flag: opens a stream, or asks for a pong.
pub const SYN: u16 = 1;
/// Flag: accepts a stream, or answers a ping.
pub const ACK: u16 = 2;
/// Flag: ends the sender's half of a stream.
pub const FIN: u16 = 4;
/// Flag: resets a stream.
pub const RST: u16 = 8;

/// Encodes a header of version 0 (yamux spec, framing).
pub const fn header(kind: u8, flags: u16, stream: u32, length: u32) -> [u8; 12] {
    let [f0, f1] = flags.to_be_bytes();
    let [s0, s1, s2, s3] = stream.to_be_bytes();
    let [l0, l1, l2, l3] = length.to_be_bytes();
    [0, kind, f0, f1, s0, s1, s2, s3, l0, l1, l2, l3]
}

/// Encodes a [`header`] as a vector, to join it with other frames or with a body of any length.
pub fn frame(kind: u8, flags: u16, stream: u32, length: u32) -> Vec<u8> {
    header(kind, flags, stream, length).to_vec()
}

/// Encodes a data frame with its body.
pub fn data(flags: u16, stream: u32, body: &[u8]) -> Vec<u8> {
    [&header(DATA, flags, stream, u32::try_from(body.len()).unwrap_or(u32::MAX)), body].concat()
}
