//! Calls on folders.

use std::{
    ffi::OsString,
    fs, io,
    path::{Path, PathBuf},
    vec,
};

use super::{current::simulated, exists};
use crate::disk::directory;

/// Creates a folder. Fails if it exists, or if its parent does not.
pub fn create_dir(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    let Some(disk) = simulated()? else { return fs::create_dir(path) };
    if exists(path)? {
        return Err(io::ErrorKind::AlreadyExists.into());
    }
    disk.stat(directory(path))?;
    disk.create_dir_all(path)
}

/// Creates a folder and its parents, unless they exist.
pub fn create_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    match simulated()? {
        Some(disk) => disk.create_dir_all(path.as_ref()),
        None => fs::create_dir_all(path),
    }
}

/// Deletes an empty folder.
pub fn remove_dir(path: impl AsRef<Path>) -> io::Result<()> {
    let Some(disk) = simulated()? else { return fs::remove_dir(path) };
    if !disk.stat(path.as_ref())?.is_folder {
        return Err(io::ErrorKind::NotADirectory.into());
    }
    disk.remove(path.as_ref())
}

/// Deletes a folder with everything in it.
pub fn remove_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    let Some(disk) = simulated()? else { return fs::remove_dir_all(path) };
    for name in disk.list(path)? {
        let child = path.join(name);
        if disk.stat(&child)?.is_folder {
            remove_dir_all(child)?;
        } else {
            disk.remove(&child)?;
        }
    }
    disk.remove(path)
}

/// Lists a folder, in no particular order.
pub fn read_dir(path: impl AsRef<Path>) -> io::Result<ReadDir> {
    let folder = path.as_ref().to_owned();
    let names = match simulated()? {
        Some(disk) => Names::Simulated(disk.list(&folder)?.into_iter()),
        None => Names::Real(Box::new(fs::read_dir(&folder)?)),
    };
    Ok(ReadDir { folder, names })
}

/// An iterator over the files and folders in a folder.
#[derive(Debug)]
pub struct ReadDir {
    folder: PathBuf,
    names: Names,
}

#[derive(Debug)]
enum Names {
    Real(Box<fs::ReadDir>),
    Simulated(vec::IntoIter<OsString>),
}

impl Iterator for ReadDir {
    type Item = io::Result<DirEntry>;

    fn next(&mut self) -> Option<Self::Item> {
        let name = match &mut self.names {
            Names::Real(entries) => entries.next()?.map(|entry| entry.file_name()),
            // Backwards, so that a program that relies on sorted names fails in the simulator too.
            Names::Simulated(names) => Ok(names.next_back()?),
        };
        Some(name.map(|name| DirEntry { path: self.folder.join(&name), name }))
    }
}

/// A file or folder that [`read_dir`] has found.
#[derive(Debug)]
pub struct DirEntry {
    path: PathBuf,
    name: OsString,
}

impl DirEntry {
    /// Returns the path of the listed folder, joined with the name.
    pub fn path(&self) -> PathBuf {
        self.path.clone()
    }

    /// Returns the name without the folder.
    pub fn file_name(&self) -> OsString {
        self.name.clone()
    }
}
