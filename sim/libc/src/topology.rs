//! Hides the files that show the real cores, and describes the folder of the simulated ones.

use std::{
    borrow::Cow,
    fs,
    os::fd::RawFd,
    path::{Component, Path, PathBuf},
};

use crate::{
    abi::{Answer, Errno, is_virtual},
    cores::cores,
    files::calls::{FileCalls, Location, NodeCall, OpenFileCall, ProcessCall, Space, Stat},
};

const CPU_FOLDER: &str = "/sys/devices/system/cpu";
const RANGE_FILES: [&str; 3] = ["online", "possible", "present"];

/// The folders that hold the limits and the layout of the real cores, or an entry for each of them.
const HIDDEN: [&str; 11] = [
    CPU_FOLDER,
    "/dev/cpu",
    "/sys/bus/cpu",
    "/sys/bus/node",
    "/sys/class/cpuid",
    "/sys/class/msr",
    "/sys/devices/system/machinecheck",
    "/sys/devices/system/node",
    "/sys/devices/virtual/cpuid",
    "/sys/devices/virtual/msr",
    "/sys/fs/cgroup",
];

/// Returns the content of a file in a hidden folder, or `ENOENT`. Returns `None` for any other path.
pub(crate) fn read(location: Location<'_>) -> Option<Answer<&'static str>> {
    let path = hidden_path(location)?;
    Some(if is_among(&path, &RANGE_FILES) { Ok(cores().range) } else { Err(Errno(libc::ENOENT)) })
}

/// Answers the calls that read the metadata of a path in a hidden folder.
pub(crate) struct Topology;

impl FileCalls for Topology {
    fn on_node(&self, location: Location<'_>, call: NodeCall<'_>) -> Option<Answer> {
        if !matches!(call, NodeCall::Stat(_) | NodeCall::Space(_) | NodeCall::Access(_) | NodeCall::ReadLink(_)) {
            return None;
        }
        let path = hidden_path(location)?;
        let mode = if is_among(&path, &RANGE_FILES) {
            libc::S_IFREG | 0o444
        } else if path == Path::new(CPU_FOLDER) || is_core_folder(&path) {
            libc::S_IFDIR | 0o555
        } else {
            return Some(Err(Errno(libc::ENOENT)));
        };

        match call {
            NodeCall::Stat(out) => *out = Stat { mode, links: 1, ..Stat::default() },
            NodeCall::Space(out) => *out = Space::default(),
            NodeCall::Access(rights) if rights.cast_unsigned() & !mode != 0 => return Some(Err(Errno(libc::EACCES))),
            NodeCall::ReadLink(_) => return Some(Err(Errno(libc::EINVAL))),
            _ => {}
        }
        Some(Ok(0))
    }

    fn on_open_file(&self, _fd: RawFd, _call: OpenFileCall<'_>) -> Option<Answer> {
        None
    }

    fn on_process(&self, _call: ProcessCall<'_>) -> Option<Answer> {
        None
    }
}

fn is_core_folder(path: &Path) -> bool {
    let number = || path.strip_prefix(CPU_FOLDER).ok()?.to_str()?.strip_prefix("cpu")?.parse::<u8>().ok();
    number().is_some_and(|number| number < cores().count)
}

fn is_among(path: &Path, names: &[&str]) -> bool {
    path.strip_prefix(CPU_FOLDER).is_ok_and(|rest| names.iter().any(|name| rest == Path::new(name)))
}

/// Returns the absolute path of a location, if that is in a hidden folder.
///
/// Allocators read such files, so this does not allocate for an absolute path without `..`.
fn hidden_path(location: Location<'_>) -> Option<Cow<'_, Path>> {
    let mut path = Cow::Borrowed(location.path?);
    if !path.has_root() {
        if location.fd == libc::AT_FDCWD || is_virtual(location.fd) {
            return None;
        }
        path = fs::read_link(format!("/proc/self/fd/{}", location.fd)).ok()?.join(path).into();
    }
    if path.components().any(|component| component == Component::ParentDir) {
        path = without_dots(&path).into();
    }
    HIDDEN.iter().any(|folder| path.starts_with(folder)).then_some(path)
}

/// Resolves each `..` of a path by its text, without a look at symbolic links.
pub fn without_dots(path: &Path) -> PathBuf {
    let mut result = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            result.pop();
        } else {
            result.push(component);
        }
    }
    result
}
