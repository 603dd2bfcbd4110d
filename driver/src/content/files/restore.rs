//! Gives received files the names, links, permissions and times of their manifest, and moves them into place.
//!
//! Links are made after the last byte is written, and only in folders of the manifest, so none is ever followed.

use std::{
    collections::BTreeSet,
    fmt, fs,
    io::{self, ErrorKind, Write},
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use septa_mesh::folder::{Item, ItemKind, Manifest};

use super::{
    access::Files,
    long_path::reach,
    names::{native, place, staged_paths},
    system,
    tree::below,
};
use crate::{
    content::error::{At, ContentError, Result},
    disk::{directory, where_possible},
};

/// A way in which saved files differ from the sender's.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Difference {
    /// The file system has refused a name, or has taken it for another.
    Renamed {
        /// The sender's name.
        name: String,
        /// The path under which it is saved.
        path: PathBuf,
    },
    /// The file system has no links. This file holds the target as text.
    LinkAsFile(PathBuf),
    /// A socket, pipe or device is not transferred.
    LeftOut(PathBuf),
    /// The file system has refused the permissions or the time of this entry, and possibly of others.
    NoAttributes(PathBuf),
}

/// The saving of an offer.
pub(crate) struct Restoring {
    pub(crate) manifest: Arc<Manifest>,
    /// Whether the path is a folder that gets the offered names, and not the new name of the root.
    pub(crate) is_inside: bool,
    /// Set at the end: the new entries of the user's folder, and how the files differ from the sender's.
    pub(crate) outcome: OnceLock<(Vec<PathBuf>, Vec<Difference>)>,
}

impl Restoring {
    /// The bytes that the sender's files leave as holes.
    pub(crate) fn holes(&self) -> u64 {
        let holes = |item: &Item| if let ItemKind::File { holes, .. } = item.kind { holes } else { 0 };
        self.manifest.items().iter().map(holes).sum()
    }

    /// Completes `data`, and moves it to `destination`. Returns the final path of each item.
    pub(super) fn finish(&self, data: &Path, destination: &Path) -> Result<Vec<PathBuf>> {
        let items = self.manifest.items();
        let is_bundle = self.manifest.name().is_empty();
        let (paths, link_files) = self.give_names(data)?;
        let allowed = allowed_mode(&data.with_file_name("probe")).at(data)?;
        let mut refused = None;
        // A folder's time changes with its entries, and its permissions can lock them.
        let has_attributes = |index: &usize| items[*index].kind != ItemKind::Special && (*index > 0 || !is_bundle);
        for index in (0..items.len()).rev().filter(has_attributes) {
            // Moving a folder writes to it.
            let extra = if items[index].kind == ItemKind::Folder && self.is_moved(index) { 0o200 } else { 0 };
            let path = below(data, &paths[index]);
            match set_attributes(&path, &items[index], allowed, extra) {
                Err(error) if !is_refusal(&error) => return Err(error).at(&path),
                result => refused = refused.or(result.err().map(|_| index)),
            }
        }

        let root = self.move_out(data, destination, &paths)?;
        let paths = Vec::from_iter(paths.iter().map(|path| below(&root, path).into_owned()));
        let moved = Vec::from_iter((0..items.len()).filter(|index| self.is_moved(*index)));
        for index in moved.iter().copied().filter(has_attributes) {
            refused = refused.or(set_attributes(&paths[index], &items[index], allowed, 0).err().map(|_| index));
        }

        let mut differences = self.differences(&paths);
        differences.extend(link_files.into_iter().map(|index| Difference::LinkAsFile(paths[index].clone())));
        differences.extend(refused.map(|index| Difference::NoAttributes(paths[index].clone())));
        let _ = self.outcome.set((moved.iter().map(|it| paths[*it].clone()).collect(), differences));
        Ok(paths)
    }

    /// Whether an item becomes an entry of the user's folder.
    fn is_moved(&self, index: usize) -> bool {
        let item = &self.manifest.items()[index];
        if self.is_inside && self.manifest.name().is_empty() {
            index > 0 && !item.path.contains(&b'/') && item.kind != ItemKind::Special
        } else {
            index == 0
        }
    }

    /// Replaces the stand-ins, and makes the links. Returns the path of each item, and the links that became files.
    fn give_names(&self, data: &Path) -> Result<(Vec<PathBuf>, Vec<usize>)> {
        let mut paths = staged_paths(&self.manifest);
        let mut link_files = Vec::new();
        let mut changed = BTreeSet::new();
        for (index, item) in self.manifest.items().iter().enumerate().skip(1) {
            let parent = &paths[self.manifest.parent(item).unwrap_or_default()];
            let folder = data.join(parent);
            let name = item.name();
            let staged = folder.join(paths[index].file_name().unwrap_or_default());
            let path = match &item.kind {
                ItemKind::Special => Ok(folder.join(native(name))),
                ItemKind::Link(target) => place(&folder, name, true, |path| system::link(target, path)).or_else(|_| {
                    link_files.push(index);
                    place(&folder, name, true, |path| {
                        let mut file = fs::File::create_new(&*reach(path)?)?;
                        file.write_all(target).and_then(|()| file.sync_all())
                    })
                }),
                _ if staged.file_name().is_some_and(|staged| staged.as_encoded_bytes() == name) => Ok(staged.clone()),
                _ => place(&folder, name, true, |path| system::rename_new(&staged, path)),
            };
            let path = path.at(&staged)?;
            if path != staged || matches!(item.kind, ItemKind::Link(_)) {
                changed.insert(folder);
            }
            paths[index] = parent.join(path.file_name().unwrap_or_default());
        }

        for folder in changed {
            where_possible(Files::default().sync_folder(&folder)).at(&folder)?;
        }
        Ok((paths, link_files))
    }

    /// Returns the path that the root has afterwards. Nothing is replaced.
    fn move_out(&self, data: &Path, destination: &Path, paths: &[PathBuf]) -> Result<PathBuf> {
        let explain = |error: io::Error, to: &Path| match error.kind() {
            ErrorKind::AlreadyExists => Err(ContentError::Exists(to.into())),
            _ => Err(error).at(to),
        };
        let folder = directory(destination);
        let name = self.manifest.name();

        if !self.is_inside {
            return system::rename_new(data, destination)
                .map_or_else(|it| explain(it, destination), |()| Ok(destination.into()));
        } else if !name.is_empty() {
            return place(folder, name, false, |to| system::rename_new(data, to))
                .or_else(|it| explain(it, destination));
        }

        let names = Vec::from_iter((0..paths.len()).filter(|index| self.is_moved(*index)).map(|index| &paths[index]));
        for (count, name) in names.iter().enumerate() {
            if let Err(error) = system::rename_new(&data.join(name), &folder.join(name)) {
                for name in &names[..count] {
                    let _ = system::rename_new(&folder.join(name), &data.join(name));
                }
                return explain(error, &folder.join(name));
            }
        }

        let _ = fs::remove_dir(data);
        Ok(folder.into())
    }

    fn differences(&self, paths: &[PathBuf]) -> Vec<Difference> {
        let of = |(item, path): (&Item, &PathBuf)| {
            let name = if item.path.is_empty() { self.manifest.name() } else { item.name() };
            let is_chosen = item.path.is_empty() && (!self.is_inside || name.is_empty());
            if item.kind == ItemKind::Special {
                Some(Difference::LeftOut(path.clone()))
            } else {
                (!is_chosen && path.file_name()?.as_encoded_bytes() != name)
                    .then(|| Difference::Renamed { name: String::from_utf8_lossy(name).into(), path: path.clone() })
            }
        };
        self.manifest.items().iter().zip(paths).filter_map(of).collect()
    }
}

/// Returns the permissions that the umask leaves. Reading the umask itself would change it for all threads.
fn allowed_mode(probe: &Path) -> io::Result<u16> {
    let metadata = system::create(probe, 0, true)?.metadata()?;
    fs::remove_file(probe).map(|()| system::mode(&metadata))
}

fn set_attributes(path: &Path, item: &Item, allowed: u16, extra: u16) -> io::Result<()> {
    let has_time = system::set_modified(path, item.modified);
    if !matches!(item.kind, ItemKind::Link(_)) {
        system::set_mode(path, item.mode & allowed | extra, item.kind == ItemKind::Folder)?;
    }
    has_time
}

/// Whether an error means that the file system has no such permissions or times.
fn is_refusal(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::Unsupported | ErrorKind::InvalidInput)
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Renamed { name, path } => {
                write!(f, "{name:?} is saved as {path:?}, because this file system refuses the name or has it already")
            }
            Self::LinkAsFile(path) => write!(f, "{path:?} is a file with the target of a link, since links fail here"),
            Self::LeftOut(path) => write!(f, "{path:?} is left out, because it is a socket, pipe or device"),
            Self::NoAttributes(path) => write!(f, "this file system refuses permissions or times, as of {path:?}"),
        }
    }
}
