//! Finds a volume that the system should have mounted and has not.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// The volumes that the system should mount, and those that it has mounted. Both have the format of fstab(5).
pub(super) const TABLES: [&str; 2] = ["/etc/fstab", "/proc/self/mounts"];

/// Returns the bare mount point at or above `directory`. A system without one of the `tables` has none.
pub(super) fn bare_mount_point(directory: &Path, tables: [impl AsRef<Path>; 2]) -> io::Result<Option<PathBuf>> {
    let [Ok(declared), Ok(mounted)] = tables.map(fs::read) else { return Ok(None) };
    let directory = directory.canonicalize()?;

    // A volume that is mounted further down makes the volumes above it irrelevant.
    let depth = |point: &PathBuf| point.components().count();
    let declared = mount_points(&declared).into_iter().filter_map(|point| point.canonicalize().ok());
    let declared = declared.filter(|point| directory.starts_with(point)).max_by_key(depth);
    let mounted = mount_points(&mounted).into_iter().filter(|point| directory.starts_with(point));
    let mounted_depth = mounted.map(|point| depth(&point)).max().unwrap_or(1);
    Ok(declared.filter(|point| depth(point) > mounted_depth))
}

fn mount_points(table: &[u8]) -> Vec<PathBuf> {
    let table = String::from_utf8_lossy(table);
    let entries = table.lines().filter(|line| !line.trim_start().starts_with('#'));
    let points = entries.filter_map(|line| line.split_whitespace().nth(1)).filter(|point| point.starts_with('/'));
    points.map(|point| point.replace("\\040", " ").into()).collect()
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn only_a_declared_volume_that_is_not_mounted_is_bare() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        let volume = root.join("my volume");
        let store = volume.join("shop");
        fs::create_dir_all(&store).unwrap();

        let entry = |point: &Path| format!("/dev/a {} ext4 rw 0 0\n", point.to_str().unwrap().replace(' ', "\\040"));
        let tables = [root.join("fstab"), root.join("mounts")];
        assert_eq!(bare_mount_point(&store, tables.clone()).unwrap(), None);
        for (declared, mounted, is_bare) in [
            (entry(&volume), entry(&root), true),
            (entry(&root) + &entry(&volume.join("")), String::new(), true),
            (entry(&volume), entry(&volume), false),
            (entry(&volume), entry(&store), false),
            (format!("#{}", entry(&volume)), entry(&root), false),
            (entry("/".as_ref()) + "/dev/b none swap sw 0 0\n", String::new(), false),
        ] {
            fs::write(&tables[0], &declared).unwrap();
            fs::write(&tables[1], &mounted).unwrap();
            let bare = bare_mount_point(&store, tables.clone()).unwrap();
            assert_eq!(bare, is_bare.then(|| volume.clone()), "{declared}{mounted}");
        }
    }
}
