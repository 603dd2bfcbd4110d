//! Tells the user how a package differs from its folder, and from the files that git has.

use std::{collections::BTreeSet, path::PathBuf};

use crate::short_list::named;

/// Paths within a package, by the reason to mention them.
#[derive(Default)]
pub(super) struct Report {
    /// The files and folders that `--no-ignore` would include.
    pub(super) left_out: BTreeSet<PathBuf>,
    pub(super) untracked: BTreeSet<PathBuf>,
    pub(super) modified: BTreeSet<PathBuf>,
    /// The hidden files of a repository, if git is not installed.
    pub(super) unchecked: BTreeSet<PathBuf>,
    /// The tracked files and submodules that are not on the disk.
    pub(super) missing: BTreeSet<PathBuf>,
    /// The links that lead out of the folder.
    pub(super) outer_links: BTreeSet<PathBuf>,
}

impl Report {
    pub(super) fn warnings(&self) -> Vec<String> {
        let list = |paths: &BTreeSet<PathBuf>| named(paths.iter().map(|path| path.display()));
        let mut warnings = Vec::new();
        if let count @ 1.. = self.left_out.len() {
            let entries = if count == 1 { "entry" } else { "entries" };
            let hint = "--dry-run lists what is published, and --no-ignore includes more";
            warnings.push(format!("leaving out {count} hidden or ignored {entries}: {}; {hint}", list(&self.left_out)));
        }

        for (paths, what) in [
            (&self.untracked, "has files that git does not track"),
            (&self.modified, "has changes that were not added to git"),
            (&self.unchecked, "has hidden files, and git is not installed to tell whether they are tracked"),
            (&self.missing, "lacks tracked files or submodules that are deleted or not checked out"),
            (&self.outer_links, "has copies from outside the folder in place of links"),
        ] {
            if !paths.is_empty() {
                warnings.push(format!("the package {what}: {}", list(paths)));
            }
        }
        warnings
    }
}
