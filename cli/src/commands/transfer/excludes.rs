//! The patterns of `--exclude`.
//!
//! Each is a line of a `.gitignore` in the folder that is sent. If it matches nothing there, it can also begin with the
//! folder's name or path, as a shell completes it.

mod spellings;
#[cfg(all(test, unix))]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
};

use crate::{
    failure::Failure,
    git_pattern::{Pattern, names},
    shell,
};
use spellings::Spelling;

pub(super) struct Excludes {
    rules: Vec<Rule>,
    /// By their real paths.
    roots: BTreeMap<PathBuf, Root>,
    ambiguities: Vec<String>,
    seen: Mutex<Seen>,
}

struct Rule {
    typed: String,
    spellings: Vec<(Spelling, Pattern)>,
    /// Why it is a typing mistake, unless a file has such a name.
    flaw: Option<String>,
}

/// A folder that was typed.
struct Root {
    typed: PathBuf,
    /// In the order of the rules.
    readings: Vec<Reading>,
}

/// One way in which a rule applies to a root.
struct Reading {
    rule: usize,
    spelling: Spelling,
    pattern: Pattern,
    /// The path by which the pattern names the root. It is empty if the pattern begins inside.
    prefix: PathBuf,
}

/// What the rules have done so far.
#[derive(Default)]
struct Seen {
    used: BTreeSet<usize>,
    /// The rules that have matched what git would not.
    unlike_git: BTreeSet<(usize, Spelling)>,
    roots_with_losses: BTreeSet<PathBuf>,
    roots_with_files: BTreeSet<PathBuf>,
}

impl Excludes {
    pub(super) fn new(patterns: &[String]) -> Result<Self, Failure> {
        let rules = patterns.iter().map(|typed| spellings::of(typed)).collect::<Result<_, Failure>>()?;
        Ok(Self { rules, roots: BTreeMap::new(), ambiguities: Vec::new(), seen: Mutex::default() })
    }

    /// Notes a path that was typed. Returns false if it is excluded, which the only path never is.
    pub(super) fn add_root(&mut self, name: &Path, typed: &Path, real: &Path, is_alone: bool) -> bool {
        let mut readings = Vec::new();
        let mut outer = Vec::new();
        for (index, rule) in self.rules.iter().enumerate() {
            readings.extend(rule.inner_readings(index));
            outer.extend(rule.outer_readings(index, [name, typed, real], is_alone));
        }
        if !is_alone && self.is_excluded(&outer, Path::new(""), real.is_dir()) {
            return false;
        } else if self.rules.is_empty() || !real.is_dir() {
            return true;
        }

        // A wildcard must not bring a file back by matching the folder that is sent.
        outer.retain(|it| !it.pattern.is_negated || it.names_root());
        let matches_inside = |rule| readings.iter().any(|it| it.rule == rule && it.find(real, |_, _| true).is_some());
        let (unused, outer): (Vec<_>, Vec<_>) =
            outer.into_iter().partition(|it| !it.pattern.floats() && matches_inside(it.rule));
        readings.extend(outer);
        readings.sort_by_key(|reading| reading.rule);

        let is_sent = |path: &Path, is_dir| {
            readings.iter().rfind(|it| it.matches(path, is_dir)).is_none_or(|last| last.pattern.is_negated)
        };
        for reading in unused.iter().filter(|it| !it.pattern.is_negated) {
            if let Some(path) = reading.find(real, is_sent) {
                self.ambiguities.push(format!(
                    "--exclude {:?} begins inside {typed:?}, as in a .gitignore there, and so misses {:?}; \
                     to leave that out, add --exclude {}",
                    self.rules[reading.rule].typed,
                    typed.join(&path),
                    shell::path(&real.join(&path)),
                ));
            }
        }
        self.ambiguities.dedup();
        self.roots.insert(real.into(), Root { typed: typed.into(), readings });
        true
    }

    /// Fails if a malformed pattern matches nothing. Call it after all roots were added.
    pub(super) fn check_flaws(&self) -> Result<(), Failure> {
        for (index, Rule { typed, flaw, .. }) in self.rules.iter().enumerate() {
            let Some(flaw) = flaw else { continue };
            let matches_inside = |(real, root): (&PathBuf, &Root)| {
                root.readings.iter().any(|it| it.rule == index && it.find(real, |_, _| true).is_some())
            };
            if !self.seen().used.contains(&index) && !self.roots.iter().any(matches_inside) {
                return Err(spellings::refusal(typed, format_args!("{flaw}, and matches nothing")));
            }
        }
        Ok(())
    }

    /// Whether an entry below a root is sent.
    pub(super) fn includes(&self, path: &Path, is_dir: bool) -> bool {
        let roots = Vec::from_iter(path.ancestors().skip(1).filter_map(|folder| self.roots.get_key_value(folder)));
        let is_excluded = roots.iter().any(|(real, root)| {
            path.strip_prefix(real).is_ok_and(|rest| self.is_excluded(&root.readings, rest, is_dir))
        });
        for (_, root) in roots {
            if is_excluded {
                self.seen().roots_with_losses.insert(root.typed.clone());
            } else if !is_dir {
                self.seen().roots_with_files.insert(root.typed.clone());
            }
        }
        !is_excluded
    }

    /// Whether `real` is a folder that has entries, all of which are excluded.
    pub(super) fn empties(&self, real: &Path) -> bool {
        // An error is left to the transfer, which reports it.
        let Ok(mut entries) = real.read_dir().map(Iterator::peekable) else { return false };
        let is_excluded =
            |entry: std::fs::DirEntry| entry.file_type().is_ok_and(|kind| !self.includes(&entry.path(), kind.is_dir()));
        entries.peek().is_some() && entries.all(|entry| entry.is_ok_and(is_excluded))
    }

    /// Describes the patterns that probably did not do what was meant. Call it after all entries were checked.
    pub(super) fn warnings(&self) -> Vec<String> {
        let seen = self.seen();
        let mut warnings = self.ambiguities.clone();
        for (index, Rule { typed, .. }) in self.rules.iter().enumerate() {
            if !seen.used.contains(&index) {
                warnings.push(format!("--exclude {typed:?} {}", why_unused(typed)));
            }
        }
        for (index, spelling) in &seen.unlike_git {
            let how = if *spelling == Spelling::Braces { "as a list in braces" } else { "as a plain name" };
            warnings
                .push(format!("--exclude {:?} has matched {how}, which it would not in git", self.rules[*index].typed));
        }
        let emptied = seen.roots_with_losses.difference(&seen.roots_with_files);
        warnings.extend(emptied.map(|typed| format!("--exclude leaves no file in {typed:?}")));
        warnings
    }

    /// The last rule that matches decides.
    fn is_excluded(&self, readings: &[Reading], path: &Path, is_dir: bool) -> bool {
        let matching = Vec::from_iter(readings.iter().filter(|reading| reading.matches(path, is_dir)));
        let mut seen = self.seen();
        let mut is_excluded = false;
        for of_rule in matching.chunk_by(|one, other| one.rule == other.rule) {
            let Reading { rule, pattern, .. } = of_rule[0];
            if is_excluded || !pattern.is_negated {
                seen.used.insert(*rule);
            }
            if of_rule.iter().all(|reading| reading.spelling != Spelling::Git) {
                seen.unlike_git.insert((*rule, of_rule[0].spelling));
            }
            is_excluded = !pattern.is_negated;
        }
        is_excluded
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn why_unused(typed: &str) -> &'static str {
    match typed {
        _ if typed.starts_with('!') => {
            "brings nothing back; it must follow the pattern that it undoes, and cannot reach into an excluded folder"
        }
        _ if typed.starts_with('#') => "matches nothing; write \\# for a # at the start",
        _ if typed.contains([',', '\n']) => "matches nothing; give one --exclude for each",
        _ if typed.contains('\\') => "matches nothing; write / between folders",
        _ => "matches nothing",
    }
}

impl Rule {
    fn inner_readings(&self, rule: usize) -> impl Iterator<Item = Reading> {
        self.spellings.iter().cloned().map(move |(spelling, pattern)| Reading {
            rule,
            spelling,
            pattern,
            prefix: PathBuf::new(),
        })
    }

    /// Returns the readings that begin above a root, which has these three paths.
    fn outer_readings(&self, rule: usize, [name, typed, real]: [&Path; 3], is_alone: bool) -> Vec<Reading> {
        // The path of a file matches nothing else, whatever characters it has.
        let is_path = self.typed.contains('/') && Path::new(&self.typed).symlink_metadata().is_ok();
        let has_plain = self.spellings.iter().any(|(spelling, _)| *spelling == Spelling::Plain);

        let mut readings = Vec::new();
        for inner in self.inner_readings(rule).filter(|it| !(is_path && has_plain) || it.spelling == Spelling::Plain) {
            for prefix in BTreeSet::from([name, typed, real]) {
                let spelling = if is_path { Spelling::Git } else { inner.spelling };
                let reading = Reading { rule, spelling, pattern: inner.pattern.clone(), prefix: prefix.into() };
                // Several paths are like the entries of one folder, so wildcards can match their names.
                let first = reading.pattern.leading_names().into_iter().next();
                let is_entry =
                    !is_alone && (prefix == name || first.is_some_and(|it| names(prefix).starts_with(&[&it])));
                if !names(prefix).is_empty() && (reading.names_root() || is_entry) {
                    readings.push(reading);
                }
            }
        }
        readings
    }
}

impl Reading {
    fn matches(&self, path: &Path, is_dir: bool) -> bool {
        self.pattern.matches(&[names(&self.prefix), names(path)].concat(), is_dir)
    }

    /// Whether the pattern spells the prefix without a wildcard.
    fn names_root(&self) -> bool {
        let prefix = names(&self.prefix);
        self.pattern.leading_names().iter().take(prefix.len()).eq(&prefix)
    }

    /// Searches the folder `real` for an entry that matches and is wanted. Returns its path from there.
    fn find(&self, real: &Path, is_wanted: impl Fn(&Path, bool) -> bool) -> Option<PathBuf> {
        let above = names(&self.prefix).len();
        let leading = self.pattern.leading_names();
        let mut folders = vec![PathBuf::new()];
        while let Some(folder) = folders.pop() {
            let depth = above + names(&folder).len();
            for entry in real.join(&folder).read_dir().into_iter().flatten().flatten() {
                if leading.get(depth).is_some_and(|name| name != entry.file_name().as_encoded_bytes()) {
                    continue;
                }
                let path = folder.join(entry.file_name());
                let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
                if !is_wanted(&path, is_dir) {
                    continue;
                } else if self.matches(&path, is_dir) {
                    return Some(path);
                } else if is_dir && self.pattern.depth().is_none_or(|most| depth + 1 < most) {
                    folders.push(path);
                }
            }
        }
        None
    }
}
