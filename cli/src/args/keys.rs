//! The arguments of `id` and `key`.

use std::{ffi::OsString, path::PathBuf};

use clap::Subcommand;

/// Commands for identity files.
#[derive(Subcommand, Debug)]
pub(crate) enum IdCommand {
    /// Create an identity; an existing file is never overwritten.
    New {
        /// File to write, readable by its owner only.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// The type of the key. Only Ed25519 can publish packages.
        #[arg(long = "type", value_name = "TYPE", value_enum, default_value_t, ignore_case = true)]
        key_type: KeyType,
    },
    /// Import a private key: libp2p, IPFS, OpenSSL, OpenSSH, or 32 bytes (raw or hex).
    Import {
        /// File with the key, or - for standard input. It is not changed.
        file: PathBuf,
        /// Identity file to write, readable by its owner only.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// The type of a key of 32 bytes, which does not name its own. Default: ed25519, with a warning.
        #[arg(long = "type", value_name = "TYPE", value_enum, ignore_case = true)]
        key_type: Option<KeyType>,
    },
    /// Print the peer ID of an identity file.
    Show {
        /// The identity file.
        file: PathBuf,
    },
}

/// The values of `--type`.
#[derive(Clone, Copy, PartialEq, Debug, Default, clap::ValueEnum)]
pub(crate) enum KeyType {
    #[default]
    Ed25519,
    Secp256k1,
}

/// Commands for shared keys.
#[derive(Subcommand, Debug)]
pub(crate) enum KeyCommand {
    /// Create a random key; an existing file is never overwritten.
    New {
        /// File to write, readable by its owner only.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// Write the swarm.key of a private network, for --swarm-key and for other libp2p programs.
        #[arg(long)]
        swarm: bool,
    },
    /// Print the token with which cargo reads private registries from septa node --cargo.
    Cargo {
        /// The home folder of that node. Default: SEPTA_HOME, or ~/.septa.
        #[arg(long, value_name = "FOLDER")]
        home: Option<OsString>,
    },
}
