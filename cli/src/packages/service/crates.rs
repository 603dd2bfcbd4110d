//! Puts the lines of this node's crates into the catalogue.

use std::{fs::File, path::PathBuf};

use septa_driver::{
    content::Content,
    registry::{Package, Registry, Release},
};
use tokio::task::spawn_blocking;

use crate::packages::{Crate, index_line};

/// Returns the details for a package: empty unless it is the crate that it claims to be.
pub(super) async fn details_of(path: PathBuf, package: Package) -> Vec<u8> {
    let read = move || {
        package.words.iter().find(|word| *word == Release::CRATE)?;
        let manifest = Crate::of_own(File::open(path).ok()?).ok()?;
        manifest.is(&package.name, &package.version).then(|| index_line::pack(&manifest))
    };
    spawn_blocking(read).await.ok().flatten().unwrap_or_default()
}

/// Adds the details of this key's crates that were published without them. Until then, followers fetch those crates.
pub(super) async fn describe_earlier(registry: &Registry, files: &Content) {
    let key = registry.key();
    let bare = registry.inspect(|catalogue| {
        let own = catalogue.log().iter().filter(|release| release.key == key && Crate::is_readable(release));
        Vec::from_iter(own.filter(|release| catalogue.details(release).is_none()).cloned())
    });
    let mut details = Vec::new();
    for release in bare {
        let Ok(file) = files.read(release.id).await else { continue };
        let read = move || Some((release.id, index_line::pack(&Crate::of_release(&file, &release).ok()?)));
        details.extend(spawn_blocking(read).await.ok().flatten());
    }
    if !details.is_empty() {
        // The crates are served either way, and the next publication reports what is wrong with the key or the disk.
        let _ = registry.add_details(&details).await;
    }
}
