//! The arguments of `id` and `key`.

use std::path::PathBuf;

use clap::Subcommand;

/// Commands for identity files.
#[derive(Subcommand, Debug)]
pub(crate) enum IdCommand {
    /// Create an Ed25519 identity; an existing file is never overwritten.
    New {
        /// File to write, readable by its owner only.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Import an Ed25519 private key: libp2p, IPFS, PKCS#8, OpenSSH, or a 32-byte seed (raw or hex).
    Import {
        /// File with the key, or - for standard input. It is not changed.
        file: PathBuf,
        /// Identity file to write, readable by its owner only.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Print the peer ID of an identity file.
    Show {
        /// The identity file.
        file: PathBuf,
    },
}

/// Commands for cluster keys.
#[derive(Subcommand, Debug)]
pub(crate) enum KeyCommand {
    /// Create a random key; an existing file is never overwritten.
    New {
        /// File to write, readable by its owner only.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
}
