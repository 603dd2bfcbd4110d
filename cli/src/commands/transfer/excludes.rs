//! The patterns of `--exclude`.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Component, Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use ignore::gitignore::{Gitignore, GitignoreBuilder};

use crate::failure::Failure;

/// Patterns as in `.gitignore`. One with a slash can begin in the sent folder, at its name, or as its path was typed.
pub(super) struct Excludes {
    matcher: Gitignore,
    /// For each real path that is sent, the ways to write it.
    roots: BTreeMap<PathBuf, [PathBuf; 4]>,
    /// The patterns that have matched nothing yet.
    unused: Mutex<BTreeSet<PathBuf>>,
}

impl Excludes {
    pub(super) fn new(patterns: &[String]) -> Result<Self, Failure> {
        let (mut builder, wrong) =
            (GitignoreBuilder::new(""), |error| Failure::usage(format_args!("--exclude: {error}")));
        for pattern in patterns {
            let line = pattern.strip_prefix("./").map_or_else(|| pattern.clone(), |rest| format!("/{rest}"));
            // A name such as `photo [1].jpg` or `#notes#` also matches itself. The path of a file matches nothing else.
            let escape = |it: char| if "\\[]{}*?#! ".contains(it) { format!("\\{it}") } else { it.into() };
            let is_path = pattern.contains('/') && Path::new(pattern).symlink_metadata().is_ok();
            if !line.starts_with('!') {
                builder.add_line(Some(pattern.into()), &line.chars().map(escape).collect::<String>()).map_err(wrong)?;
            }
            if !is_path {
                builder.add_line(Some(pattern.into()), &line).map_err(wrong)?;
            }
        }
        let unused = Mutex::new(patterns.iter().map(PathBuf::from).collect());
        Ok(Self { matcher: builder.build().map_err(wrong)?, roots: BTreeMap::new(), unused })
    }

    /// Notes a path that was typed. Returns false if it is excluded, which the only path never is.
    pub(super) fn add_root(&mut self, name: &Path, typed: &Path, real: &Path, is_alone: bool) -> bool {
        let plain = |path: &Path| path.components().filter(|part| matches!(part, Component::Normal(_))).collect();
        let forms = [PathBuf::new(), name.into(), plain(typed), plain(real)];
        let is_included = is_alone || !self.matches(&forms[1..], real.is_dir());
        self.roots.insert(real.into(), forms);
        is_included
    }

    /// Whether an entry below a root is sent.
    pub(super) fn includes(&self, path: &Path, is_dir: bool) -> bool {
        let mut roots =
            path.ancestors().skip(1).filter_map(|root| Some((path.strip_prefix(root).ok()?, self.roots.get(root)?)));
        self.matcher.is_empty()
            || !roots.any(|(rest, forms)| self.matches(&forms.each_ref().map(|form| form.join(rest)), is_dir))
    }

    pub(super) fn unused(&self) -> BTreeSet<PathBuf> {
        self.unused.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether one of the forms of a path is excluded, and none is brought back by `!`.
    fn matches(&self, forms: &[PathBuf], is_dir: bool) -> bool {
        let matches = Vec::from_iter(forms.iter().map(|form| self.matcher.matched(form, is_dir)));
        let mut unused = self.unused.lock().unwrap_or_else(PoisonError::into_inner);
        matches.iter().filter_map(|it| it.inner()?.from()).for_each(|pattern| _ = unused.remove(pattern));
        matches.iter().any(ignore::Match::is_ignore) && !matches.iter().any(ignore::Match::is_whitelist)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_understood_as_people_write_them() {
        let left_out = |patterns: &[&str]| {
            let mut excludes = Excludes::new(&Vec::from_iter(patterns.iter().map(|it| it.to_string()))).unwrap();
            excludes.add_root("app".as_ref(), "./work/app/".as_ref(), "/home/work/app".as_ref(), true);
            let paths = ["build", "src/build", "a.log", "keep.log", "#a#", "a,b", "[1]"];
            let is_out =
                |path: &&str| !excludes.includes(&Path::new("/home/work/app").join(path), path.ends_with("build"));
            (Vec::from_iter(paths.into_iter().filter(is_out)).join(" "), excludes.unused().len())
        };
        for pattern in ["/build", "./build", "app/build", "work/app/build/", "./work/app/build", "/home/work/app/build"]
        {
            assert_eq!(left_out(&[pattern]), ("build".to_owned(), 0), "{pattern}");
        }
        assert_eq!(left_out(&["build/", "work"]), ("build src/build".to_owned(), 1));
        assert_eq!(left_out(&["*.log", "!keep.log"]).0, "a.log");
        assert_eq!(left_out(&["#a#", "a,b", "[1]", "a.log,b"]), ("#a# a,b [1]".to_owned(), 1));
        assert_eq!(left_out(&["{a,keep}.log"]).0, "a.log keep.log");
    }
}
