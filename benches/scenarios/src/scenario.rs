//! The list of scenarios.

use std::{fmt, str::FromStr};

use crate::network::Failure;

/// A workload on which the variants are compared.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Scenario {
    /// One stream, one way, 64 KiB per write and read.
    Bulk,
    /// One stream, one way, 100 bytes per write and up to 64 KiB per read.
    Messages,
    /// One-way messages of 100 bytes, with their boundaries preserved if the variant supports it.
    Channel,
    /// Round trips of 32 bytes, one at a time.
    RoundTrip,
    /// Round trips of 32 bytes, one at a time, with both ends in one process.
    RoundTripOneProcess,
    /// 64 tasks that each repeatedly connect, echo one byte on one stream, and close.
    Connections,
    /// One task that repeatedly opens a stream, sends two bytes and reads one. Both ends finish each stream.
    Streams1,
    /// Sixteen tasks like that of [`Self::Streams1`], on one connection.
    Streams16,
    /// Typed calls with 100 bytes, one at a time.
    Calls1,
    /// Typed calls with 100 bytes from 64 tasks, on one connection.
    Calls64,
    /// Typed calls with 64 KiB in a `Vec<u8>` from eight tasks.
    CallsVec,
    /// Typed calls with 64 KiB in `Bytes` from eight tasks.
    CallsBytes,
    /// Typed calls with 100 bytes from a thousand clients, each with a connection and one call at a time.
    Crowd,
    /// A thousand connections without streams.
    Idle,
    /// A first request on a new connection, then small requests beside an upload.
    Upload,
    /// A chosen number of connections and streams that all send at once. It is not part of [`Self::ALL`].
    Scale,
}

impl Scenario {
    /// The scenarios of a race, in display order.
    pub const ALL: [Self; 15] = [
        Self::Bulk,
        Self::Messages,
        Self::Channel,
        Self::RoundTrip,
        Self::RoundTripOneProcess,
        Self::Connections,
        Self::Streams1,
        Self::Streams16,
        Self::Calls1,
        Self::Calls64,
        Self::CallsVec,
        Self::CallsBytes,
        Self::Crowd,
        Self::Idle,
        Self::Upload,
    ];

    /// Returns the name used on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Bulk => "bulk",
            Self::Messages => "messages",
            Self::Channel => "channel",
            Self::RoundTrip => "roundtrip",
            Self::RoundTripOneProcess => "roundtrip-one-process",
            Self::Connections => "connections",
            Self::Streams1 => "streams-1",
            Self::Streams16 => "streams-16",
            Self::Calls1 => "calls-1",
            Self::Calls64 => "calls-64",
            Self::CallsVec => "calls-vec",
            Self::CallsBytes => "calls-bytes",
            Self::Crowd => "crowd",
            Self::Idle => "idle",
            Self::Upload => "upload",
            Self::Scale => "scale",
        }
    }

    /// Returns whether the scenario is for [`Calls`](crate::Calls).
    pub fn makes_calls(self) -> bool {
        matches!(self, Self::Calls1 | Self::Calls64 | Self::CallsVec | Self::CallsBytes | Self::Crowd)
    }

    /// Returns whether the scenario needs several streams per connection, which plain TCP lacks.
    pub fn needs_streams(self) -> bool {
        matches!(self, Self::Streams1 | Self::Streams16)
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Scenario {
    type Err = Failure;

    fn from_str(name: &str) -> Result<Self, Failure> {
        let found = Self::ALL.into_iter().find(|scenario| scenario.name() == name);
        found.ok_or_else(|| format!("no scenario is called '{name}'").into())
    }
}
