//! The arguments that `ping`, `identify`, `echo` and `perf` share.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use septa_core::{Multiaddr, connection::DialSecurity};

use super::{TransportArgs, address, quantity};

/// Arguments of every command that dials.
#[derive(Args, Debug)]
pub(crate) struct DialArgs {
    /// The peer's address, such as /ip4/127.0.0.1/tcp/4001/p2p/12D3Koo..., or with /udp/4001/quic-v1 for QUIC.
    #[arg(value_parser = address::of_peer)]
    pub(crate) address: Multiaddr,
    /// Accept any peer at the address. Required if the address has no /p2p part. An impostor then goes undetected.
    #[arg(long)]
    pub(crate) any_peer: bool,
    /// The identity file. Default: a new identity for this run.
    #[arg(long, value_name = "FILE")]
    pub(crate) identity: Option<PathBuf>,
    /// Append the keys of every connection to this file, to decrypt a packet capture. Anyone who has the file can read
    /// everything that the connections carried.
    #[arg(long, value_name = "FILE")]
    pub(crate) keylog: Option<PathBuf>,
    /// The security protocol to propose over TCP. TLS is faster between processors with AES instructions.
    #[arg(long, value_enum, default_value_t, ignore_case = true, conflicts_with = "keylog")]
    pub(crate) security: Security,
    /// Give up after this time, and print what was measured. Default: 30 s; for `ping`, 30 s for the connection and for
    /// each ping.
    #[arg(long, value_name = "TIME", value_parser = quantity::seconds)]
    pub(crate) timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) transport: TransportArgs,
}

/// The values of `--security`.
#[derive(Clone, Copy, Debug, Default, clap::ValueEnum)]
pub(crate) enum Security {
    #[default]
    Noise,
    Tls,
    TlsOrNoise,
}

impl From<Security> for DialSecurity {
    fn from(security: Security) -> Self {
        match security {
            Security::Noise => Self::Noise,
            Security::Tls => Self::Tls,
            Security::TlsOrNoise => Self::TlsOrNoise,
        }
    }
}

impl DialArgs {
    /// The given timeout, or the default.
    pub(crate) fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(Duration::from_secs(30))
    }
}
