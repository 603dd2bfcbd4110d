//! Files for applications.

mod real;

use std::{fmt, io, path::Path, sync::Arc};

use self::real::Real;
use crate::{
    blocking::Blocking,
    runtime::{FileSystem, FileWrite, Runtime},
};

/// Files that work the same on every runtime and in the simulator.
///
/// On a real runtime these are the machine's files, and each call runs on a blocking thread. In the simulator each host
/// has its own disk in memory, where a crash can lose or tear everything that was not [synced](Self::sync).
///
/// Errors are those of [`std::fs`]. Dropping the future of a call does not stop it. Calls that are pending at the same
/// time take effect in any order.
///
/// ```
/// # async fn save(disk: &septa_driver::Disk, state: Vec<u8>) -> std::io::Result<()> {
/// // A crash leaves the old state or the new one.
/// disk.write("state.new", state).await?;
/// disk.sync("state.new").await?;
/// disk.rename("state.new", "state").await?;
/// disk.sync(".").await
/// # }
/// ```
#[derive(Clone)]
#[doc(alias = "fs")]
pub struct Disk {
    files: Arc<dyn FileSystem>,
}

impl Disk {
    /// Returns the disk of `runtime`.
    pub fn new(runtime: Arc<dyn Runtime>) -> Self {
        Self { files: runtime.file_system().unwrap_or_else(|| Arc::new(Real(runtime))) }
    }

    /// Reads a whole file.
    pub async fn read(&self, path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
        self.run(path.as_ref(), false, |files, path| files.read(path)).await
    }

    /// Creates a file, or replaces its content. After an error or a crash it can have neither the old nor the new one.
    pub async fn write(&self, path: impl AsRef<Path>, bytes: impl Into<Vec<u8>>) -> io::Result<()> {
        let bytes = bytes.into();
        self.run(path.as_ref(), false, move |files, path| files.write(path, FileWrite::Replace(&bytes))).await
    }

    /// Writes at the end of a file, which is created if necessary. After an error it can have a part of `bytes`.
    pub async fn append(&self, path: impl AsRef<Path>, bytes: impl Into<Vec<u8>>) -> io::Result<()> {
        let bytes = bytes.into();
        self.run(path.as_ref(), false, move |files, path| files.write(path, FileWrite::Append(&bytes))).await
    }

    /// Returns once the content of a file, or the names in a folder, would survive a crash.
    ///
    /// A rename or a removal needs a sync of the folder. So does a new file, except on ext4 and in the simulator.
    #[doc(alias = "fsync")]
    pub async fn sync(&self, path: impl AsRef<Path>) -> io::Result<()> {
        self.run(path.as_ref(), true, |files, path| files.sync(path)).await
    }

    /// Renames a file or folder in one step. A file replaces any file of the new name.
    pub async fn rename(&self, from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
        let to = to.as_ref().to_owned();
        self.run(from.as_ref(), false, move |files, from| files.rename(from, &to)).await
    }

    /// Deletes a file or an empty folder.
    pub async fn remove(&self, path: impl AsRef<Path>) -> io::Result<()> {
        self.run(path.as_ref(), false, |files, path| files.remove(path)).await
    }

    /// Creates a folder and its parents, unless they exist.
    pub async fn create_dir_all(&self, path: impl AsRef<Path>) -> io::Result<()> {
        self.run(path.as_ref(), false, |files, path| files.create_dir_all(path)).await
    }

    /// Returns the sorted names of the files and folders in `folder`. Fails with `InvalidData` if one is not UTF-8.
    pub async fn list(&self, folder: impl AsRef<Path>) -> io::Result<Vec<String>> {
        let names = self.run(folder.as_ref(), false, |files, folder| files.list(folder)).await?;
        let invalid = |name| io::Error::new(io::ErrorKind::InvalidData, format!("the name {name:?} is not UTF-8"));
        names.into_iter().map(|name| name.into_string().map_err(invalid)).collect()
    }

    async fn run<T: Send + 'static>(
        &self,
        path: &Path,
        is_sync: bool,
        work: impl FnOnce(&dyn FileSystem, &Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (files, path) = (self.files.clone(), path.to_owned());
        let work = Blocking::on(|work| self.files.schedule(is_sync, work), move || work(&*files, &path));
        work.done().await.unwrap_or_else(|| Err(io::Error::other("the runtime has ended")))
    }
}

impl fmt::Debug for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Disk").finish_non_exhaustive()
    }
}
