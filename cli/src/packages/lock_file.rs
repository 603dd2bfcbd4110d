//! `septa.lock`, which names the exact releases of a project.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use septa_driver::registry::{FullName, Major, Spec, Version};
use serde::Deserialize;
use serde_json::json;

use super::{Entry, toml_file};
use crate::{escape, failure::Failure, small_file, whole_file};

const NAME: &str = "septa.lock";
const VERSION: u64 = 1;
/// Maximum length of the file, in bytes. It holds about 10,000 releases.
const MAX_LEN: usize = 4 << 20;
const REPAIR: &str = "correct it, or delete it and get the packages by name";

/// A project has one release in each slot.
type Slot = (FullName, Major);

/// The releases that were asked for, and all that they need.
#[derive(Default)]
pub(crate) struct LockFile(BTreeMap<Slot, Entry>);

#[derive(Deserialize)]
struct Header {
    version: u64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body {
    #[serde(rename = "version")]
    _version: u64,
    #[serde(default)]
    package: Vec<Entry>,
}

impl LockFile {
    /// Reads the file in the working directory, if there is one.
    pub(crate) fn read() -> Result<Option<Self>, Failure> {
        let path = Path::new(NAME);
        if !path.exists() {
            return Ok(None);
        }
        Self::parse(&small_file::read_text(path, MAX_LEN)?).map(Some)
    }

    pub(super) fn parse(text: &str) -> Result<Self, Failure> {
        let path = Path::new(NAME);
        if toml_file::parse::<Header>(path, text, MAX_LEN, REPAIR)?.version > VERSION {
            return Err(Failure::newer_format(path));
        }
        let mut entries = BTreeMap::new();
        for entry in toml_file::parse::<Body>(path, text, MAX_LEN, REPAIR)?.package {
            if let Some((name, major)) = entries.insert(slot(&entry), entry).as_ref().map(slot) {
                return Err(Failure::new(format_args!("{NAME} has {name}@{major} twice"), REPAIR));
            }
        }
        Ok(Self(entries))
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.0.values()
    }

    /// Adds newly resolved releases, and drops those that are no longer needed.
    ///
    /// A release that was asked for by name stays for as long as it fits the needs of the new ones.
    pub(crate) fn merge(mut self, resolved: Vec<Entry>) -> Result<Self, Failure> {
        let new = Self(resolved.into_iter().map(|entry| (slot(&entry), entry)).collect());
        let unmet = new.entries().flat_map(|entry| &entry.needs).filter(|need| self.fitting(&need.0).is_none());
        let outdated: BTreeSet<_> = unmet.filter_map(|need| new.fitting(&need.0)).map(slot).collect();
        for (slot, mut entry) in new.0 {
            if let Some(old) = self.0.get(&slot) {
                if old.registry != entry.registry || (old.version == entry.version && old.id != entry.id) {
                    return Err(Failure::new(
                        format_args!("{NAME} has {old} with other content or from another registry"),
                        "ask its publisher which is right; to take the new one, delete the entry",
                    ));
                }
                if entry.indirect && !old.indirect && !outdated.contains(&slot) {
                    continue;
                }
                entry.indirect &= old.indirect;
            }
            self.0.insert(slot, entry);
        }
        self.needed()
    }

    /// Returns the releases that were asked for and all that they need. Fails if one of those is missing.
    pub(crate) fn needed(&self) -> Result<Self, Failure> {
        let mut pending: Vec<_> = self.entries().filter(|entry| !entry.indirect).collect();
        let mut needed = BTreeMap::new();
        while let Some(entry) = pending.pop() {
            if needed.insert(slot(entry), entry.clone()).is_some() {
                continue;
            }
            for need in &entry.needs {
                let fitting = self.fitting(&need.0).filter(|found| found.registry == entry.registry);
                pending.push(fitting.ok_or_else(|| {
                    Failure::new(format_args!("{entry} in {NAME} needs {need}"), format!("run septa get {need}"))
                })?);
            }
        }
        Ok(Self(needed))
    }

    fn fitting(&self, need: &Spec) -> Option<&Entry> {
        let name = FullName { publisher: need.publisher.clone()?, package: need.package.clone() };
        let following = self.0.range((name.clone(), Major::of(&lowest(need)))..).map(|(_, entry)| entry);
        following.take_while(|entry| entry.name.0 == name).find(|entry| need.accepts(&entry.version.0))
    }

    pub(crate) fn write(&self) -> Result<(), Failure> {
        whole_file::replace(Path::new(NAME), &self.text()?)
    }

    pub(super) fn text(&self) -> Result<String, Failure> {
        let mut text = format!("# Written by septa get. Keep it in version control.\nversion = {VERSION}\n");
        for entry in self.entries().map(|entry| json!(entry)) {
            text += "\n[[package]]\n";
            // These values are written alike in JSON and TOML.
            for field in ["name", "version", "registry", "id", "size", "sha256", "needs", "indirect"] {
                text.extend(entry.get(field).map(|value| format!("{field} = {}\n", escape::json(value))));
            }
        }
        if text.len() > MAX_LEN {
            return Err(Failure::new(format_args!("{NAME} would exceed {MAX_LEN} bytes"), "get fewer packages"));
        }
        Ok(text)
    }
}

/// Returns the numbers after `@`. A search from the first major of a package would take quadratic time.
fn lowest(need: &Spec) -> Version {
    let text = need.to_string();
    let versions = text.split_once('@').map_or("", |(_, versions)| versions.trim_start_matches('='));
    let mut numbers = versions.split(['.', '-']).map(|number| number.parse().unwrap_or(0));
    let [major, minor, patch] = [(); 3].map(|()| numbers.next().unwrap_or(0));
    Version::new(major, minor, patch)
}

fn slot(entry: &Entry) -> Slot {
    (entry.name.0.clone(), Major::of(&entry.version.0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{packages::Text, toml_limits};

    #[test]
    fn the_longest_file_is_within_the_limits_of_toml() {
        for needs in [0, 100] {
            let (id, needs) = ("0".repeat(64), json!(vec!["a/b@1.0.0"; needs]));
            let entry = format!(
                "\n[[package]]\nname = 'a/b'\nversion = '1.0.0'\nregistry = '{id:.52}'\nid = '{id}'\nsize = 0\n\
                 sha256 = '{id}'\nneeds = {needs}\n"
            );
            // The limits are in proportion to the maximum length, so a part of the file stands for all of it.
            assert_eq!(toml_limits::check(&entry, entry.len()), Ok(()));
        }
    }

    /// In quadratic time, this would take most of a minute.
    #[test]
    fn a_need_is_found_among_many_majors_at_once() {
        let sample = LockFile::parse(include_str!("../../../fuzz/corpus/lock_file/version-1")).unwrap();
        let sample = sample.entries().next().unwrap();
        let versions = (0..30_000).map(|major| Version::new(major, 4, 2)).chain([Version::new(0, 0, 7)]);
        let entries = versions.map(|version| Entry { version: Text(version), ..sample.clone() });
        let lock = LockFile(entries.map(|entry| (slot(&entry), entry)).collect());
        let found = |need: &str| {
            lock.fitting(&format!("{}@{need}", sample.name).parse().unwrap()).map(|entry| entry.version.to_string())
        };
        assert!((1..30_000).all(|major| found(&major.to_string()) == Some(format!("{major}.4.2"))));
        let needs = ["latest", "0", "0.0", "0.4", "=5.4.2", "5.4.1-rc.9"];
        assert_eq!(needs.map(|need| found(need).unwrap()), ["0.0.7", "0.0.7", "0.0.7", "0.4.2", "5.4.2", "5.4.2"]);
        assert_eq!(found("5.5"), None);
    }
}
