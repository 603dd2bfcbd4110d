//! Asks git what only it knows: its settings, its index, and where a repository keeps its files.

use std::{
    collections::BTreeSet,
    env,
    fmt::Display,
    io::ErrorKind,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use super::ignore_file;
use crate::{escape, failure::Failure, output::warn, shell};

/// Git sets these for its hooks. They would make it answer for another repository.
const REDIRECTIONS: [&str; 4] = ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR"];

/// The settings that apply in a folder, which is the top of a repository or is in none.
pub(super) struct Settings {
    /// The user's global list, and then the repository's `info/exclude`. They need not exist.
    pub(super) exclude_files: Vec<PathBuf>,
    pub(super) ignores_case: bool,
}

impl Settings {
    pub(super) fn of(folder: &Path) -> Result<Self, Failure> {
        let common = common_folder(folder)?;
        let (named, ignores_case) = match read_without_git(common.as_deref()) {
            // A plain folder must not depend on git. On macOS, it can be a stub that only offers to install it.
            Ok(settings) if common.is_none() => settings,
            read => ask_for_settings(folder)?.map_or(read, Ok)?,
        };

        let global = if named.as_os_str().is_empty() {
            config_home().map(|home| home.join("git/ignore"))
        } else {
            let named = folder.join(named);
            if matches!(named.try_exists(), Ok(false)) {
                warn(format_args!("git's core.excludesFile names {}, which does not exist", named.display()));
            }
            Some(named)
        };
        let exclude_files = global.into_iter().chain(common.map(|common| common.join("info/exclude"))).collect();
        Ok(Self { exclude_files, ignores_case })
    }
}

/// Whether a folder is the top of a repository.
pub(super) fn is_top(folder: &Path) -> bool {
    folder.join(".git").symlink_metadata().is_ok()
}

/// Returns the paths at `start` that `git ls-files` lists in the repository `top`; none if git is not installed.
pub(super) fn list(top: &Path, start: &Path, options: &[&str]) -> Result<BTreeSet<PathBuf>, Failure> {
    list_with(&[], top, start, options)
}

/// Returns the tracked paths at `start` that differ from the index of the repository `top`.
pub(super) fn modified(top: &Path, start: &Path) -> Result<BTreeSet<PathBuf>, Failure> {
    // To compare a file, git runs its filter, and a repository can name any program as one.
    let names = run(top, &["config", "-z", "--name-only", "--list"])?.unwrap_or_default();
    let mut settings = Vec::new();
    for name in String::from_utf8_lossy(&names).split('\0').filter(|name| name.starts_with("filter.")) {
        if name.contains(['=', char::REPLACEMENT_CHARACTER]) {
            // `-c` cannot switch this filter off, so no file is known to be unchanged.
            return list(top, start, &[]);
        }
        settings.push(format!("{name}="));
    }
    list_with(&settings, top, start, &["--modified"])
}

fn list_with(settings: &[String], top: &Path, start: &Path, options: &[&str]) -> Result<BTreeSet<PathBuf>, Failure> {
    let start = Path::new(".").join(start.strip_prefix(top).unwrap_or(start));
    let mut args = Vec::from_iter(settings.iter().flat_map(|setting| ["-c", setting]).map(Path::new));
    args.extend(["--literal-pathspecs", "ls-files", "-z"].iter().chain(options).map(Path::new));
    args.extend([Path::new("--"), &start]);

    let listed = run(top, &args)?.unwrap_or_default();
    Ok(listed.split(|byte| *byte == 0).filter(|name| !name.is_empty()).map(|name| top.join(path_of(name))).collect())
}

/// Returns the command that makes the repository `top` track a file, if there is one.
pub(super) fn add_command(top: &Path, file: &Path) -> Option<String> {
    let is_own = file.ancestors().skip(1).find(|folder| is_top(folder)) == Some(top);
    let name = file.strip_prefix(top).ok().filter(|name| name.to_str().is_some())?;
    let option = if name.to_string_lossy().contains(['*', '?', '[', ':']) { " --literal-pathspecs" } else { "" };
    (is_own && is_installed()).then(|| format!("git -C {}{option} add {}", shell::path(top), shell::path(name)))
}

/// Returns the output of git, or `None` if it is not installed.
fn run(folder: &Path, args: &[impl AsRef<std::ffi::OsStr>]) -> Result<Option<Vec<u8>>, Failure> {
    let mut git = Command::new("git");
    // A repository can name any program as its monitor.
    git.args(["-c", "core.fsmonitor=false"]).args(args).current_dir(folder).stdin(Stdio::null());
    git.env("GIT_CEILING_DIRECTORIES", folder.parent().unwrap_or(folder));
    for name in REDIRECTIONS {
        git.env_remove(name);
    }

    let failure = |why: &dyn Display| {
        let what = format!("git cannot tell which files are ignored in {}: {}", folder.display(), escape::excerpt(why));
        Failure::new(what, format!("fix what this reports: git -C {} status", shell::path(folder)))
    };
    match git.output() {
        Ok(output) if output.status.success() => Ok(Some(output.stdout)),
        Ok(output) => match String::from_utf8_lossy(&output.stderr).lines().next() {
            Some(line) => Err(failure(&line)),
            None => Err(failure(&output.status)),
        },
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        // A folder of PATH that cannot be entered gives another error, even if there is no git.
        Err(_) if !is_installed() => Ok(None),
        Err(error) => Err(failure(&error)),
    }
}

pub(super) fn is_installed() -> bool {
    let name = format!("git{}", env::consts::EXE_SUFFIX);
    env::split_paths(&env::var_os("PATH").unwrap_or_default()).any(|folder| folder.join(&name).is_file())
}

/// Returns the folder with a repository's `config` and `info`. A worktree or submodule has a file that leads there.
fn common_folder(top: &Path) -> Result<Option<PathBuf>, Failure> {
    let mut folder = top.join(".git");
    if !is_top(top) {
        return Ok(None);
    } else if !folder.is_dir() {
        let text = ignore_file::read(&folder)?.unwrap_or_default();
        let target = top.join(text.trim_start_matches("gitdir:").trim());
        if !text.starts_with("gitdir:") || !target.is_dir() {
            let what = format!("{} leads to no repository, so its rules cannot be read", folder.display());
            return Err(Failure::new(what, "restore the repository, or delete that file"));
        }
        folder = target;
    }
    let common = ignore_file::read(&folder.join("commondir"))?.unwrap_or_default();
    Ok(Some(folder.join(common.trim())))
}

/// Returns `core.excludesFile` and `core.ignoreCase`, or `None` if git is not installed.
fn ask_for_settings(folder: &Path) -> Result<Option<(PathBuf, bool)>, Failure> {
    let get = |kind, name| run(folder, &["config", "-z", kind, "--default=", "--get", name]);
    let Some(named) = get("--type=path", "core.excludesFile")? else { return Ok(None) };
    let ignores_case = get("--type=bool", "core.ignoreCase")?.is_some_and(|value| value == b"true\0");
    Ok(Some((path_of(named.strip_suffix(b"\0").unwrap_or(&named)), ignores_case)))
}

/// Finds `core.excludesFile` and `core.ignoreCase` in git's files. A form that needs git's own parser is an error.
fn read_without_git(common: Option<&Path>) -> Result<(PathBuf, bool), Failure> {
    let system = env::var_os("GIT_CONFIG_SYSTEM").unwrap_or_else(|| "/etc/gitconfig".into());
    let mut files = vec![Some(system.into())];
    match env::var_os("GIT_CONFIG_GLOBAL") {
        Some(global) => files.push(Some(global.into())),
        None => {
            files.push(config_home().map(|home| home.join("git/config")));
            files.push(env::home_dir().map(|home| home.join(".gitconfig")));
        }
    }
    files.push(common.map(|common| common.join("config")));

    let mut named = PathBuf::new();
    let mut ignores_case = false;
    for file in files.into_iter().flatten() {
        for line in ignore_file::read(&file)?.unwrap_or_default().lines().map(str::trim) {
            let (name, value) = line.split_once('=').unwrap_or((line, "true"));
            let name = name.trim().to_ascii_lowercase();
            let value = value.trim().trim_matches('"');
            match name.as_str() {
                "excludesfile" if !value.contains(['\\', '"', '#', ';']) => {
                    let in_home = value.strip_prefix("~/").zip(env::home_dir());
                    named = in_home.map_or(value.into(), |(rest, home)| home.join(rest));
                }
                "ignorecase" => ignores_case = !["false", "no", "off", "0"].contains(&value),
                _ if name.starts_with(['#', ';']) => {}
                _ if name.starts_with("[include") || name.ends_with("excludesfile") => {
                    let what = format!("only git can tell which ignore rules {} names", file.display());
                    return Err(Failure::new(what, "install git"));
                }
                _ => {}
            }
        }
    }
    Ok((named, ignores_case))
}

fn config_home() -> Option<PathBuf> {
    let named = env::var_os("XDG_CONFIG_HOME").filter(|folder| !folder.is_empty());
    named.map(PathBuf::from).or_else(|| Some(env::home_dir()?.join(".config")))
}

fn path_of(bytes: &[u8]) -> PathBuf {
    #[cfg(unix)]
    return <std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(bytes).into();
    #[cfg(not(unix))]
    return String::from_utf8_lossy(bytes).into_owned().into();
}
