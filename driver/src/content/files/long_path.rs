//! Reaches files whose path is longer than one system call takes.

use std::{
    borrow::Cow,
    fs::{self, File},
    io,
    ops::Deref,
    path::Path,
};

/// Linux takes 4,095 bytes. This leaves room for one more name, and for the descriptor.
const MAX_LEN: usize = 3000;

/// A short path to the same file. It is valid until it is dropped.
pub(super) struct Reach<'a> {
    path: Cow<'a, Path>,
    _folder: Option<File>,
}

/// Opens the folders of a long path step by step, and goes on from the last by `/proc`. Only Linux can do that.
#[cfg_attr(not(target_os = "linux"), allow(unused_mut, clippy::unnecessary_wraps))]
pub(super) fn reach(path: &Path) -> io::Result<Reach<'_>> {
    let mut reach = Reach { path: path.into(), _folder: None };
    #[cfg(target_os = "linux")]
    if path.as_os_str().len() >= 4096 {
        use std::{
            os::{fd::AsRawFd, unix::fs::OpenOptionsExt},
            path::PathBuf,
        };
        reach.path = PathBuf::new().into();
        for name in path {
            if reach.path.as_os_str().len() > MAX_LEN {
                let flags = rustix::fs::OFlags::PATH.bits().cast_signed();
                let folder = File::options().read(true).custom_flags(flags).open(&*reach)?;
                let path = PathBuf::from(format!("/proc/self/fd/{}", folder.as_raw_fd()));
                reach = Reach { path: path.into(), _folder: Some(folder) };
            }
            reach.path.to_mut().push(name);
        }
    }
    Ok(reach)
}

pub(super) fn create_dir_all(path: &Path) -> io::Result<()> {
    let create = |path| fs::create_dir_all(&*reach(path)?);
    match create(path) {
        // A folder that `reach` opens is missing.
        Err(error) if error.kind() == io::ErrorKind::NotFound && path.as_os_str().len() > MAX_LEN => {
            Vec::from_iter(path.ancestors()).into_iter().rev().try_for_each(create)
        }
        result => result,
    }
}

impl Deref for Reach<'_> {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.path
    }
}
