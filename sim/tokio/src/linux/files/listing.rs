//! The entries of a folder, in the format of `getdents64`.

use std::{ffi::OsStr, io, os::unix::ffi::OsStrExt, path::Path};

use septa_sim_engine::process_disk::{Handle, Target};
use septa_sim_libc::{Stat, c};

use super::{errors::fail, mount::Mount};

/// The length of a `linux_dirent64` before its name.
const HEADER_LEN: usize = 19;

/// A snapshot of a folder, so that a program that removes entries while it lists them misses none.
#[derive(Default)]
pub(super) struct Listing(Vec<Vec<u8>>);

impl Listing {
    pub(super) fn of(mount: &Mount, folder: &Handle) -> io::Result<Self> {
        let mut entries = mount.disk.entries(folder.into())?;
        for name in [".", ".."] {
            let target = Target::Path { start: Some(folder), path: Path::new(name), follows: false };
            entries.push((name.into(), mount.disk.metadata(target)?));
        }
        // ext4 also lists by a salted hash. Sorted names would hide a program's missing sort.
        entries.sort_by_cached_key(|(name, _)| hash(mount.salt, name));

        let records = entries.iter().zip(1..).map(|((name, node), next)| record(name, &mount.stat_of(node), next));
        Ok(Self(records.collect()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Copies as many entries as fit, and advances the position.
    pub(super) fn read(&self, position: &mut u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut len = 0;
        while let Some(record) = self.0.get(*position as usize) {
            match buffer.get_mut(len..len + record.len()) {
                Some(room) => room.copy_from_slice(record),
                None if len == 0 => return fail(c::EINVAL),
                None => break,
            }
            len += record.len();
            *position += 1;
        }
        Ok(len)
    }
}

fn record(name: &OsStr, stat: &Stat, next_position: u64) -> Vec<u8> {
    let len = (HEADER_LEN + name.len() + 1).next_multiple_of(8);
    let mut record = Vec::with_capacity(len);
    record.extend(stat.inode.to_ne_bytes());
    record.extend(next_position.to_ne_bytes());
    record.extend((len as u16).to_ne_bytes());
    // The type of an entry is that of its mode, as in `IFTODT`.
    record.push((stat.mode >> 12) as u8);
    record.extend(name.as_bytes());
    record.resize(len, 0);
    record
}

/// The hashers of std can change with the version of Rust, and a seed must replay.
fn hash(salt: u64, name: &OsStr) -> u64 {
    let mix = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    name.as_bytes().iter().fold(salt, mix)
}
