//! The address book of a home folder.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use septa_core::node::Snapshot;
use septa_driver::storage::{FileStorage, Loaded, Recovered, Storage, StorageError};

/// A [`FileStorage`] that another process can open while handles of the stopped node still exist.
pub(super) struct Book {
    path: PathBuf,
    file: Mutex<Option<Arc<FileStorage>>>,
}

impl Book {
    pub(super) fn open(path: PathBuf) -> Result<Self, StorageError> {
        Ok(Self { file: Mutex::new(Some(Arc::new(FileStorage::open(&path)?))), path })
    }

    pub(super) fn close(&self) {
        let _file = self.file.lock().unwrap_or_else(PoisonError::into_inner).take();
    }

    fn file(&self) -> Result<Arc<FileStorage>, StorageError> {
        let file = self.file.lock().unwrap_or_else(PoisonError::into_inner).clone();
        file.ok_or_else(|| StorageError::Locked { path: self.path.clone() })
    }
}

impl Storage for Book {
    fn load(&self) -> Result<Loaded, StorageError> {
        self.file()?.load()
    }

    fn store(&self, snapshot: &Snapshot) -> Result<(), StorageError> {
        self.file()?.store(snapshot)
    }

    fn recover(&self) -> Result<Recovered, StorageError> {
        self.file()?.recover()
    }
}
