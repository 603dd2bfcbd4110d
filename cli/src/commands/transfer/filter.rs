//! Sees each entry of the folders that are sent, and collects warnings about them.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
};

use super::excludes::Excludes;
use crate::{secrets, short_list::named};

pub(super) struct Filter {
    excludes: Excludes,
    /// The included files that hold a key or password. The limit on an offer's entries bounds them.
    secrets: Mutex<BTreeSet<PathBuf>>,
}

impl Filter {
    pub(super) fn new(excludes: Excludes) -> Self {
        Self { excludes, secrets: Mutex::default() }
    }

    /// Whether an entry of a folder is sent. Secrets are, because people also move their own files this way.
    pub(super) fn includes(&self, path: &Path, is_dir: bool) -> bool {
        let is_included = self.excludes.includes(path, is_dir);
        if is_included && holds_secret(path) {
            self.secrets().insert(path.into());
        }
        is_included
    }

    /// Call it after all entries were checked.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = self.excludes.warnings();
        let secrets = self.secrets();
        if !secrets.is_empty() {
            let files = named(secrets.iter().map(|path| path.display()));
            let hint = "to hold them back, press Ctrl-C before you share the code, and add --exclude";
            warnings.push(format!("the offer has files that look like keys or passwords: {files}; {hint}"));
        }
        warnings
    }

    fn secrets(&self) -> MutexGuard<'_, BTreeSet<PathBuf>> {
        self.secrets.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A link is sent without its target, and opening a pipe would block. The transfer reports a file that is unreadable.
fn holds_secret(path: &Path) -> bool {
    secrets::is_suspect(path)
        && path.symlink_metadata().is_ok_and(|found| found.is_file())
        && matches!(secrets::find(path, path), Ok(Some(_)))
}
