//! Lists the entries of a folder that its ignore rules leave.

use std::{
    collections::BTreeSet,
    fs::{self, FileType},
    io,
    path::{Path, PathBuf},
};

use septa_driver::content::folder::{MAX_FILES, MAX_FOLDERS};

use super::{git, ignore_file::IgnoreFile};
use crate::{args::PACKAGES_FOLDER, failure::Failure, git_pattern::Pattern};

/// The folders of version control, and that of `septa get`.
const NEVER: [&str; 5] = [".git", ".hg", ".jj", ".svn", PACKAGES_FOLDER];
/// The hidden files that belong to a repository even before git tracks them.
const GIT_FILES: [&str; 4] = [".gitattributes", ".gitignore", ".gitkeep", ".gitmodules"];
pub(super) const MAX_ENTRIES: usize = MAX_FILES + MAX_FOLDERS;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Rules {
    /// The ignore files of a git repository. Hidden files are left out, too, but tracked files always stay.
    Repository,
    /// The ignore files that apply, less the rules that ignore the folder as a whole. Hidden files are left out, too.
    Folder,
    None,
}

/// What the rules choose at a path.
#[derive(Default)]
pub(super) struct Chosen {
    /// The files, links and empty folders.
    pub(super) leaves: BTreeSet<PathBuf>,
    /// The paths there that git tracks.
    pub(super) tracked: BTreeSet<PathBuf>,
    /// The tracked paths that differ from git's index.
    pub(super) modified: BTreeSet<PathBuf>,
    /// The files that a rule with `!` names.
    pub(super) named: BTreeSet<PathBuf>,
    /// Whether a rule from above ignores the folder that is published, or all that is in it without exception.
    pub(super) is_root_ignored: bool,
}

pub(super) struct Walk<'a> {
    rules: Rules,
    /// The folder that is published.
    root: &'a Path,
    start: &'a Path,
    /// The files that apply in the current folder. Later ones take precedence.
    files: Vec<IgnoreFile>,
    ignores_case: bool,
    /// Whether git has listed the tracked files. Without git, every hidden file could be one.
    knows_tracked: bool,
    chosen: Chosen,
}

impl<'a> Walk<'a> {
    /// Lists `start`. The walk begins at `top`, the repository or else `root`, because the folders between have rules.
    pub(super) fn run(rules: Rules, top: &Path, root: &'a Path, start: &'a Path) -> Result<Chosen, Failure> {
        let knows_tracked = rules == Rules::Repository && git::is_installed();
        let mut walk = Self {
            rules,
            root,
            start,
            files: Vec::new(),
            ignores_case: false,
            knows_tracked,
            chosen: Chosen::default(),
        };
        if rules == Rules::Repository {
            walk.chosen.tracked = git::list(top, start, &["--recurse-submodules"])?;
        }
        walk.visit(top, true, false)?;

        // Git can have further rules, such as those of a `.gitignore` that a sparse checkout omits.
        let Chosen { leaves, tracked, .. } = &mut walk.chosen;
        if rules == Rules::Repository && leaves.difference(tracked).any(|leaf| !leaf.is_dir()) {
            let ignored = git::list(top, start, &["--others", "--ignored", "--exclude-standard", "--directory"])?;
            leaves.retain(|leaf| !leaf.ancestors().any(|path| ignored.contains(path)));
        }
        Ok(walk.chosen)
    }

    fn visit(&mut self, folder: &Path, is_top: bool, is_ignored: bool) -> Result<(), Failure> {
        let outer = (self.files.len(), self.ignores_case);
        if folder == self.root && self.rules == Rules::Folder && !self.has_exceptions() {
            self.drop_covering_rules();
        }
        if self.rules != Rules::None && !is_ignored {
            self.load_rules(folder, is_top)?;
        }
        if git::is_top(folder) && self.is_tracked(folder) {
            self.load_status(folder)?;
        }
        if folder == self.root {
            self.chosen.is_root_ignored = if self.is_root_covered() { !self.has_exceptions() } else { is_ignored };
        }

        let entries = self.entries(folder).map_err(|why| {
            Failure::new(format_args!("cannot read {}: {why}", folder.display()), "check its permissions")
        })?;
        if entries.is_empty() && !is_ignored {
            self.choose(folder.into())?;
        }
        for (path, kind) in entries {
            let is_above = self.root.starts_with(&path);
            if !is_above && is_never_published(&path, kind) {
                continue;
            }
            let is_named = is_above && self.rules == Rules::Folder;
            let is_ignored = !is_named && (is_ignored || self.ignores(&path, kind.is_dir()));
            if kind.is_dir() && (!is_ignored || self.is_tracked(&path) || is_above) {
                self.visit(&path, false, is_ignored)?;
            } else if !kind.is_dir() && (!is_ignored || self.chosen.tracked.contains(&path)) {
                if self.is_named_by_rule(&path, false) {
                    self.chosen.named.insert(path.clone());
                }
                self.choose(path)?;
            }
        }

        self.files.truncate(outer.0);
        self.ignores_case = outer.1;
        Ok(())
    }

    /// Whether git tracks the path, or one below it.
    fn is_tracked(&self, path: &Path) -> bool {
        self.chosen.tracked.range(path.to_owned()..).next().is_some_and(|it| it.starts_with(path))
    }

    /// Asks a repository or submodule what `--recurse-submodules` omits: modified files, and absent submodules.
    fn load_status(&mut self, top: &Path) -> Result<(), Failure> {
        let start = if self.start.starts_with(top) { self.start } else { top };
        self.chosen.modified.extend(git::modified(top, start)?);
        if top.join(".gitmodules").exists() {
            self.chosen.tracked.extend(git::list(top, start, &[])?);
        }
        Ok(())
    }

    /// Whether a rule from above matches all entries of the root.
    fn is_root_covered(&self) -> bool {
        self.files.iter().filter(|file| file.folder != self.root).any(|file| {
            let root = file.names_of(self.root);
            file.patterns.iter().any(|it| !it.is_negated && it.covers(&root))
        })
    }

    /// Whether a `!` could apply in the root. With one, a rule such as `conf/*` is part of a choice among the files.
    fn has_exceptions(&self) -> bool {
        self.files.iter().any(|file| {
            let root = file.names_of(self.root);
            file.patterns.iter().any(|it| it.is_negated && it.reaches(&root))
        })
    }

    fn drop_covering_rules(&mut self) {
        for file in &mut self.files {
            let root = file.names_of(self.root);
            file.patterns.retain(|it| !it.covers(&root));
        }
    }

    /// Git's rules end at a nested repository, but the user expects those of the project to reach into it.
    fn load_rules(&mut self, folder: &Path, is_top: bool) -> Result<(), Failure> {
        let mut files = Vec::new();
        if is_top || git::is_top(folder) {
            let settings = git::Settings::of(folder)?;
            self.ignores_case = settings.ignores_case;
            files = settings.exclude_files;
        }
        files.push(folder.join(".gitignore"));

        for file in files {
            let file = IgnoreFile::load(&file, folder, self.ignores_case)?;
            if !file.patterns.is_empty() {
                self.files.push(file);
            }
        }
        Ok(())
    }

    /// Above the start, only the entry that leads to it.
    fn entries(&self, folder: &Path) -> io::Result<Vec<(PathBuf, FileType)>> {
        if let Some(next) = self.start.ancestors().find(|path| path.parent() == Some(folder)) {
            return Ok(vec![(next.into(), next.symlink_metadata()?.file_type())]);
        }
        fs::read_dir(folder)?.map(|entry| entry.and_then(|entry| Ok((entry.path(), entry.file_type()?)))).collect()
    }

    fn ignores(&self, path: &Path, is_dir: bool) -> bool {
        let has_dot = path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        if has_dot && self.knows_tracked && !self.is_meant(path, is_dir) {
            return true;
        }

        let is_hidden = has_dot && self.rules == Rules::Folder;
        match self.deciding_rule(path, is_dir) {
            // The rules from above were written for a repository, in which hidden files are not special.
            Some((file, pattern)) if pattern.is_negated => is_hidden && !file.folder.starts_with(self.root),
            Some(_) => true,
            None => is_hidden,
        }
    }

    /// Whether a hidden entry of a repository can be published without being tracked.
    fn is_meant(&self, path: &Path, is_dir: bool) -> bool {
        self.root.starts_with(path)
            || GIT_FILES.iter().any(|name| path.ends_with(name))
            || self.is_named_by_rule(path, is_dir)
    }

    /// Whether a rule with `!` spells the start of the entry's name. `!.env` does, but not `!src/**` or `!*.env`.
    fn is_named_by_rule(&self, path: &Path, is_dir: bool) -> bool {
        self.deciding_rule(path, is_dir).filter(|(_, pattern)| pattern.is_negated).is_some_and(|(file, pattern)| {
            let other = path.with_file_name(format!("_{}", path.file_name().unwrap_or_default().display()));
            !pattern.matches(&file.names_of(&other), is_dir)
        })
    }

    fn deciding_rule(&self, path: &Path, is_dir: bool) -> Option<(&IgnoreFile, &Pattern)> {
        self.files.iter().rev().find_map(|file| Some((file, file.matching(path, is_dir)?)))
    }

    fn choose(&mut self, leaf: PathBuf) -> Result<(), Failure> {
        self.chosen.leaves.insert(leaf);
        if self.chosen.leaves.len() > MAX_ENTRIES { Err(too_many(self.root)) } else { Ok(()) }
    }
}

/// Whether an entry is left out even with `--no-ignore`.
pub(super) fn is_never_published(path: &Path, kind: FileType) -> bool {
    NEVER.iter().any(|name| path.ends_with(name)) || !(kind.is_file() || kind.is_dir() || kind.is_symlink())
}

pub(super) fn too_many(root: &Path) -> Failure {
    let what = format!("{} has more than {MAX_FILES} files or folders", root.display());
    Failure::new(what, "name some in a .gitignore, or publish an archive")
}
