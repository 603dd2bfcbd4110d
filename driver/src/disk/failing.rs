//! Disks on which something fails.

use std::{
    fs::File,
    io,
    path::Path,
    sync::{Arc, Mutex},
};

use super::{OperatingSystem, Steps};

/// A disk that fails, or with a machine that stops, at a chosen operation.
#[derive(Clone, Default)]
pub(crate) struct FailingDisk(Arc<Mutex<Failure>>);

#[derive(Default)]
struct Failure {
    done: Vec<&'static str>,
    /// The operation that fails, counted from zero, and how many bytes of a write still come through.
    at: Option<usize>,
    written: usize,
    /// Bytes that were written.
    total: u64,
    /// What the system says. Without it the machine stops, and nothing later happens either.
    kind: Option<io::ErrorKind>,
}

impl FailingDisk {
    pub(crate) fn new(at: usize, written: usize, kind: Option<io::ErrorKind>) -> Self {
        Self(Arc::new(Mutex::new(Failure { done: Vec::new(), at: Some(at), written, total: 0, kind })))
    }

    /// The operations so far.
    pub(crate) fn done(&self) -> Vec<&'static str> {
        self.0.lock().unwrap().done.clone()
    }

    /// Bytes that were written so far.
    pub(crate) fn written(&self) -> u64 {
        self.0.lock().unwrap().total
    }

    fn step(&self, name: &'static str) -> io::Result<()> {
        let mut failure = self.0.lock().unwrap();
        let index = failure.done.len();
        let at = failure.at.unwrap_or(usize::MAX);
        failure.done.push(name);
        match failure.kind {
            Some(kind) if index == at => Err(kind.into()),
            None if index >= at => Err(io::ErrorKind::Other.into()),
            _ => Ok(()),
        }
    }
}

impl Steps for FailingDisk {
    fn create(&self, path: &Path) -> io::Result<File> {
        self.step("create")?;
        OperatingSystem.create(path)
    }

    fn append(&self, path: &Path) -> io::Result<File> {
        self.step("append")?;
        OperatingSystem.append(path)
    }

    fn cut(&self, file: &File, len: u64) -> io::Result<()> {
        self.step("cut")?;
        OperatingSystem.cut(file, len)
    }

    fn write(&self, file: &mut File, bytes: &[u8]) -> io::Result<()> {
        let result = self.step("write");
        let written = if result.is_ok() { bytes.len() } else { self.0.lock().unwrap().written.min(bytes.len()) };
        self.0.lock().unwrap().total += u64::try_from(written).unwrap();
        OperatingSystem.write(file, &bytes[..written])?;
        result
    }

    fn sync(&self, file: &File) -> io::Result<()> {
        self.step("sync")?;
        OperatingSystem.sync(file)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.step("rename")?;
        OperatingSystem.rename(from, to)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.step("link")?;
        OperatingSystem.link(from, to)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        self.step("sync directory")?;
        OperatingSystem.sync_directory(path)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.step("remove")?;
        OperatingSystem.remove(path)
    }
}
