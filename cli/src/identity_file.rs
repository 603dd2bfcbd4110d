//! Identity files, and the messages to the user about them.

use std::{io::ErrorKind, path::Path};

use septa_core::Identity;
use septa_driver::adapter::{self, IdentityError};

use crate::{failure::Failure, output::warn, shell};

/// Reads the identity in `file`, and warns if other users can read it, too.
pub(crate) fn load(file: &Path) -> Result<Identity, Failure> {
    adapter::load_identity(file).map_err(explain).inspect(|_| warn_if_readable(file))
}

pub(crate) fn warn_if_readable(file: &Path) {
    if adapter::is_readable_by_others(file).unwrap_or(false) {
        let (name, file) = (file.display(), shell::path(file));
        warn(format_args!("other users can read the private key in {name}; protect it with chmod 600 {file}"));
    }
}

/// Works like [`load`], but creates the file if there is none. `cost` tells the user what a new identity changes.
pub(crate) fn load_or_create(file: &Path, cost: &str) -> Result<Identity, Failure> {
    let explain = |error| match error {
        IdentityError::TooLarge { .. } | IdentityError::Invalid { .. } => Failure::new(
            error,
            format!("restore it from a backup, or move it away to get a new identity, which {cost}"),
        ),
        _ => explain(error),
    };
    adapter::load_or_create_identity(file).map_err(explain).inspect(|_| warn_if_readable(file))
}

/// Fails if [`load`] would.
pub(crate) fn check(file: &Path) -> Result<(), Failure> {
    adapter::load_identity(file).map(drop).map_err(explain)
}

/// Writes an identity to `file`, which must not exist.
pub(crate) fn save(file: &Path, identity: &Identity) -> Result<(), Failure> {
    adapter::save_identity(file, identity).map_err(explain)
}

fn explain(error: IdentityError) -> Failure {
    let hint = match &error {
        IdentityError::Exists { .. } => "choose another name; identities are never overwritten".to_owned(),
        IdentityError::Read { path, error } if error.kind() == ErrorKind::NotFound && lacks_folder(path) => {
            "check the path; its folder does not exist".to_owned()
        }
        IdentityError::Read { path, error } if error.kind() == ErrorKind::NotFound => {
            format!("check the path, or create an identity: septa id new --out {}", shell::path(path))
        }
        IdentityError::TooLarge { path } | IdentityError::Invalid { path, .. } => format!(
            "restore it, or create another file with septa id new --out FILE, or convert another program's key: \
             septa id import {0} --out {0}.septa",
            shell::path(path)
        ),
        _ => "check the path, its permissions and the free space of the disk".to_owned(),
    };
    Failure::new(error, hint)
}

fn lacks_folder(file: &Path) -> bool {
    file.parent().is_some_and(|folder| !folder.as_os_str().is_empty() && !folder.exists())
}
