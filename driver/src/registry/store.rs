//! The folder of one registry, with a file for each key. All methods block.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

use septa_core::PeerId;
use septa_mesh::registry::{Access, Saved};

use super::error::RegistryError;
use crate::{
    content::Files,
    disk::{self, beside, where_possible},
};

const EXTENSION: &str = "index";
const ACCESS_FILE: &str = "access";
const MAX_ACCESS_LEN: u64 = 4096;
/// Bytes by which a file can exceed `max_kept_len`. They hold the index, and what a higher setting has kept earlier.
const MAX_EXCESS: u64 = 256 << 20;

pub(super) struct Store {
    files: Files,
    owner: PeerId,
    /// `None` if nothing is kept.
    folder: Option<PathBuf>,
    /// The owner's state sorts first, because the others cannot be restored without it.
    unwritten: BTreeMap<Option<PeerId>, Saved>,
}

impl Store {
    /// Opens the folder inside the store of the content, whose lock covers it.
    pub(super) fn open(
        files: Files,
        root: Option<&Path>,
        owner: PeerId,
        max_kept_len: usize,
    ) -> Result<(Self, Vec<Saved>), RegistryError> {
        let folder = root.map(|root| root.join("registries").join(owner.to_string()));
        let mut all = Vec::new();
        if let Some(folder) = &folder {
            files.create_dir_all(folder).map_err(at(folder))?;
            // What is found counts as stored, even if its writer has died before these steps.
            where_possible(files.sync_folder(folder)).map_err(at(folder))?;
            files.sync_path(folder).map_err(at(folder))?;

            for entry in files.children(folder).map_err(at(folder))? {
                let path = folder.join(entry.map_err(at(folder))?.name);
                let is_named_by_key =
                    path.file_stem().is_some_and(|key| key.to_string_lossy().parse::<PeerId>().is_ok());
                if is_named_by_key && path.extension() == Some(EXTENSION.as_ref()) {
                    let max_len = MAX_EXCESS.saturating_add(max_kept_len as u64);
                    let advice = "move it away, and other followers will send the index again";
                    let file = files.read(&path, max_len).map_err(disk::advise(advice)).map_err(at(&path))?.into();
                    all.push(
                        Saved::decode(&owner, &file).map_err(|reason| RegistryError::Unreadable { path, reason })?,
                    );
                }
            }
        }
        Ok((Self { files, owner, folder, unwritten: BTreeMap::new() }, all))
    }

    /// Returns who can read the registry, if that has been stored.
    pub(super) fn access(&self) -> Result<Option<Access>, RegistryError> {
        let Some(path) = self.folder.as_ref().map(|folder| folder.join(ACCESS_FILE)) else { return Ok(None) };
        let damaged =
            || io::Error::other("it is damaged or of a later version; move it away, and give the read key again");
        match self.files.read(&path, MAX_ACCESS_LEN) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.and_then(|bytes| Access::decode(&bytes).map(Some).ok_or_else(damaged)).map_err(at(&path)),
        }
    }

    pub(super) fn set_access(&self, access: &Access) -> Result<(), RegistryError> {
        let Some(folder) = &self.folder else { return Ok(()) };
        self.replace(&folder.join(ACCESS_FILE), access.encode().as_bytes())?;
        self.files.sync_folder(folder).map_err(at(folder))
    }

    /// A crash leaves the old file or the new one.
    fn replace(&self, path: &Path, bytes: &[u8]) -> Result<(), RegistryError> {
        let new = beside(path, ".new");
        self.files.write_private(&new, bytes).and_then(|()| self.files.rename(&new, path)).map_err(at(path))
    }

    /// Writes `changes`, and those that have failed before.
    pub(super) fn write(&mut self, changes: Vec<Saved>) -> Result<(), RegistryError> {
        let Some(folder) = &self.folder else { return Ok(()) };
        self.unwritten.extend(changes.into_iter().map(|new| (Some(new.key()).filter(|key| *key != self.owner), new)));
        if self.unwritten.is_empty() {
            return Ok(());
        }
        for saved in self.unwritten.values() {
            self.replace(&folder.join(format!("{}.{EXTENSION}", saved.key())), &saved.encode())?;
        }
        self.files.sync_folder(folder).map_err(at(folder))?;
        self.unwritten.clear();
        Ok(())
    }
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> RegistryError {
    |error| RegistryError::Io { path: path.into(), error }
}
