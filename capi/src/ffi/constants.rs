//! The constants of `septa.h`. They are literals, so that `tests/header.rs` can compare them.
#![allow(missing_docs, reason = "the header documents them")]

use std::ffi::{CStr, c_int};

pub const SEPTA_VERSION_MAJOR: c_int = 0;
pub const SEPTA_VERSION_MINOR: c_int = 1;
pub const SEPTA_VERSION_PATCH: c_int = 2;
pub const SEPTA_VERSION: &CStr = c"0.1.2";

pub const SEPTA_BUFFER: usize = 65656;
pub const SEPTA_MIN_BUFFER: usize = 64;
pub const SEPTA_KEY_SIZE: usize = 68;
pub const SEPTA_SEED_SIZE: usize = 32;
pub const SEPTA_PEER_SIZE: usize = 64;
pub const SEPTA_TEXT_SIZE: usize = 512;

pub const SEPTA_OK: c_int = 0;
pub const SEPTA_BLOCKED: c_int = -1;
pub const SEPTA_INVALID: c_int = -2;
pub const SEPTA_UNKNOWN: c_int = -3;
pub const SEPTA_ENDED: c_int = -4;
pub const SEPTA_RESET: c_int = -5;
pub const SEPTA_REFUSED: c_int = -6;
pub const SEPTA_LOST: c_int = -7;
pub const SEPTA_NOT_CONNECTED: c_int = -8;
pub const SEPTA_DENIED: c_int = -9;
pub const SEPTA_BUSY: c_int = -10;
pub const SEPTA_BROKEN: c_int = -11;
pub const SEPTA_STATE: c_int = -12;
pub const SEPTA_FORKED: c_int = -13;
pub const SEPTA_LIMIT: c_int = -14;
pub const SEPTA_SYSTEM: c_int = -15;

pub const SEPTA_CONNECT: c_int = 1;
pub const SEPTA_RESOLVE: c_int = 2;
pub const SEPTA_SEND: c_int = 3;
pub const SEPTA_SHUTDOWN: c_int = 4;
pub const SEPTA_CLOSE: c_int = 5;
pub const SEPTA_MULTICAST: c_int = 6;
pub const SEPTA_SEND_UDP: c_int = 7;
pub const SEPTA_OPENED: c_int = 10;
pub const SEPTA_CLOSED: c_int = 11;
pub const SEPTA_DIAL_FAILED: c_int = 12;
pub const SEPTA_STOPPED: c_int = 13;
pub const SEPTA_PEER_DENIED: c_int = 14;
pub const SEPTA_IDENTIFIED: c_int = 15;
pub const SEPTA_OPEN_UNBLOCKED: c_int = 16;
pub const SEPTA_PONG: c_int = 17;
pub const SEPTA_ACCEPTED: c_int = 20;
pub const SEPTA_READABLE: c_int = 21;
pub const SEPTA_WRITABLE: c_int = 22;
pub const SEPTA_STREAM_REFUSED: c_int = 23;
pub const SEPTA_NEGOTIATED: c_int = 24;
pub const SEPTA_RECEIVABLE: c_int = 30;
pub const SEPTA_SENDABLE: c_int = 31;
pub const SEPTA_DROPPED: c_int = 32;
pub const SEPTA_CANCELLED: c_int = 33;
pub const SEPTA_UNDELIVERED: c_int = 34;
pub const SEPTA_RESERVED: c_int = 40;
pub const SEPTA_FAILING: c_int = 41;
pub const SEPTA_RECOVERED: c_int = 42;

pub const SEPTA_INFO_AGENT: c_int = 1;
pub const SEPTA_INFO_PROTOCOL_VERSION: c_int = 2;
pub const SEPTA_INFO_OBSERVED_ADDRESS: c_int = 3;
pub const SEPTA_INFO_LISTEN_ADDRESS: c_int = 4;
pub const SEPTA_INFO_PROTOCOL: c_int = 5;

pub const SEPTA_CUBIC: c_int = 1;
pub const SEPTA_BBR: c_int = 2;

pub const SEPTA_DHT_SERVER: c_int = 0;
pub const SEPTA_DHT_NO_VALUES: c_int = 1;
pub const SEPTA_DHT_CLIENT: c_int = 2;

const _: () = assert!(SEPTA_BUFFER == crate::BUFFER && SEPTA_MIN_BUFFER == crate::MIN_BUFFER);
