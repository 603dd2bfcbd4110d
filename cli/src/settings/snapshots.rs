//! The setting `snapshots`.

use std::path::PathBuf;

use septa_driver::{
    Node,
    cluster::{ClusterOptions, SnapshotDir},
};

use super::layers::Layers;

pub(crate) enum Snapshots {
    Folder(PathBuf),
    #[cfg(feature = "s3")]
    Bucket(septa_tokio::SnapshotBucket),
}

impl Snapshots {
    pub(crate) fn add_to(self, options: ClusterOptions, node: &Node) -> ClusterOptions {
        match self {
            Self::Folder(path) => options.snapshots(SnapshotDir::new(node, path)),
            #[cfg(feature = "s3")]
            Self::Bucket(bucket) => options.snapshots(bucket),
        }
    }
}

pub(super) fn read(layers: &mut Layers) -> Option<Snapshots> {
    if layers.is_url("snapshots") {
        layers.one("snapshots", bucket)
    } else {
        layers.path("snapshots", |path| Ok(Snapshots::Folder(path.to_owned())))
    }
}

#[cfg(feature = "s3")]
fn bucket(url: &str) -> Result<Snapshots, String> {
    septa_tokio::SnapshotBucket::from_env(url).map(Snapshots::Bucket).map_err(|error| error.to_string())
}

#[cfg(not(feature = "s3"))]
fn bucket(_: &str) -> Result<Snapshots, String> {
    Err("this program was built without the feature s3; name a folder".to_owned())
}
