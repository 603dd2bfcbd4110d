//! The key by which SSH clients recognise this chat. It is not the node's identity, which is usually new in each run.

use std::{
    io::{ErrorKind, Write},
    path::{Path, PathBuf},
};

use septa_core::Seed;
use ssh_key::{LineEnding, PrivateKey, private::Ed25519Keypair};
use zeroize::Zeroizing;

use crate::{
    failure::Failure,
    identity_file,
    output::warn,
    packages::Home,
    small_file,
    whole_file::{cannot_write, sync_name},
};

/// Maximum length of the file, in bytes. An RSA key of 16,384 bits fits.
const MAX_LEN: usize = 16 * 1024;

/// Reads a key in OpenSSH's format. If the file is missing, creates an Ed25519 key that only this user can read.
pub(super) fn load_or_create(file: Option<PathBuf>, seed: Seed) -> Result<PrivateKey, Failure> {
    let is_named = file.is_some();
    let file = file.map_or_else(|| Home::usual_file("ssh_host.key", "pass --host-key FILE"), Ok)?;
    if file.symlink_metadata().is_err() {
        create(&file, seed)?;
        if is_named {
            warn(format_args!("{} did not exist, so the chat has a new host key", file.display()));
        }
    }
    let text = Zeroizing::new(small_file::read_text(&file, MAX_LEN)?);
    // A key that was pasted can have spaces around its lines.
    let lines = Vec::from_iter(text.lines().map(str::trim).filter(|line| !line.is_empty()));
    let text = Zeroizing::new(lines.join("\n"));
    let key = PrivateKey::from_openssh(text.as_str()).ok().filter(|key| !key.is_encrypted()).ok_or_else(|| {
        Failure::new(
            format_args!("{} holds no private OpenSSH key without a passphrase", file.display()),
            "name the private key, or a missing file to get a new key, about which the guests' ssh will warn",
        )
    })?;
    identity_file::warn_if_readable(&file);
    Ok(key)
}

/// The file appears whole. Of two chats that start together, both use the key of the first.
fn create(file: &Path, mut seed: Seed) -> Result<(), Failure> {
    let key = PrivateKey::from(Ed25519Keypair::from_seed(&Zeroizing::new(seed.secret_stream().next_key())));
    let text = key.to_openssh(LineEnding::LF).map_err(Failure::bug)?;
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    if !folder.is_dir() {
        return Err(Failure::new(
            format_args!("there is no folder {}", folder.display()),
            "create it, or change --host-key",
        ));
    }
    let created = tempfile::NamedTempFile::new_in(folder).and_then(|mut temporary| {
        temporary.write_all(text.as_bytes()).and_then(|()| temporary.as_file().sync_all())?;
        temporary.persist_noclobber(file).map(drop).map_err(|failed| failed.error)
    });
    match created {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(cannot_write(file, error)),
        _ => sync_name(file).map_err(|error| cannot_write(file, error)),
    }
}
