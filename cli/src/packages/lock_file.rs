//! `septa.lock`, which names the exact releases of a project.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use septa_core::{Multiaddr, PeerId};
use septa_driver::registry::{FullName, Major, Spec, Version};
use serde::Deserialize;
use serde_json::json;

use super::{Entry, Text, toml_file};
use crate::{args::address, escape, failure::Failure, small_file, whole_file};

const NAME: &str = "septa.lock";
const VERSION: u64 = 1;
/// Maximum length of the file, in bytes. It holds about 10,000 releases.
const MAX_LEN: usize = 4 << 20;
const REPAIR: &str = "correct it, or delete it and get the packages by name";
/// Begins a line with a registry and its addresses. It is a comment, because version 1 refuses further fields.
const FOLLOW: &str = "# septa follow ";
/// Maximum number of addresses for a registry. Bounds the dials that a cloned project causes.
const MAX_ADDRESSES: usize = 8;

/// A project has one release in each slot.
type Slot = (FullName, Major);

/// The releases that were asked for, and all that they need.
#[derive(Clone, Default)]
pub(crate) struct LockFile {
    entries: BTreeMap<Slot, Entry>,
    addresses: BTreeMap<PeerId, Vec<Multiaddr>>,
}

/// Entries need releases that the file lacks.
#[derive(Debug)]
pub(crate) struct Incomplete {
    /// Its advice names no command, because only the registry can tell which one works.
    pub(crate) failure: Box<Failure>,
    pub(crate) needs: Vec<Spec>,
    /// The entries that have these needs.
    pub(crate) dependents: Vec<Entry>,
}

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
        let addresses = text.lines().filter_map(|line| {
            let mut words = line.strip_prefix(FOLLOW)?.split_whitespace();
            let key = words.next()?.parse().ok()?;
            Some((key, words.filter_map(|word| address::of_seed(word).ok()).take(MAX_ADDRESSES).collect()))
        });
        Ok(Self { entries, addresses: addresses.collect() })
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    /// The registries of the releases, with the addresses at which a fresh clone finds them.
    pub(crate) fn registries(&self) -> BTreeMap<PeerId, Vec<Multiaddr>> {
        let keys = BTreeSet::from_iter(self.entries().map(|entry| entry.registry));
        keys.into_iter().map(|key| (key, self.addresses.get(&key).cloned().unwrap_or_default())).collect()
    }

    /// Puts new addresses before the known ones. Those stay, so that the file does not change with who writes it.
    pub(crate) fn add_addresses(&mut self, addresses: BTreeMap<PeerId, Vec<Multiaddr>>) {
        for (key, mut new) in addresses {
            let known = self.addresses.entry(key).or_default();
            let is_plain = |text: String| !text.contains(|c: char| c.is_whitespace() || escape::is_control(c));
            new.retain(|address| !known.contains(address) && is_plain(address.to_string()));
            known.splice(..0, new);
            known.truncate(MAX_ADDRESSES);
        }
    }

    /// Keeps the `superseded` releases only while other entries need them, because `resolved` takes their place.
    pub(crate) fn demote(&mut self, superseded: &[(Text<FullName>, Text<Version>)], resolved: &[Entry]) {
        for (Text(name), Text(version)) in superseded {
            if let Some(old) = self.entries.get_mut(&(name.clone(), Major::of(version)))
                && old.version.0 == *version
                && resolved.iter().any(|new| new.registry == old.registry && new.name.0.package == name.package)
            {
                old.indirect = true;
            }
        }
    }

    /// Adds newly resolved releases. [`needed`](Self::needed) then drops those that are no longer needed.
    ///
    /// A release that was asked for by name stays for as long as it fits the needs of the new ones, unless a release
    /// by another owner succeeds it: `shared` has the full names for which a requested short name stands.
    pub(crate) fn merge(mut self, resolved: Vec<Entry>, shared: &[FullName]) -> Result<Self, Failure> {
        let new =
            Self { entries: resolved.into_iter().map(|entry| (slot(&entry), entry)).collect(), ..Self::default() };
        let unmet = new.entries().flat_map(|entry| &entry.needs).filter(|need| self.fitting(&need.0).is_none());
        let outdated: BTreeSet<_> = unmet.filter_map(|need| new.fitting(&need.0)).map(slot).collect();
        // After a yank, the newest release can be too old for the rest of the project.
        let staying = self.entries.iter().filter(|(slot, _)| !new.entries.contains_key(slot));
        let needs = staying.flat_map(|(_, entry)| &entry.needs).filter(|need| new.fitting(&need.0).is_none());
        let relied_on: BTreeSet<_> = needs.filter_map(|need| self.fitting(&need.0)).map(slot).collect();
        for entry in new.entries().filter(|entry| !entry.indirect && shared.contains(&entry.name.0)) {
            for other in shared.iter().filter(|name| name.package == entry.name.0.package && **name != entry.name.0) {
                let old = self.entries.get_mut(&(other.clone(), Major::of(&entry.version.0)));
                old.into_iter().filter(|old| old.registry == entry.registry).for_each(|old| old.indirect = true);
            }
        }
        for (slot, mut entry) in new.entries {
            if let Some(old) = self.entries.get(&slot) {
                if old.registry != entry.registry || (old.version == entry.version && old.id != entry.id) {
                    return Err(Failure::new(
                        format_args!("{NAME} has {old} with other content or from another registry"),
                        "ask its publisher which is right; to take the new one, delete the entry",
                    ));
                }
                if entry.indirect && (!old.indirect || relied_on.contains(&slot)) && !outdated.contains(&slot) {
                    continue;
                }
                entry.indirect &= old.indirect;
            }
            self.entries.insert(slot, entry);
        }
        Ok(self)
    }

    /// Returns the releases that were asked for and all that they need. Fails if one of those is missing.
    pub(crate) fn needed(&self) -> Result<Self, Incomplete> {
        let mut pending: Vec<_> = self.entries().filter(|entry| !entry.indirect).collect();
        let (mut needed, mut missing) = (BTreeMap::new(), Vec::new());
        while let Some(entry) = pending.pop() {
            if needed.insert(slot(entry), entry.clone()).is_some() {
                continue;
            }
            for need in &entry.needs {
                match self.fitting(&need.0).filter(|found| found.registry == entry.registry) {
                    Some(found) => pending.push(found),
                    None => missing.push((entry, need.0.clone())),
                }
            }
        }
        let Some((entry, need)) = missing.first() else {
            return Ok(Self { entries: needed, addresses: self.addresses.clone() });
        };
        // All at once, because a command that leaves one missing fails, too.
        let all = BTreeMap::from_iter(missing.iter().map(|(_, need)| (need.to_string(), need.clone())));
        let hint = format!("to go on without {entry}, delete its entry and those that need it");
        let failure = Failure::new(format_args!("{entry} in {NAME} needs {need} or a compatible later release"), hint);
        let dependents = missing.iter().map(|(entry, _)| (slot(entry), (*entry).clone()));
        Err(Incomplete {
            failure: Box::new(failure.with_code(("unmet_dependency", false))),
            needs: all.into_values().collect(),
            dependents: BTreeMap::from_iter(dependents).into_values().collect(),
        })
    }

    fn fitting(&self, need: &Spec) -> Option<&Entry> {
        let name = FullName { publisher: need.publisher.clone()?, package: need.package.clone() };
        let following = self.entries.range((name.clone(), Major::of(&lowest(need)))..).map(|(_, entry)| entry);
        following.take_while(|entry| entry.name.0 == name).find(|entry| need.accepts(&entry.version.0))
    }

    pub(crate) fn write(&self) -> Result<(), Failure> {
        whole_file::replace(Path::new(NAME), &self.text()?)
    }

    pub(super) fn text(&self) -> Result<String, Failure> {
        let mut text = format!("# Written by septa get. Keep it in version control.\nversion = {VERSION}\n");
        for (key, addresses) in self.registries().into_iter().filter(|(_, addresses)| !addresses.is_empty()) {
            text += &addresses.iter().fold(format!("{FOLLOW}{key}"), |line, address| format!("{line} {address}"));
            text += "\n";
        }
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
    use crate::toml_limits;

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

    #[test]
    fn the_latest_addresses_survive_a_round_trip() {
        let mut lock = LockFile::parse(include_str!("../../../fuzz/corpus/lock_file/version-1")).unwrap();
        let key = lock.entries().next().unwrap().registry;
        let address = |port: usize| format!("/ip4/192.0.2.1/tcp/{port}").parse::<Multiaddr>().unwrap();
        for port in (1..=MAX_ADDRESSES + 1).chain([5]) {
            lock.add_addresses([(key, vec![address(port)])].into());
        }
        let (text, latest) = (lock.text().unwrap(), Vec::from_iter((2..=MAX_ADDRESSES + 1).rev().map(address)));
        for text in [text.replace("tcp/2\n", &format!("tcp/2 {}\r\n", address(1))), text] {
            assert_eq!(LockFile::parse(&text).unwrap().registries()[&key], latest);
        }
    }

    /// In quadratic time, this would take most of a minute.
    #[test]
    fn a_need_is_found_among_many_majors_at_once() {
        let sample = LockFile::parse(include_str!("../../../fuzz/corpus/lock_file/version-1")).unwrap();
        let sample = sample.entries().next().unwrap();
        let versions = (0..30_000).map(|major| Version::new(major, 4, 2)).chain([Version::new(0, 0, 7)]);
        let entries = versions.map(|version| Entry { version: Text(version), ..sample.clone() });
        let lock = LockFile { entries: entries.map(|entry| (slot(&entry), entry)).collect(), ..LockFile::default() };
        let found = |need: &str| {
            lock.fitting(&format!("{}@{need}", sample.name).parse().unwrap()).map(|entry| entry.version.to_string())
        };
        assert!((1..30_000).all(|major| found(&major.to_string()) == Some(format!("{major}.4.2"))));
        let needs = ["latest", "0", "0.0", "0.4", "=5.4.2", "5.4.1-rc.9"];
        assert_eq!(needs.map(|need| found(need).unwrap()), ["0.0.7", "0.0.7", "0.0.7", "0.4.2", "5.4.2", "5.4.2"]);
        assert_eq!(found("5.5"), None);
    }
}
