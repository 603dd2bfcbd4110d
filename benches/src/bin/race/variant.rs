//! The implementations that take part, and the program that holds each.

use std::{fmt, process::ExitCode};

use clap::ValueEnum;
use septa_race_scenarios::{Scenario, node};

use crate::{
    noise_loop::NoiseLoop,
    septa::{Defaults, OverQuic, Septa, Setup, WithBbr, WithTls},
    septa_calls::SeptaCalls,
    septa_host::SeptaHost,
    septa_node::SeptaNode,
    septa_streams::SeptaStreams,
    tcp::Tcp,
};

/// An implementation that takes part in a race. A variant of Septa is divided by each variant after it in this list.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Variant {
    SeptaBatch,
    SeptaHost,
    SeptaNamed,
    SeptaNode,
    SeptaTls,
    Septa,
    SeptaBbr,
    SeptaQuic,
    SeptaQuicBbr,
    RustLibp2p,
    RustLibp2pQuic,
    Litep2p,
    Tonic,
    Tarpc,
    Quinn,
    QuinnBbr,
    QuinnJumbo,
    RustlsChacha,
    RustlsAes,
    RustlsBbr,
    RustlsMutual,
    NoiseLoop,
    Tcp,
}

/// The program that runs the nodes of a variant.
pub(crate) enum Program {
    This,
    RustLibp2p,
    Rivals,
}

impl Variant {
    pub(crate) fn is_septa(self) -> bool {
        self <= Self::SeptaQuicBbr
    }

    pub(crate) fn program(self) -> Program {
        match self {
            Self::RustLibp2p | Self::RustLibp2pQuic => Program::RustLibp2p,
            Self::Litep2p | Self::Quinn | Self::QuinnBbr | Self::QuinnJumbo => Program::Rivals,
            Self::RustlsChacha | Self::RustlsAes | Self::RustlsBbr | Self::RustlsMutual => Program::Rivals,
            Self::Tonic | Self::Tarpc => Program::Rivals,
            _ => Program::This,
        }
    }

    pub(crate) fn runs(self, scenario: Scenario) -> bool {
        match self {
            Self::SeptaNamed | Self::Tonic | Self::Tarpc => scenario.makes_calls(),
            _ if scenario == Scenario::Crowd => matches!(self, Self::Septa | Self::SeptaTls),
            _ if scenario.makes_calls() => {
                matches!(self, Self::Septa | Self::SeptaTls | Self::SeptaQuic | Self::RustLibp2p)
            }
            Self::SeptaNode => scenario.needs_streams(),
            Self::SeptaBatch | Self::SeptaHost => scenario == Scenario::Channel,
            Self::SeptaBbr | Self::SeptaQuicBbr | Self::QuinnBbr | Self::RustlsBbr => scenario == Scenario::Upload,
            // A line is too slow for the cipher to matter.
            Self::SeptaTls | Self::RustlsChacha | Self::Tcp if scenario == Scenario::Upload => false,
            // It keeps at most two connections to a peer.
            Self::Litep2p => !matches!(scenario, Scenario::Connections | Scenario::Idle | Scenario::Upload),
            // Elsewhere the datagrams are small anyway.
            Self::QuinnJumbo => matches!(scenario, Scenario::Bulk | Scenario::Channel),
            Self::RustlsChacha | Self::RustlsAes | Self::Tcp => !scenario.needs_streams(),
            // Only its handshake differs from that of `RustlsAes`.
            Self::RustlsMutual => matches!(scenario, Scenario::Connections | Scenario::Idle),
            Self::NoiseLoop => matches!(scenario, Scenario::Bulk | Scenario::RoundTrip | Scenario::RoundTripOneProcess),
            _ => true,
        }
    }

    /// Runs one end of a race. Returns `None` if another program holds the variant.
    pub(crate) fn run_node(self, arguments: &[String]) -> Option<ExitCode> {
        match self {
            Self::Septa => Some(run_septa::<Defaults>(arguments)),
            Self::SeptaTls => Some(run_septa::<WithTls>(arguments)),
            Self::SeptaQuic => Some(run_septa::<OverQuic>(arguments)),
            Self::SeptaBbr => Some(node::main::<Septa<WithBbr<Defaults>>>(arguments)),
            Self::SeptaQuicBbr => Some(node::main::<Septa<WithBbr<OverQuic>>>(arguments)),
            Self::SeptaBatch => Some(node::main::<SeptaNode<Defaults, true>>(arguments)),
            Self::SeptaHost => Some(node::main::<SeptaHost>(arguments)),
            Self::SeptaNamed => Some(node::calls_main::<SeptaCalls<Defaults, true>>(arguments)),
            Self::SeptaNode => Some(node::main::<SeptaStreams>(arguments)),
            Self::NoiseLoop => Some(node::main::<NoiseLoop>(arguments)),
            Self::Tcp => Some(node::main::<Tcp>(arguments)),
            _ => None,
        }
    }
}

fn run_septa<S: Setup>(arguments: &[String]) -> ExitCode {
    if node::makes_calls(arguments) {
        node::calls_main::<SeptaCalls<S, false>>(arguments)
    } else if arguments.iter().any(|argument| argument == Scenario::Channel.name()) {
        node::main::<SeptaNode<S, false>>(arguments)
    } else {
        node::main::<Septa<S>>(arguments)
    }
}

impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}
