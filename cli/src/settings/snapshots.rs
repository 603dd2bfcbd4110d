//! The settings `snapshots` and `require-snapshot`.

use std::path::PathBuf;

use septa_driver::{
    Node,
    cluster::{ClusterOptions, SnapshotDir},
};

use super::{layers::Layers, packages::switch};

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
    let store = if layers.is_url("snapshots") {
        layers.one("snapshots", bucket)
    } else {
        layers.path("snapshots", |path| Ok(Store::Folder(path.to_owned())))
    };
    Some(Snapshots { store: store?, is_required })
}

#[cfg(feature = "s3")]
fn bucket(url: &str) -> Result<Store, String> {
    septa_tokio::SnapshotBucket::from_env(url).map(Store::Bucket).map_err(|error| error.to_string())
}

#[cfg(not(feature = "s3"))]
fn bucket(_: &str) -> Result<Store, String> {
    Err("this program was built without the feature s3; name a folder".to_owned())
}
