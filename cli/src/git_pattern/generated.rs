//! Generated trees and patterns, and what git makes of them.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use septa_core::Seed;

/// No two differ only in case, which some file systems would equate.
const NAMES: [&str; 16] =
    ["a", "b", "ab", "build", "app", "a.log", "C.key", "1", "a b", "b ", "{a}", "]", "-", "!a", "ü", "a\\b"];
/// The parts of a pattern between its slashes, besides the names.
const GLOBS: [&str; 30] = [
    "*",
    "*",
    "**",
    "**",
    "***",
    "?",
    "??",
    "a*",
    "*b",
    "*.log",
    "*.key",
    "c.*",
    "*a**b",
    "[ab]",
    "[!a]",
    "[^a-b]*",
    "[a-]",
    "[]]",
    "[\\]1]",
    "[b-a]",
    "[+-1]",
    "[[:digit:]]",
    "[[:upper:]]*",
    "[![:alpha:]-]",
    "a[!x]b",
    "a[/]b",
    "\\!a",
    "b\\ ",
    "a\\\\b",
    "\\a",
];

pub(crate) struct Generator(Box<dyn FnMut() -> u64>);

impl Generator {
    pub(crate) fn new(seed: u8) -> Self {
        let mut random = Seed::from_bytes([seed; 32]).public_stream();
        Self(Box::new(move || random.next_u64()))
    }

    pub(crate) fn below(&mut self, count: usize) -> usize {
        (self.0() % count as u64) as usize
    }

    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices[self.below(choices.len())]
    }

    /// Creates a folder with files and folders, none of which is empty. Returns the folders.
    pub(crate) fn tree(&mut self, folder: &Path, depth: usize) -> Vec<PathBuf> {
        fs::create_dir_all(folder).unwrap();
        let mut folders = vec![folder.to_owned()];
        for name in BTreeSet::from_iter((0..5).map(|_| self.pick(&NAMES))) {
            if depth > 0 && self.below(3) == 0 {
                folders.extend(self.tree(&folder.join(name), depth - 1));
            } else {
                fs::write(folder.join(name), "").unwrap();
            }
        }
        folders
    }

    /// Returns up to `count` lines.
    pub(crate) fn patterns(&mut self, count: usize) -> Vec<String> {
        (0..=self.below(count)).map(|_| self.pattern()).collect()
    }

    fn pattern(&mut self) -> String {
        let mut parts = Vec::new();
        for _ in 0..[1, 1, 2, 2, 3][self.below(5)] {
            let choices = if self.below(3) == 0 { &NAMES[..] } else { &GLOBS };
            parts.push(self.pick(choices));
        }
        let start = self.pick(&["", "", "", "/", "**/", "!", "!/"]);
        let end = self.pick(&["", "", "", "", "/", "/**", "  "]);
        format!("{start}{}{end}", parts.join("/"))
    }
}

/// `cargo test` needs only Rust and a C compiler. `.ci/run` needs git, and so skips nothing.
pub(crate) fn has_git() -> bool {
    let is_installed = Command::new("git").arg("--version").output().is_ok();
    if !is_installed {
        eprintln!("SKIPPED: git is not installed");
    }
    is_installed
}

/// Runs git without the user's settings, and returns the paths that it prints with `-z`.
pub(crate) fn git(folder: &Path, args: &[&str]) -> BTreeSet<PathBuf> {
    let mut git = Command::new("git");
    git.args(args).current_dir(folder).env_clear().env("PATH", std::env::var_os("PATH").unwrap());
    let output = git.env("GIT_CONFIG_NOSYSTEM", "1").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().split_terminator('\0').map(PathBuf::from).collect()
}
