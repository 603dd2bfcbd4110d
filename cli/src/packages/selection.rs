//! Chooses the files of a folder to publish, as `cargo package` does. A publication cannot be taken back.

mod git;
mod ignore_file;
mod report;
mod secrets;
#[cfg(all(test, unix))]
mod tests;
mod walk;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, DirEntry},
    path::{Path, PathBuf},
};

use tempfile::TempDir;

use super::Home;
use crate::{failure::Failure, output::warn, secrets::Secret, whole_file};
use report::Report;
use secrets::Intent;
use walk::{Chosen, MAX_ENTRIES, Rules, Walk};

/// Maximum number of links to folders within each other. Ends a loop.
const MAX_LINK_DEPTH: usize = 8;

/// The files and empty folders of a package.
pub(crate) struct Selection {
    /// The place of each in the package, and on this machine.
    pub(crate) files: BTreeMap<PathBuf, PathBuf>,
    report: Report,
    /// Whether the user's folder has links, or any entry that is left out.
    needs_staging: bool,
}

struct Chooser<'a> {
    home: &'a Home,
    root: &'a Path,
    /// The repository, or else `root`.
    top: &'a Path,
    rules: Rules,
    has_git: bool,
    /// What is chosen below `root`.
    chosen: Chosen,
}

impl Selection {
    /// Lists the folder `root`, which is canonical. Returns `None` for a file, which is only searched for secrets.
    pub(crate) fn of(root: &Path, obeys_ignore_files: bool, home: &Home) -> Result<Option<Self>, Failure> {
        home.keep_private(root)?;
        if !root.is_dir() {
            return check_file(root, obeys_ignore_files).map(|()| None);
        }

        let repository = root.ancestors().find(|folder| git::is_top(folder));
        let top = repository.unwrap_or(root);
        let mut rules = match repository {
            _ if !obeys_ignore_files => Rules::None,
            Some(_) => Rules::Repository,
            None => Rules::Folder,
        };
        let mut chosen = Walk::run(rules, top, root, root)?;
        // The output of a build is usually ignored as a whole, and is still meant when the user names it.
        if rules == Rules::Repository && chosen.is_root_ignored && chosen.leaves.iter().all(|leaf| is_folder(leaf)) {
            warn(format_args!("git ignores {} as a whole; only its other rules apply", root.display()));
            rules = Rules::Folder;
            chosen = Walk::run(rules, top, root, root)?;
        }

        let chooser = Chooser { home, root, top, rules, has_git: git::is_installed(), chosen };
        let omitted = chooser.omitted();
        let report = chooser.report_absent(&omitted);
        let mut selection = Self { files: BTreeMap::new(), report, needs_staging: !omitted.is_empty() };
        chooser.add(root, Path::new(""), 0, &mut selection)?;
        if selection.files.values().all(|source| is_folder(source)) {
            if !selection.report.left_out.is_empty() {
                let what = format!("everything in {} is hidden or ignored", root.display());
                return Err(Failure::new(what, "add --no-ignore to publish it anyway"));
            }
            let what = format!("{} has no file to publish", root.display());
            if !omitted.is_empty() && obeys_ignore_files {
                return Err(Failure::new(what, "name another folder"));
            }
            warn(what);
        }
        Ok(Some(selection))
    }

    /// Names the files that the user may not expect the package to have, or to lack.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.report.warnings()
    }

    /// Puts the files into a folder of their own, unless the user's has exactly these.
    pub(crate) fn stage(&self, home: &Home) -> Result<Option<TempDir>, Failure> {
        if !self.needs_staging {
            return Ok(None);
        }
        home.create()?;
        let folder =
            TempDir::with_prefix_in("publish-", &home.0).map_err(|why| whole_file::cannot_write(&home.0, why))?;
        for (name, source) in &self.files {
            let copy = folder.path().join(name);
            let staged = match source.is_dir() {
                true => fs::create_dir_all(&copy),
                false => fs::create_dir_all(copy.parent().unwrap_or(folder.path()))
                    .and_then(|()| fs::hard_link(source, &copy).or_else(|_| fs::copy(source, &copy).map(drop))),
            };
            staged.map_err(|why| {
                let what = format!("cannot copy {} to {}: {why}", source.display(), home.0.display());
                Failure::new(what, "check its permissions and the free space of the disk")
            })?;
        }
        Ok(Some(folder))
    }
}

impl Chooser<'_> {
    /// Adds what is chosen at `source` under `name`. A link stands for its target. False if nothing is chosen.
    fn add(&self, source: &Path, name: &Path, depth: usize, to: &mut Selection) -> Result<bool, Failure> {
        let outside;
        let chosen = if source.starts_with(self.root) {
            &self.chosen
        } else {
            outside = Walk::run(self.rules, self.top, self.root, source)?;
            &outside
        };
        let leaves = Vec::from_iter(chosen.leaves.range(source.to_owned()..).take_while(|it| it.starts_with(source)));
        for leaf in leaves.iter().copied().filter(|leaf| *leaf != self.root) {
            let name = PathBuf::from_iter(name.iter().chain(leaf.strip_prefix(source).into_iter().flatten()));
            if to.files.len() == MAX_ENTRIES {
                return Err(walk::too_many(self.root));
            } else if leaf.is_symlink() {
                self.add_link(leaf, &name, depth, to)?;
                continue;
            }
            if !is_folder(leaf) {
                let intent = match self.rules {
                    Rules::None => Intent::Forced,
                    _ if chosen.tracked.contains(leaf) && !chosen.modified.contains(leaf) => Intent::Listed,
                    _ if chosen.named.contains(leaf) => Intent::Named,
                    _ => Intent::Unknown,
                };
                secrets::check(leaf, &name, intent, |secret| self.advice(leaf, secret))?;
                self.report_status(chosen, leaf, &name, &mut to.report);
            }
            to.files.insert(name, leaf.clone());
        }
        Ok(!leaves.is_empty())
    }

    fn add_link(&self, link: &Path, name: &Path, depth: usize, to: &mut Selection) -> Result<(), Failure> {
        let refusal = |why| {
            Failure::new(format_args!("the link {} {why}", link.display()), "delete it, or put a copy in its place")
        };
        let target = link.canonicalize().map_err(|_| refusal("leads nowhere"))?;
        if link.starts_with(&target) || depth == MAX_LINK_DEPTH {
            return Err(refusal("is part of a loop"));
        }
        self.home.keep_private(&target)?;
        to.needs_staging = true;
        if !target.starts_with(self.root) {
            to.report.outer_links.insert(name.into());
        }

        let project = if self.rules == Rules::Folder { self.root } else { self.top };
        if !target.starts_with(project) || !self.add(&target, name, depth + 1, to)? {
            return Err(refusal("leads to a file that is ignored, hidden, or outside the project"));
        }
        Ok(())
    }

    /// Returns the narrowest way to publish a file that holds a secret.
    fn advice(&self, file: &Path, secret: Secret) -> String {
        let is_enough = self.rules == Rules::Repository && Intent::Listed.allows(secret);
        match git::add_command(self.top, file).filter(|_| is_enough) {
            Some(command) => format!("move it away, or if it is no secret, track it: {command}"),
            None if Intent::Named.allows(secret) => {
                let name = file.file_name().unwrap_or_default().display();
                format!("move it away, or if it is no secret, add the line !{name} to a .gitignore beside it")
            }
            None => "move it away, or add --no-ignore, which also publishes all hidden and ignored files".to_owned(),
        }
    }

    /// Notes a file that git does not have as it is published.
    fn report_status(&self, chosen: &Chosen, file: &Path, name: &Path, report: &mut Report) {
        if self.rules != Rules::Repository {
            return;
        }
        if chosen.modified.contains(file) {
            report.modified.insert(name.into());
        } else if self.has_git && !chosen.tracked.contains(file) {
            report.untracked.insert(name.into());
        } else if !self.has_git && name.iter().any(|part| part.as_encoded_bytes().starts_with(b".")) {
            report.unchecked.insert(name.into());
        }
    }

    /// Begins a report with the entries that the package lacks.
    fn report_absent(&self, omitted: &[DirEntry]) -> Report {
        let name = |path: &Path| Some(path.strip_prefix(self.root).ok()?.to_owned());
        let is_ignored = |entry: &&DirEntry| {
            self.rules != Rules::None
                && entry.file_type().is_ok_and(|kind| !walk::is_never_published(&entry.path(), kind))
        };
        // Git tracks a folder only as a submodule.
        let is_missing =
            |path: &&PathBuf| path.symlink_metadata().map_or(true, |found| found.is_dir() && is_empty(path));
        Report {
            left_out: omitted.iter().filter(is_ignored).filter_map(|entry| name(&entry.path())).collect(),
            missing: self.chosen.tracked.iter().filter(is_missing).filter_map(|path| name(path)).collect(),
            ..Report::default()
        }
    }

    fn omitted(&self) -> Vec<DirEntry> {
        let parents = self.chosen.leaves.iter().flat_map(|leaf| leaf.ancestors().skip(1));
        let folders = BTreeSet::from_iter(parents.filter(|folder| folder.starts_with(self.root)).chain([self.root]));
        let children = folders.iter().flat_map(fs::read_dir).flatten().flatten();
        let is_chosen = |path: &Path| self.chosen.leaves.contains(path) || folders.contains(path);
        children.filter(|child| !is_chosen(&child.path())).collect()
    }
}

fn check_file(path: &Path, obeys_ignore_files: bool) -> Result<(), Failure> {
    let unless_forced = |intent| if obeys_ignore_files { intent } else { Intent::Forced };
    if path.extension().is_some_and(|ending| ending == "crate") {
        return secrets::check_crate(path, unless_forced(Intent::Listed));
    }
    secrets::check_archive(path, unless_forced(Intent::Archived))?;
    let advice = |_| "name another file, or add --no-ignore to publish it anyway".to_owned();
    secrets::check(path, path, unless_forced(Intent::Named), advice)
}

/// False for a link to a folder.
fn is_folder(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|found| found.is_dir())
}

fn is_empty(folder: &Path) -> bool {
    folder.read_dir().is_ok_and(|mut entries| entries.next().is_none())
}
