//! Recognises the private keys and passwords that Septa and common tools write.

mod credentials;
mod encoded_keys;
mod key_formats;
mod names;
#[cfg(test)]
mod tests;

use std::{
    fmt,
    fs::File,
    io::{self, Read},
    path::Path,
};

use septa_core::{Identity, group::Key};
use septa_driver::text_file::{self, NotText};

use crate::{
    key_import::{self, Refusal},
    small_file,
};
pub(crate) use names::is_suspect;

/// Number of bytes that are searched at the start of each file. A key with its chain of certificates fits.
pub(crate) const HEAD_LEN: u64 = 64 << 10;
/// Length of the file that `septa key new` writes: 64 digits and a line end.
const TEAM_KEY_LEN: usize = 65;

#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Secret {
    TeamKey,
    Identity,
    KeyLog,
    /// The key of another program.
    PrivateKey,
    Credentials,
}

impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TeamKey => "a team's key",
            Self::Identity => "the private key of a node",
            Self::KeyLog => "a log of connection keys",
            Self::PrivateKey => "a private key",
            Self::Credentials => "a file with a password or token",
        })
    }
}

/// Searches the start of a regular file. `alias` is the name of a link to it, or else its own.
pub(crate) fn find(path: &Path, alias: &Path) -> io::Result<Option<Secret>> {
    let file = File::open(path)?;
    #[cfg(unix)]
    let is_private = std::os::unix::fs::MetadataExt::mode(&file.metadata()?) & 0o077 == 0;
    #[cfg(not(unix))]
    let is_private = false;

    let mut head = Vec::new();
    file.take(HEAD_LEN).read_to_end(&mut head)?;
    Ok(recognise(&head, &[path, alias], is_private))
}

/// Searches the start of a file that has these paths. It `is_private` if only its owner can read it.
pub(crate) fn recognise(head: &[u8], paths: &[&Path], is_private: bool) -> Option<Secret> {
    let mut text = small_file::lossy_text(head);
    // Septa does not read such a file, but a key in it is still secret.
    if text_file::decode(head) == Err(NotText::UnmarkedUtf16) {
        text.retain(|character| character != '\0');
    }
    let text = text.trim_start();
    let is_as_created = is_private && head.len() == TEAM_KEY_LEN;
    let is_named_as_team_key = paths.iter().any(|path| names::is_of_team_key(path, is_as_created));
    let is_named_as_key = paths.iter().any(|path| names::is_of_key(path, is_private));

    if is_identity(head, text) {
        Some(Secret::Identity)
    } else if is_named_as_team_key && Key::from_saved(head).is_ok() {
        Some(Secret::TeamKey)
    } else if text.lines().find(|line| !line.starts_with('#')).is_some_and(key_formats::is_line_of_key_log) {
        Some(Secret::KeyLog)
    } else if is_named_as_key && is_bare_key(head, text) || has_private_key(head, text) {
        Some(Secret::PrivateKey)
    } else if credentials::has_token(text) || paths.iter().any(|path| credentials::has_password(path, text)) {
        Some(Secret::Credentials)
    } else {
        None
    }
}

/// The libp2p encoding: raw, in base64 or hex, or in the settings of an IPFS node.
fn is_identity(head: &[u8], text: &str) -> bool {
    let is_encoded = ["CAESQ", "CAESY", "CAISI", "08011240", "08021220"].iter().any(|start| text.starts_with(start));
    let is_in_json = text.starts_with('{') && ["\"PrivKey\"", "\"privKey\""].iter().any(|name| text.contains(name));
    Identity::from_protobuf(head).is_ok()
        || (is_encoded || is_in_json) && matches!(key_import::read(head), Ok(_) | Err(Refusal::KeyType(_)))
}

/// Whether the whole file is random bytes of a key's length: raw, or in hex or base64.
fn is_bare_key(head: &[u8], text: &str) -> bool {
    head.len() == 32 && Key::from_saved(head).is_ok() || encoded_keys::is_bare_key(text.trim_end())
}

fn has_private_key(head: &[u8], text: &str) -> bool {
    key_formats::is_binary_key(head)
        || key_formats::has_pgp_key(head)
        || key_formats::has_text_key(text)
        || key_formats::has_wrapped_key(text)
        || key_formats::is_wallet(text)
        || encoded_keys::has_key(text)
}
