//! Compares the folder of a package with its release.

use std::{
    collections::BTreeSet,
    fs::{self, File, Metadata},
    io::{self, BufRead, BufReader},
    path::{Path, PathBuf},
};

use crate::short_list;

/// The paths at which a copy differs, relative to it. An empty path is the copy itself.
#[derive(Default)]
pub(super) struct Differences {
    /// Published, but missing or not as published.
    pub(super) changed: BTreeSet<PathBuf>,
    /// Not published. Interpreters and build tools leave such files.
    pub(super) added: BTreeSet<PathBuf>,
}

impl Differences {
    /// Stands for a copy that cannot be compared.
    pub(super) fn everything() -> Self {
        Self { changed: [PathBuf::new()].into(), added: BTreeSet::new() }
    }

    /// Compares two files or folders. Follows no link inside them.
    pub(super) fn between(published: &Path, copy: &Path) -> io::Result<Self> {
        let (mut found, mut pending) = (Self::default(), vec![(PathBuf::new(), published.to_owned(), copy.to_owned())]);
        while let Some((name, published, copy)) = pending.pop() {
            let expected = published.metadata()?;
            let actual = if name.as_os_str().is_empty() { copy.metadata() } else { copy.symlink_metadata() };
            match actual {
                Ok(actual) if expected.is_dir() && actual.is_dir() => {
                    for child in fs::read_dir(&published)? {
                        let child = child?.file_name();
                        pending.push((name.join(&child), published.join(&child), copy.join(&child)));
                    }
                    let children = fs::read_dir(&copy)?.flatten().map(|child| child.file_name());
                    found.added.extend(children.filter(|new| !published.join(new).exists()).map(|new| name.join(new)));
                }
                Ok(actual) if is_alike(&expected, &actual) && has_same_bytes(&published, &copy).unwrap_or(false) => {}
                _ => _ = found.changed.insert(name),
            }
        }
        Ok(found)
    }
}

/// Lists paths for a message.
pub(super) fn named(paths: &BTreeSet<PathBuf>) -> String {
    let shown =
        |path: &PathBuf| if path.as_os_str().is_empty() { "all of it".into() } else { path.display().to_string() };
    short_list::named(paths.iter().map(shown))
}

fn is_alike(one: &Metadata, other: &Metadata) -> bool {
    #[cfg(unix)]
    if (std::os::unix::fs::MetadataExt::mode(one) ^ std::os::unix::fs::MetadataExt::mode(other)) & 0o100 != 0 {
        return false;
    }
    one.is_file() && other.is_file() && one.len() == other.len()
}

fn has_same_bytes(one: &Path, other: &Path) -> io::Result<bool> {
    let (mut one, mut other) = (BufReader::new(File::open(one)?), BufReader::new(File::open(other)?));
    loop {
        let (left, right) = (one.fill_buf()?, other.fill_buf()?);
        let len = left.len().min(right.len());
        if len == 0 || left[..len] != right[..len] {
            return Ok(left.is_empty() && right.is_empty());
        }
        one.consume(len);
        other.consume(len);
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn every_kind_of_difference_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let script = "mkdir -p a/d a/empty; cd a; for f in d/same d/edited gone mode link; do seq 9999 > $f; done; \
            cd ..; cp -R a b; cd b; seq 9999 | sed s/9998/8888/ > d/edited; rm gone; chmod +x mode; ln -sf d/same link; \
            rmdir empty; mkdir d/cache; touch d/cache/x $(seq 10 19)";
        assert!(Command::new("sh").args(["-ec", script]).current_dir(&folder).status().unwrap().success());
        let between = |one, other| Differences::between(&folder.path().join(one), &folder.path().join(other)).unwrap();
        assert_eq!(named(&between("a", "b").changed), "d/edited, empty, gone, link, mode");
        assert_eq!(named(&between("a", "b").added), "10, 11, 12, 13, 14, 15, 16, 17, 18, 19, and 1 more");
        assert_eq!(named(&between("a/gone", "b").changed), "all of it");
    }
}
