//! Identities of real nodes: creates them, and stores them in files.
//!
//! An identity file holds a libp2p private key (protobuf), in the format of other implementations.

#[cfg(test)]
mod tests;

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Read},
    path::{Path, PathBuf},
    process,
};

use septa_core::{Identity, identity};
use zeroize::Zeroizing;

use super::OsSeeds;
use crate::{
    disk::{OperatingSystem, Steps, beside, directory, mode, where_possible},
    simulated,
};

/// Longest identity file that is read, in bytes; an Ed25519 key takes 68.
const MAX_LEN: u64 = 4096;
/// Number of names to try for a temporary file. Killed processes may have left some.
const TEMPORARY_NAMES: u32 = 100;

/// An identity could not be created, read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum IdentityError {
    /// The operating system provides no randomness.
    #[error("the system gives no randomness: {0}")]
    Randomness(#[source] io::Error),
    /// The file cannot be read.
    #[error("cannot read {}: {error}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        error: io::Error,
    },
    /// The file is too large for an identity.
    #[error("{} is too large for an identity file, which has at most {MAX_LEN} bytes", path.display())]
    TooLarge {
        /// The file.
        path: PathBuf,
    },
    /// The file does not hold a libp2p private key of type Ed25519 or secp256k1.
    #[error("{} holds no usable identity: {error}", path.display())]
    Invalid {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        #[source]
        error: identity::Error,
    },
    /// The file exists. It was left unchanged.
    #[error("{} exists already", path.display())]
    Exists {
        /// The file.
        path: PathBuf,
    },
    /// The file cannot be written or synced.
    #[error("cannot write {}: {error}", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        error: io::Error,
    },
}

/// Creates a new random identity.
///
/// # Errors
/// The operating system provides no randomness.
pub fn new_identity() -> Result<Identity, IdentityError> {
    Ok(Identity::generate(OsSeeds::new().map_err(IdentityError::Randomness)?.draw()))
}

/// Reads the identity in a file, or creates one and stores it there. Blocks.
///
/// Only this user can read the new file.
///
/// If several processes call this at once, all get the same identity. It deletes the temporary files that killed
/// ones have left.
///
/// In a host of `septa::sim::Test`, it uses no real file, and returns the identity of that host. In a process of such
/// a test, the file is on the simulated disk, and the first one that it creates gets that identity.
///
/// # Errors
/// The file exists but holds no identity, and is left unchanged. Or it cannot be read or written.
pub fn load_or_create_identity(path: impl AsRef<Path>) -> Result<Identity, IdentityError> {
    let path = path.as_ref();
    if let Some(host) = simulated::current() {
        return Ok(host.stored_identity(path));
    }
    let Some(process) = simulated::process() else { return load_or_save(path, new_identity) };

    let identity = load_or_save(path, || process.unsaved_identity().map_or_else(new_identity, Ok))?;
    process.identity_saved(&identity);
    Ok(identity)
}

fn load_or_save(
    path: &Path,
    create: impl FnOnce() -> Result<Identity, IdentityError>,
) -> Result<Identity, IdentityError> {
    match load_and_sync(path) {
        Err(IdentityError::Read { error, .. }) if error.kind() == ErrorKind::NotFound => {}
        loaded => return loaded,
    }

    let identity = create()?;
    match save_identity(path, &identity) {
        Ok(()) => Ok(identity),
        Err(IdentityError::Exists { .. }) => load_and_sync(path),
        Err(error) => Err(error),
    }
}

/// Reads an identity whose writer may have died before its name was on the disk.
fn load_and_sync(path: &Path) -> Result<Identity, IdentityError> {
    let identity = load_identity(path)?;
    remove_leftovers(&OperatingSystem, path);
    let synced = where_possible(OperatingSystem.sync_directory(directory(path)));
    synced.map_err(|error| IdentityError::Write { path: path.to_path_buf(), error })?;
    Ok(identity)
}

/// Reads the identity in a file. Blocks.
///
/// # Errors
/// The file cannot be read, or holds no identity.
pub fn load_identity(path: impl AsRef<Path>) -> Result<Identity, IdentityError> {
    let path = path.as_ref();
    let failed = |error| IdentityError::Read { path: path.to_path_buf(), error };
    // The capacity is enough for the whole file: a vector that grows leaves parts of the key in freed memory.
    let mut encoded = Zeroizing::new(Vec::with_capacity(8192));
    let len = File::open(path).map_err(failed)?.take(MAX_LEN + 1).read_to_end(&mut encoded).map_err(failed)?;
    if u64::try_from(len).is_ok_and(|len| len > MAX_LEN) {
        return Err(IdentityError::TooLarge { path: path.to_path_buf() });
    }
    Identity::from_protobuf(&encoded).map_err(|error| IdentityError::Invalid { path: path.to_path_buf(), error })
}

/// Stores an identity in a new file that only this user can read. Blocks.
///
/// The write is atomic: a killed process or a power cut leaves no partial key under this name.
///
/// # Errors
/// The file exists, or cannot be written. An existing file is never changed.
pub fn save_identity(path: impl AsRef<Path>, identity: &Identity) -> Result<(), IdentityError> {
    save_on(&OperatingSystem, path.as_ref(), identity)
}

/// Whether other users can read a file. False where the file system has no permissions.
///
/// # Errors
/// The file's metadata cannot be read.
pub fn is_readable_by_others(path: impl AsRef<Path>) -> io::Result<bool> {
    let metadata = fs::metadata(path)?;
    Ok(metadata.is_file() && mode(&metadata) & 0o044 != 0)
}

fn save_on(disk: &dyn Steps, path: &Path, identity: &Identity) -> Result<(), IdentityError> {
    let failed = |error: io::Error| match error.kind() {
        ErrorKind::AlreadyExists => IdentityError::Exists { path: path.to_path_buf() },
        _ => IdentityError::Write { path: path.to_path_buf(), error },
    };
    // The link in the last step is what prevents overwriting. This check only saves a useless write of the key.
    if fs::symlink_metadata(path).is_ok() {
        return Err(failed(ErrorKind::AlreadyExists.into()));
    }
    let (temporary, mut file) = create_temporary(disk, path).map_err(failed)?;
    let written = disk.write(&mut file, &identity.to_protobuf()).and_then(|()| disk.sync(&file));
    drop(file);
    let named = written.and_then(|()| name(disk, &temporary, path));
    let removed = disk.remove(&temporary);
    named.and(removed).map_err(failed)?;
    remove_leftovers(disk, path);
    disk.sync_directory(directory(path)).map_err(failed)
}

/// Deletes the keys that killed processes have left beside `path`.
///
/// That file must exist. Then a process that is still writing one of them has lost the race for the name anyway.
fn remove_leftovers(disk: &dyn Steps, path: &Path) {
    let start = format!("{}.", path.file_name().unwrap_or_default().to_string_lossy());
    let is_temporary = |name: &str| {
        let numbers = name.strip_prefix(&start).and_then(|rest| rest.strip_suffix(".tmp")?.split_once('-'));
        numbers.is_some_and(|(process, number)| process.parse::<u32>().is_ok() && number.parse::<u8>().is_ok())
    };
    for entry in fs::read_dir(directory(path)).into_iter().flatten().flatten() {
        if is_temporary(&entry.file_name().to_string_lossy()) {
            // The key can be used from a folder that is read-only.
            let _ = disk.remove(&entry.path());
        }
    }
}

fn create_temporary(disk: &dyn Steps, path: &Path) -> io::Result<(PathBuf, File)> {
    let mut last = ErrorKind::NotFound.into();
    for number in 0..TEMPORARY_NAMES {
        let temporary = beside(path, &format!(".{}-{number}.tmp", process::id()));
        match disk.create(&temporary) {
            Ok(file) => return Ok((temporary, file)),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                last = io::Error::other("too many temporary files")
            }
            Err(error) => return Err(error),
        }
    }
    Err(last)
}

/// Gives the file its name, unless that is taken. A rename would replace an existing file.
fn name(disk: &dyn Steps, temporary: &Path, path: &Path) -> io::Result<()> {
    match disk.link(temporary, path) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            // File systems without links, such as FAT: claim the name with an empty file, then replace that.
            disk.create(path)?;
            let renamed = disk.rename(temporary, path);
            if renamed.is_err() {
                let _ = disk.remove(path);
            }
            renamed
        }
        linked => linked,
    }
}
