//! The settings `snapshots` and `require-snapshot`.

use std::path::{Path, PathBuf};

use septa_driver::{
    Node,
    cluster::{ClusterOptions, SnapshotDir},
};

use super::{layers::Layers, packages::switch};
use crate::failure::Failure;

pub(crate) struct Snapshots {
    store: Store,
    is_required: bool,
}

enum Store {
    Folder(PathBuf),
    #[cfg(feature = "s3")]
    Bucket(septa_tokio::SnapshotBucket),
}

impl Snapshots {
    pub(crate) fn add_to(self, options: ClusterOptions, node: &Node) -> ClusterOptions {
        let options = options.require_snapshot(self.is_required);
        match self.store {
            Store::Folder(path) => options.snapshots(SnapshotDir::new(node, path)),
            #[cfg(feature = "s3")]
            Store::Bucket(bucket) => options.snapshots(bucket),
        }
    }
}

pub(super) fn read(layers: &mut Layers) -> Option<Snapshots> {
    let is_required = layers.one("require-snapshot", switch).unwrap_or_default();
    if is_required && !layers.has("snapshots") {
        layers.reject("require-snapshot", "add --snapshots STORE");
    }
    let store =
        if layers.is_url("snapshots") { layers.one("snapshots", bucket) } else { layers.path("snapshots", folder) };
    Some(Snapshots { store: store?, is_required })
}

/// A mistyped URL must not become a folder on a disk that the operator does not mean to keep.
fn folder(path: &Path) -> Result<Store, Failure> {
    if !path.exists() && path.iter().any(|name| name.to_ascii_lowercase().as_encoded_bytes().starts_with(b"s3:")) {
        return Err(Failure::new("this is no URL", "write s3://BUCKET/PREFIX, with two slashes"));
    }
    Ok(Store::Folder(path.to_owned()))
}

#[cfg(feature = "s3")]
fn bucket(url: &str) -> Result<Store, String> {
    super::layers::check_literal(url)?;
    septa_tokio::SnapshotBucket::from_env(url).map(Store::Bucket).map_err(|error| error.to_string())
}

#[cfg(not(feature = "s3"))]
fn bucket(_: &str) -> Result<Store, String> {
    Err("this program was built without the feature s3; name a folder".to_owned())
}
