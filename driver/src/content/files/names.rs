//! Finds names that the receiver's file system takes.
//!
//! Only the file system knows which names it refuses or takes for equal. So a doubtful name is tried once all bytes
//! have arrived, when every other name exists. Until then the entry has a stand-in.

use std::{
    collections::BTreeSet,
    ffi::OsString,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

use septa_mesh::{
    folder::{Manifest, check_name, portable_name},
    hash::ContentId,
};

use super::system;

const STAND_IN: &str = ".septa-";
/// The longest name that needs no trial. eCryptfs allows 143 bytes.
const MAX_CERTAIN_LEN: usize = 128;

pub(super) fn stand_in(name: &[u8]) -> String {
    format!("{STAND_IN}{:.16}", ContentId::of(name))
}

/// Returns the path of each item while its bytes arrive.
pub(super) fn staged_paths(manifest: &Manifest) -> Vec<PathBuf> {
    let mut paths = vec![PathBuf::new()];
    let mut taken = BTreeSet::new();
    for item in &manifest.items()[1..] {
        let parent = manifest.parent(item).unwrap_or_default();
        let certain = str::from_utf8(item.name()).ok().filter(|name| {
            // macOS equates the Unicode forms of a name, and Windows has aliases such as `PROGRA~1`.
            let is_plain = name.is_ascii() && !name.contains('~') && name.len() <= MAX_CERTAIN_LEN;
            let key = name.to_ascii_lowercase();
            is_plain && check_name(name).is_ok() && !key.starts_with(STAND_IN) && taken.insert((parent, key))
        });
        paths.push(paths[parent].join(certain.map_or_else(|| stand_in(item.name()), str::to_owned)));
    }
    paths
}

/// Returns the name, or a similar one if this system would read it as a path or a device.
pub(crate) fn native(name: &[u8]) -> OsString {
    let path = system::path_from_bytes(name).filter(|_| cfg!(unix));
    path.map_or_else(|| portable_name(&String::from_utf8_lossy(name)).into(), Into::into)
}

/// Calls `put` with paths in `folder` until it succeeds: first `name`, then similar ones. Returns that path.
///
/// `put` must fail if the path is taken. That ends the search unless the name `can_collide`.
pub(super) fn place(
    folder: &Path,
    name: &[u8],
    can_collide: bool,
    mut put: impl FnMut(&Path) -> io::Result<()>,
) -> io::Result<PathBuf> {
    let mut path = folder.join(native(name));
    for attempt in 0.. {
        match put(&path) {
            Ok(()) => break,
            Err(error) if attempt == 4 || is_final(error.kind(), can_collide) => return Err(error),
            Err(_) => path = folder.join(similar(name, attempt)),
        }
    }
    Ok(path)
}

/// Whether another name would not help.
fn is_final(error: ErrorKind, can_collide: bool) -> bool {
    matches!(error, ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
        || (error == ErrorKind::AlreadyExists && !can_collide)
}

fn similar(name: &[u8], attempt: usize) -> String {
    let portable = portable_name(&String::from_utf8_lossy(name));
    let (stem, extension) = portable.split_at(portable.rfind('.').filter(|dot| *dot > 0).unwrap_or(portable.len()));
    // A counter would take quadratic time for names that all collide.
    let hash = ContentId::of(name);
    portable_name(&match attempt {
        0 => portable.clone(),
        1 => format!("{stem} (2){extension}"),
        2 => format!("{stem} ({hash:.8}){extension}"),
        _ => format!("{hash:.32}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_system_that_refuses_and_equates_names_gets_similar_ones() {
        let mut taken = BTreeSet::new();
        let mut put = |path: &Path| match path.to_str().map(str::to_lowercase) {
            Some(name) if name.contains([':', '?']) || !name.is_ascii() => Err(ErrorKind::InvalidInput.into()),
            Some(name) => taken.insert(name).then_some(()).ok_or(ErrorKind::AlreadyExists.into()),
            None => Err(ErrorKind::InvalidData.into()),
        };
        let names = ["a.txt", "A.txt", "A.TXT", "b:c", "b?c", "é"];
        let placed = names.map(|name| place(Path::new(""), name.as_bytes(), true, &mut put).unwrap());
        let (third, last) = (format!("A ({:.8}).TXT", ContentId::of(b"A.TXT")), ContentId::of("é".as_bytes()));
        assert_eq!(placed, ["a.txt", "A (2).txt", &third, "b_c", "b_c (2)", &format!("{last:.32}")].map(Path::new));
        assert_eq!(place(Path::new(""), b"a.txt", false, put).unwrap_err().kind(), ErrorKind::AlreadyExists);
    }
}
