//! Files for applications.

use std::{
    fmt,
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom, Write},
    path::Path,
    sync::Arc,
};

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
/// time take effect in any order. [`fs`](crate::fs) has blocking calls for the same files.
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
    pub(crate) runtime: Arc<dyn Runtime>,
    pub(crate) simulated: Option<Arc<dyn FileSystem>>,
}

impl Disk {
    /// Returns the disk of `runtime`.
    pub fn new(runtime: Arc<dyn Runtime>) -> Self {
        Self { simulated: runtime.file_system(), runtime }
    }

    /// Reads a whole file.
    pub async fn read(&self, path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
        self.run(path.as_ref(), false, |files, path| match files {
            Some(files) => files.read(path, 0..u64::MAX),
            None => fs::read(path),
        })
        .await
    }

    /// Creates a file, or replaces its content. After an error or a crash it can have neither the old nor the new one.
    pub async fn write(&self, path: impl AsRef<Path>, bytes: impl Into<Vec<u8>>) -> io::Result<()> {
        let bytes = bytes.into();
        self.run(path.as_ref(), false, move |files, path| match files {
            Some(files) => files.write(path, FileWrite::Replace(&bytes)),
            None => fs::write(path, bytes),
        })
        .await
    }

    /// Writes at the end of a file, which is created if necessary. After an error it can have a part of `bytes`.
    pub async fn append(&self, path: impl AsRef<Path>, bytes: impl Into<Vec<u8>>) -> io::Result<()> {
        let bytes = bytes.into();
        self.run(path.as_ref(), false, move |files, path| match files {
            Some(files) => files.write(path, FileWrite::Append(&bytes)),
            None => File::options().append(true).create(true).open(path)?.write_all(&bytes),
        })
        .await
    }

    /// Reads `len` bytes from an offset, or fewer if the file ends first.
    pub async fn read_at(&self, path: impl AsRef<Path>, offset: u64, len: u64) -> io::Result<Vec<u8>> {
        self.run(path.as_ref(), false, move |files, path| match files {
            Some(files) => files.read(path, offset..offset.saturating_add(len)),
            None => {
                let mut file = File::open(path)?;
                let mut bytes = Vec::new();
                file.seek(SeekFrom::Start(offset))?;
                file.take(len).read_to_end(&mut bytes)?;
                Ok(bytes)
            }
        })
        .await
    }

    /// Writes at an offset of a file, which is created if necessary. A gap before the offset reads as zeros.
    ///
    /// After an error the file can have a part of `bytes`.
    pub async fn write_at(&self, path: impl AsRef<Path>, offset: u64, bytes: impl Into<Vec<u8>>) -> io::Result<()> {
        let bytes = bytes.into();
        self.run(path.as_ref(), false, move |files, path| match files {
            Some(files) => {
                if files.stat(path).is_err() {
                    files.write(path, FileWrite::Create { is_executable: false })?;
                }
                files.write(path, FileWrite::At(offset, &bytes))
            }
            None => {
                let mut file = File::options().write(true).create(true).truncate(false).open(path)?;
                file.seek(SeekFrom::Start(offset))?;
                file.write_all(&bytes)
            }
        })
        .await
    }

    /// Returns the size of a file in bytes.
    #[doc(alias = "len")]
    pub async fn size(&self, path: impl AsRef<Path>) -> io::Result<u64> {
        self.run(path.as_ref(), false, |files, path| match files {
            Some(files) => Ok(files.stat(path)?.len),
            None => Ok(fs::metadata(path)?.len()),
        })
        .await
    }

    /// Truncates an existing file, or extends it with zeros.
    #[doc(alias = "truncate")]
    pub async fn set_len(&self, path: impl AsRef<Path>, len: u64) -> io::Result<()> {
        self.run(path.as_ref(), false, move |files, path| match files {
            Some(files) => files.write(path, FileWrite::SetLen(len)),
            None => File::options().write(true).open(path)?.set_len(len),
        })
        .await
    }

    /// Returns once the content of a file, or the names in a folder, would survive a crash.
    ///
    /// A rename or a removal needs a sync of the folder. So does a new file, except on ext4 and in the simulator.
    #[doc(alias = "fsync")]
    pub async fn sync(&self, path: impl AsRef<Path>) -> io::Result<()> {
        self.run(path.as_ref(), true, |files, path| match files {
            Some(files) => files.sync(path),
            // Windows cannot open a folder, and only flushes a file that is open for writing.
            None if !cfg!(unix) && path.is_dir() => Ok(()),
            None => File::options().read(true).write(!cfg!(unix)).open(path)?.sync_all(),
        })
        .await
    }

    /// Renames a file or folder in one step. A file replaces any file of the new name.
    pub async fn rename(&self, from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
        let to = to.as_ref().to_owned();
        self.run(from.as_ref(), false, move |files, from| match files {
            Some(files) => files.rename(from, &to),
            None => fs::rename(from, to),
        })
        .await
    }

    /// Deletes a file or an empty folder.
    pub async fn remove(&self, path: impl AsRef<Path>) -> io::Result<()> {
        self.run(path.as_ref(), false, |files, path| match files {
            Some(files) => files.remove(path),
            None if fs::symlink_metadata(path)?.is_dir() => fs::remove_dir(path),
            None => fs::remove_file(path),
        })
        .await
    }

    /// Creates a folder and its parents, unless they exist.
    pub async fn create_dir_all(&self, path: impl AsRef<Path>) -> io::Result<()> {
        self.run(path.as_ref(), false, |files, path| match files {
            Some(files) => files.create_dir_all(path),
            None => fs::create_dir_all(path),
        })
        .await
    }

    /// Returns the sorted names of the files and folders in `folder`. Fails with `InvalidData` if one is not UTF-8.
    pub async fn list(&self, folder: impl AsRef<Path>) -> io::Result<Vec<String>> {
        let listing = self.run(folder.as_ref(), false, |files, folder| match files {
            Some(files) => files.list(folder),
            None => fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name())).collect(),
        });
        let mut names = listing.await?;
        names.sort();
        let invalid = |name| io::Error::new(io::ErrorKind::InvalidData, format!("the name {name:?} is not UTF-8"));
        names.into_iter().map(|name| name.into_string().map_err(invalid)).collect()
    }

    pub(crate) async fn run<T: Send + 'static>(
        &self,
        path: &Path,
        is_sync: bool,
        work: impl FnOnce(Option<&dyn FileSystem>, &Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let files = self.simulated.clone();
        let path = path.to_owned();
        let work = move || work(files.as_deref(), &path);
        let work = match &self.simulated {
            Some(files) => Blocking::on(|work| files.schedule(is_sync, work), work),
            None => Blocking::new(&*self.runtime, work),
        };
        work.done().await.unwrap_or_else(|| Err(io::Error::other("the runtime has ended")))
    }
}

impl fmt::Debug for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Disk").finish_non_exhaustive()
    }
}
