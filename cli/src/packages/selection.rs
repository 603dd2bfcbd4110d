//! Chooses the files of a folder to publish, as `cargo package` does. A publication cannot be taken back.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use ignore::WalkBuilder;
use septa_core::group::Key;
use septa_driver::content::folder::{MAX_FILES, MAX_FOLDERS};
use tempfile::TempDir;

use super::Home;
use crate::{args::PACKAGES_FOLDER, failure::Failure, output::warn, whole_file};

/// The folders of version control, and that of `septa get`.
const NEVER: [&str; 5] = [".git", ".hg", ".jj", ".svn", PACKAGES_FOLDER];
/// Maximum number of links to folders within each other. Ends a loop.
const MAX_LINK_DEPTH: usize = 8;

/// The files and empty folders of a package.
pub(crate) struct Selection {
    /// The place of each in the package, and on this machine.
    pub(crate) files: BTreeMap<PathBuf, PathBuf>,
    /// Number of files and folders that are left out.
    pub(crate) left_out: usize,
    has_links: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Rules {
    /// The ignore files of a git repository, which do not apply to tracked files.
    Repository,
    /// The ignore files in the folder. Hidden files are left out, too.
    Folder,
    None,
}

struct Chooser<'a> {
    home: &'a Home,
    root: &'a Path,
    /// The repository, or else `root`.
    top: &'a Path,
    rules: Rules,
    /// The files, links and empty folders that are chosen below `root`.
    leaves: BTreeSet<PathBuf>,
}

impl Selection {
    /// Lists the folder `root`, which is canonical.
    pub(crate) fn of(root: &Path, obeys_ignore_files: bool, home: &Home) -> Result<Self, Failure> {
        home.keep_private(root)?;
        let repository = root.ancestors().find(|folder| folder.join(".git").exists());
        let rules = if repository.is_some() { Rules::Repository } else { Rules::Folder };
        let (top, rules) = (repository.unwrap_or(root), if obeys_ignore_files { rules } else { Rules::None });
        let mut chooser = Chooser { home, root, top, rules, leaves: BTreeSet::new() };
        chooser.leaves = chooser.walk(root)?;
        // The output of a build is usually ignored as a whole, and is still meant when the user names it.
        if rules == Rules::Repository && top != root && chooser.leaves.iter().all(|leaf| leaf.is_dir()) {
            (chooser.top, chooser.rules) = (root, Rules::Folder);
            chooser.leaves = chooser.walk(root)?;
        }
        let mut selection = Self { files: BTreeMap::new(), left_out: chooser.left_out(), has_links: false };
        chooser.add(root, Path::new(""), 0, &mut selection)?;
        if selection.files.is_empty() && selection.left_out > 0 {
            let what = format!("everything in {} is hidden or ignored", root.display());
            return Err(Failure::new(what, "add --no-ignore to publish it anyway"));
        }
        Ok(selection)
    }

    /// Puts the files into a folder of their own, unless the user's has exactly these.
    pub(crate) fn stage(&self, home: &Home) -> Result<Option<TempDir>, Failure> {
        if self.left_out == 0 && !self.has_links {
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
        let leaves = match source.starts_with(self.root) {
            true => {
                self.leaves.range(source.to_owned()..).take_while(|leaf| leaf.starts_with(source)).cloned().collect()
            }
            false => self.walk(source)?,
        };
        for leaf in leaves.iter().filter(|leaf| *leaf != self.root) {
            let name = PathBuf::from_iter(name.iter().chain(leaf.strip_prefix(source).into_iter().flatten()));
            if to.files.len() == MAX_FILES + MAX_FOLDERS {
                let what = format!("{} has more than {MAX_FILES} files or folders", self.root.display());
                return Err(Failure::new(what, "name some in a .gitignore, or publish an archive"));
            } else if self.rules != Rules::None && is_team_key(leaf) {
                let what = format!("{} looks like a team's key", leaf.display());
                return Err(Failure::new(what, "move it away, or add --no-ignore to publish it anyway"));
            } else if !leaf.is_symlink() {
                to.files.insert(name, leaf.clone());
                continue;
            }
            let refusal = |why| {
                Failure::new(format_args!("the link {} {why}", leaf.display()), "delete it, or put a copy in its place")
            };
            let target = leaf.canonicalize().map_err(|_| refusal("leads nowhere"))?;
            if leaf.starts_with(&target) || depth == MAX_LINK_DEPTH {
                return Err(refusal("is part of a loop"));
            }
            self.home.keep_private(&target)?;
            to.has_links = true;
            if !target.starts_with(self.top) || !self.add(&target, &name, depth + 1, to)? {
                return Err(refusal("leads to a file that is ignored, or outside the project"));
            }
        }
        Ok(!leaves.is_empty())
    }

    /// Returns the files, links and empty folders at `start` that the rules choose.
    fn walk(&self, start: &Path) -> Result<BTreeSet<PathBuf>, Failure> {
        let (obeys, only) = (self.rules != Rules::None, start.to_owned());
        let mut walk = WalkBuilder::new(self.top);
        walk.standard_filters(false).git_ignore(obeys).git_exclude(obeys).git_global(obeys).current_dir(self.top);
        walk.hidden(self.rules == Rules::Folder).require_git(self.rules == Rules::Repository);
        // Git's rules end at a nested repository, but the user expects those of the project to reach into it.
        if self.rules == Rules::Repository {
            walk.add_custom_ignore_filename(".gitignore");
        }
        // Only a walk from the top sees that a parent folder is ignored.
        let root = self.root.to_owned();
        walk.filter_entry(move |entry| {
            let is_never = NEVER.iter().any(|name| entry.file_name() == *name) && !root.starts_with(entry.path());
            !is_never && (only.starts_with(entry.path()) || entry.path().starts_with(&only))
        });
        // Only git knows its index, and the ignore file that a repository's own settings name.
        let mut paths = self.ask_git(start, &["--recurse-submodules"]);
        let ignored = self.ask_git(start, &["--others", "--ignored", "--exclude-standard", "--directory"]);
        for entry in walk.build() {
            let entry =
                entry.map_err(|why| Failure::new(format_args!("cannot read {why}"), "check its permissions"))?;
            entry.error().into_iter().for_each(|why| warn(format_args!("a rule is not understood: {why}")));
            if !entry.path().ancestors().any(|path| ignored.contains(path)) {
                paths.insert(entry.into_path());
            }
        }
        paths.retain(|path| path.starts_with(start) && is_leaf(path).unwrap_or_default());
        Ok(paths)
    }

    /// Returns the paths at `start` that `git ls-files` lists; none if git is not installed.
    fn ask_git(&self, start: &Path, options: &[&str]) -> BTreeSet<PathBuf> {
        if self.rules != Rules::Repository {
            return BTreeSet::new();
        }
        let mut git = Command::new("git");
        // A repository can name any program as its monitor.
        git.args(["-c", "core.fsmonitor=false", "--literal-pathspecs", "ls-files", "-z"]).args(options).arg("--");
        git.arg(Path::new(".").join(start.strip_prefix(self.top).unwrap_or(start))).current_dir(self.top);
        git.env("GIT_CEILING_DIRECTORIES", self.top.parent().unwrap_or(self.top)).stdin(Stdio::null());
        let listed = git.output().map(|output| output.stdout).unwrap_or_default();
        String::from_utf8_lossy(&listed).split_terminator('\0').map(|name| self.top.join(name)).collect()
    }

    fn left_out(&self) -> usize {
        let parents = self.leaves.iter().flat_map(|leaf| leaf.ancestors().skip(1));
        let folders = BTreeSet::from_iter(parents.filter(|folder| folder.starts_with(self.root)).chain([self.root]));
        let children = folders.iter().flat_map(fs::read_dir).flatten().flatten().map(|child| child.path());
        children.filter(|child| !self.leaves.contains(child) && !folders.contains(&**child)).count()
    }
}

/// `septa key new` leaves such a file in the working directory. A file of checksums has the same form, but another name.
fn is_team_key(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "key")
        && path.metadata().is_ok_and(|found| found.is_file() && found.len() < 100)
        && fs::read(path).is_ok_and(|saved| Key::from_saved(&saved).is_ok())
}

/// False for pipes and sockets, and for folders with entries.
fn is_leaf(path: &Path) -> io::Result<bool> {
    let found = path.symlink_metadata()?;
    Ok(found.is_file() || found.is_symlink() || found.is_dir() && path.read_dir()?.next().is_none())
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    /// Runs a script in an empty folder, and returns the files that are chosen in its folder `p`.
    fn chosen(script: &str, obeys_ignore_files: bool) -> String {
        let folder = TempDir::new().unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-ec", &format!("mkdir -p p/sub; touch p/a p/.env p/sub/b.log p/sub/c; {script}")]);
        assert!(shell.current_dir(folder.path()).env("HOME", folder.path()).status().unwrap().success());
        let (root, home) = (folder.path().join("p").canonicalize().unwrap(), Home(folder.path().join("home")));
        let selection = match Selection::of(&root, obeys_ignore_files, &home) {
            Ok(selection) => selection,
            Err(failure) => return failure.to_string().replace(root.to_str().unwrap(), "p"),
        };
        let staged = selection.stage(&home).unwrap();
        let published = Selection::of(staged.as_ref().map_or(&root, TempDir::path), false, &home).unwrap();
        assert!(published.files.keys().eq(selection.files.keys()) && !published.has_links && published.left_out == 0);
        Vec::from_iter(selection.files.keys().map(|name| name.to_str().unwrap())).join(" ")
    }

    /// `cargo test` needs only Rust and a C compiler. `.ci/run` needs git, and so skips nothing.
    fn has_git() -> bool {
        Command::new("git").arg("--version").output().is_ok()
    }

    #[test]
    fn the_ignore_files_apply_as_in_cargo() {
        if !has_git() {
            eprintln!("SKIPPED: git is not installed");
            return;
        }
        for (script, expected) in [
            ("mkdir p/empty; mkfifo p/pipe", "a empty sub/b.log sub/c"),
            ("printf '*.log\\n!.env' > p/.gitignore; echo a > .gitignore", ".env a sub/c"),
            (
                "git init -q p; echo '*.log' > p/sub/.gitignore; echo /a > p/.git/info/exclude",
                ".env sub/.gitignore sub/c",
            ),
            ("git init -q; printf '.env\\n/p/sub/*' > .gitignore; mkdir p/septa_packages", "a"),
            ("git init -q; git add p/sub; rm p/sub/c; printf 'sub\\n.env' > .gitignore", "a sub/b.log"),
            ("git init -q; echo .env > mine; git config core.excludesFile \"$PWD/mine\"", "a sub/b.log sub/c"),
            ("git init -q; printf '.env\n*.log' > .gitignore; git init -q p/sub; touch p/sub/.env", "a sub/c"),
            (
                "echo 449415588c21780b8016dab8fe719afb0e97ba5b1866bf5df730c4b328cdec63 > p/a.key",
                "p/a.key looks like a team's key; move it away, or add --no-ignore",
            ),
            ("git init -q; echo p/ > .gitignore; echo c > p/.gitignore", "a sub/b.log"),
            ("git init -q; echo '*' > .gitignore", "a sub/b.log sub/c"),
            ("git init -q p; echo '*' > p/.git/info/exclude", "everything in p is hidden or ignored; add --no-ignore"),
        ] {
            assert_eq!(chosen(script, true).trim_end_matches(" to publish it anyway"), expected, "{script}");
        }
        assert_eq!(chosen("git init -q p; echo '*' > p/.git/info/exclude", false), ".env a sub/b.log sub/c");
    }

    #[test]
    fn a_link_stands_for_a_file_that_could_be_published() {
        if !has_git() {
            eprintln!("SKIPPED: git is not installed");
            return;
        }
        let project = "git init -q; printf '.env\\n*.log' > .gitignore; touch LICENSE top.log; ";
        let chosen = |script: &str| chosen(&format!("{project}{script}"), true);
        assert_eq!(chosen("ln -s ../LICENSE p; ln -s sub p/same"), "LICENSE a same/c sub/c");
        for (script, refusal) in [
            ("ln -s .env p/l", "the link p/l leads to a file that is ignored"),
            ("ln -s ../top.log p/l", "the link p/l leads to a file that is ignored"),
            ("ln -s /bin/sh p/l", "outside the project"),
            ("ln -s lost p/l", "the link p/l leads nowhere"),
            ("ln -s .. p/sub/l", "is part of a loop"),
            ("mkdir p/other; ln -s ../other p/sub/l; ln -s ../sub p/other/l", "is part of a loop"),
            ("mkdir home; touch home/identity.key; ln -s ../home/identity.key p/l", "holds the private files"),
        ] {
            assert!(chosen(script).contains(refusal), "{script}");
        }
    }
}
