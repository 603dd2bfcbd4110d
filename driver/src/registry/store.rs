//! The folder of one registry, with a file for each key. All methods block.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use septa_core::PeerId;
use septa_mesh::registry::Saved;

use super::error::RegistryError;
use crate::disk::{self, OperatingSystem, Steps, beside};

const EXTENSION: &str = "index";
/// Bytes by which a file can exceed `max_kept_len`. They hold the index, and what a higher setting has kept earlier.
const MAX_EXCESS: u64 = 256 << 20;

pub(super) struct Store {
    owner: PeerId,
    /// `None` if nothing is kept.
    folder: Option<PathBuf>,
    /// The owner's state sorts first, because the others cannot be restored without it.
    unwritten: BTreeMap<Option<PeerId>, Saved>,
}

impl Store {
    /// Opens the folder inside the store of the content, whose lock covers it.
    pub(super) fn open(
        root: Option<&Path>,
        owner: PeerId,
        max_kept_len: usize,
    ) -> Result<(Self, Vec<Saved>), RegistryError> {
        let (folder, mut all) = (root.map(|root| root.join("registries").join(owner.to_string())), Vec::new());
        if let Some(folder) = &folder {
            for entry in fs::create_dir_all(folder).and_then(|()| fs::read_dir(folder)).map_err(at(folder))? {
                let path = entry.map_err(at(folder))?.path();
                let is_named_by_key =
                    path.file_stem().is_some_and(|key| key.to_string_lossy().parse::<PeerId>().is_ok());
                if is_named_by_key && path.extension() == Some(EXTENSION.as_ref()) {
                    let max_len = MAX_EXCESS.saturating_add(max_kept_len as u64);
                    let advice = "move it away, and other followers will send the index again";
                    let file = disk::read(&path, max_len).map_err(disk::advise(advice)).map_err(at(&path))?.into();
                    all.push(
                        Saved::decode(&owner, &file).map_err(|reason| RegistryError::Unreadable { path, reason })?,
                    );
                }
            }
        }
        Ok((Self { owner, folder, unwritten: BTreeMap::new() }, all))
    }

    /// Writes `changes`, and those that have failed before.
    pub(super) fn write(&mut self, changes: Vec<Saved>) -> Result<(), RegistryError> {
        let Some(folder) = &self.folder else { return Ok(()) };
        self.unwritten.extend(changes.into_iter().map(|new| (Some(new.key()).filter(|key| *key != self.owner), new)));
        if self.unwritten.is_empty() {
            return Ok(());
        }
        while let Some(first) = self.unwritten.first_entry() {
            let path = folder.join(format!("{}.{EXTENSION}", first.get().key()));
            replace(&path, &first.get().encode()).map_err(at(&path))?;
            first.remove();
        }
        OperatingSystem.sync_directory(folder).map_err(at(folder))
    }
}

/// A crash leaves the old file or the new one.
fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let (disk, new) = (OperatingSystem, beside(path, ".new"));
    disk.remove(&new)?;
    let mut file = disk.create(&new)?;
    disk.write(&mut file, content)?;
    disk.sync(&file)?;
    disk.rename(&new, path)
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> RegistryError {
    |error| RegistryError::Io { path: path.into(), error }
}
