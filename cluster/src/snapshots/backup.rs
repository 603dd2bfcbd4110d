//! Compares two exports for `septa state export`. It is not for applications, and can change in any release.

use super::format::{DAMAGED, OTHER_NAME, cluster_of, open};
use crate::state::Versions;

/// How an earlier backup relates to a new export.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Earlier {
    /// It belongs to a cluster of the same name.
    SameCluster {
        /// Its keys that have a value.
        keys: usize,
        /// Those of them whose write the exporter has not seen. Deleted keys do not count, since they leave tombstones.
        missing: usize,
    },
    /// It belongs to a cluster of another name.
    OtherCluster,
    /// One of the two has a format that this version cannot read.
    UnknownFormat,
    /// Its checksum is wrong.
    Damaged,
}

/// Finds out what would be lost if `export` replaced `earlier`.
pub fn compare(earlier: &[u8], export: &[u8]) -> Earlier {
    let Some((cluster, current)) = read(export) else { return Earlier::UnknownFormat };
    match open(cluster, earlier) {
        Ok(entries) => Earlier::SameCluster {
            keys: Versions::default().count_missing_values(entries),
            missing: current.count_missing_values(entries),
        },
        Err(DAMAGED) => Earlier::Damaged,
        Err(OTHER_NAME) => Earlier::OtherCluster,
        Err(_) => Earlier::UnknownFormat,
    }
}

fn read(export: &[u8]) -> Option<(&[u8; 32], Versions)> {
    let cluster = cluster_of(export)?;
    let entries = open(cluster, export).ok()?;
    Some((cluster, Versions::of(entries).ok()?))
}
