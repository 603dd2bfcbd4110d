//! The calls that change a registry. Each returns once its record is saved, and can be repeated.

use std::{path::Path, sync::Arc, time::Duration};

use septa_core::{Instant, PeerId};
use septa_mesh::{
    hash::ContentId,
    registry::{Artifact, Follower, FullName, Name, Package, PublishError, Record, Release, Version},
};

use super::{error::RegistryError, handle::Registry};
use crate::content::ContentError;

impl Registry {
    /// Lets `key` publish as `name/...`. The owner admits its own key, too, before it publishes.
    ///
    /// Keys with the same name share their packages: use that for a second computer, or to replace a lost key.
    ///
    /// # Errors
    /// This node is not the owner, the key has another name or was removed, or the disk fails.
    pub async fn admit(&self, name: Name, key: PeerId) -> Result<(), RegistryError> {
        self.append(Record::Admit(name, key)).await
    }

    /// Hides the releases of `key` for good. They can still be fetched by their ids.
    ///
    /// Those of its yanks and changes of owners that this node knows stay, so [catch up](Self::synced) first.
    ///
    /// # Errors
    /// This node is not the owner, the key is the owner's or was never admitted, or the disk fails.
    pub async fn remove(&self, key: PeerId) -> Result<(), RegistryError> {
        self.append(Record::Remove(key)).await
    }

    /// Works like [`remove`](Self::remove), but voids the yanks of `key`, even if it was removed before.
    ///
    /// Its changes of owners are void too, unless this node has confirmed them, or has kept them at an earlier
    /// removal. [`Catalogue::owners_set_by`](super::Catalogue::owners_set_by) lists those that stay.
    ///
    /// # Errors
    /// The same.
    pub async fn remove_stolen(&self, key: PeerId) -> Result<(), RegistryError> {
        let records = [Record::Remove(key), Record::Stolen(key)];
        self.change(|follower, now, unix_time| follower.append_all(now, unix_time, &records)).await
    }

    /// Adds `name.publisher` to the [owners](super::Catalogue::owners) of `name.package`, or removes it.
    ///
    /// Of a removed owner, only the releases and yanks that this node knows count, so [catch up](Self::synced) first.
    ///
    /// # Errors
    /// This node owns neither the name nor the registry, a name is unknown, no owner would be left, or the disk fails.
    pub async fn set_owner(&self, name: &FullName, is_owner: bool) -> Result<(), RegistryError> {
        self.change(|follower, now, unix_time| follower.set_owner(now, unix_time, name, is_owner)).await
    }

    /// Withdraws a version of a package that this publisher owns, for good. It can still be fetched by its id.
    ///
    /// # Errors
    /// There is no such version, or the disk fails.
    pub async fn yank(&self, package: Name, version: Version) -> Result<(), RegistryError> {
        self.append(Record::Yank(package, version)).await
    }

    /// Copies a file or folder into the store, and publishes it. Publishing the same again changes nothing.
    ///
    /// It needs no peer. Until [another node has a copy](Self::wait_for_copies), only this one can serve the release.
    ///
    /// # Errors
    /// See [`PublishError`]; or the path cannot be added, or the disk fails.
    pub async fn publish(&self, path: impl AsRef<Path>, package: Package) -> Result<Arc<Release>, RegistryError> {
        self.publish_with_details(path, package, &[]).await
    }

    /// Works like [`publish`](Self::publish), and gives every follower the [`details`](super::Catalogue::details).
    ///
    /// # Errors
    /// The same, or the details are too long.
    pub async fn publish_with_details(
        &self,
        path: impl AsRef<Path>,
        package: Package,
        details: &[u8],
    ) -> Result<Arc<Release>, RegistryError> {
        let _call = self.shared().begin_call()?;
        let records = self.prepare(path.as_ref(), &package, details).await.inspect_err(|error| {
            self.shared().with(|follower, _| follower.count_failed_publication(error.code()));
        })?;
        self.change(|follower, now, unix_time| follower.append_all(now, unix_time, &records)).await?;
        Ok(self.published(&package).ok_or(PublishError::Removed(self.key()))?)
    }

    /// Copies a package into the store, and returns the records of its release.
    async fn prepare(&self, path: &Path, package: &Package, details: &[u8]) -> Result<Vec<Record>, RegistryError> {
        let files = &self.shared().files;
        // Refuse before copying, because the copy would stay in the store.
        Record::details(ContentId::of(&[]), details)?;
        self.check(path, package).await?;

        let id = files.add(path).copy().await?;
        let size = files.info(id).ok_or(ContentError::NotHeld(id))?.size;
        let mut records =
            vec![Record::Release(package.clone(), Artifact { id, size, sha256: files.sha256(id).await? })];
        records.extend(Record::details(id, details)?);
        Ok(records)
    }

    /// Checks that the rules allow [`publish`](Self::publish). Reads `path` only if the version exists.
    ///
    /// # Errors
    /// See [`PublishError`]; or the path cannot be read.
    pub async fn check(&self, path: impl AsRef<Path>, package: &Package) -> Result<(), RegistryError> {
        let _call = self.shared().begin_call()?;
        let presumed = match self.published(package) {
            Some(known) => {
                Artifact { id: self.shared().files.id_of(path).await?, size: known.size, sha256: known.sha256 }
            }
            None => Artifact { id: ContentId::of(&[]), size: 0, sha256: [0; 32] },
        };
        self.ensure_running()?;
        Ok(self.shared().read(|follower| follower.check(&Record::Release(package.clone(), presumed)))?)
    }

    /// Adds [details](super::Catalogue::details) to this key's releases of each content, if they have none.
    ///
    /// # Errors
    /// Some details are too long, the key cannot publish, or the disk fails.
    pub async fn add_details(&self, details: &[(ContentId, Vec<u8>)]) -> Result<(), RegistryError> {
        let records = details.iter().map(|(id, bytes)| Record::details(*id, bytes));
        let records = records.collect::<Result<Vec<_>, _>>()?.concat();
        self.change(|follower, now, unix_time| follower.append_all(now, unix_time, &records)).await
    }

    /// Waits until a connected follower has all of this node's records, so that they spread even if this node ends.
    ///
    /// # Errors
    /// [`RegistryError::Closed`].
    pub async fn announced(&self) -> Result<(), RegistryError> {
        let _call = self.shared().begin_call()?;
        self.shared().wait(|follower| follower.is_announced().then_some(())).await.ok_or(RegistryError::Closed)
    }

    /// Waits until `count` connected peers, such as [mirrors](super::RegistryBuilder::mirror), claim to have all of a
    /// release, and until this node's records are [announced](Self::announced).
    ///
    /// # Errors
    /// This node does not have the content, or was shut down.
    pub async fn wait_for_copies(&self, release: &Release, count: usize) -> Result<(), RegistryError> {
        if count > 0 {
            let _call = self.shared().begin_call()?;
            let _delivery = self.shared().files.begin_delivery();
            self.announced().await?;
            self.shared().unless_stopped(self.shared().files.copies(release.id, count)).await??;
        }
        Ok(())
    }

    fn published(&self, package: &Package) -> Option<Arc<Release>> {
        let name = FullName { publisher: self.name()?, package: package.name.clone() };
        self.inspect(|catalogue| catalogue.release(&name, &package.version).cloned())
    }

    async fn append(&self, record: Record) -> Result<(), RegistryError> {
        self.change(|follower, now, unix_time| follower.append(now, unix_time, &record)).await
    }

    async fn change(
        &self,
        sign: impl FnOnce(&mut Follower, Instant, Duration) -> Result<(), PublishError>,
    ) -> Result<(), RegistryError> {
        self.ensure_running()?;
        let _call = self.shared().begin_call()?;
        let unix_time = self.shared().node.runtime().unix_time();
        self.shared().with(|follower, now| sign(follower, now, unix_time))?;
        self.shared().save().await
    }

    fn ensure_running(&self) -> Result<(), RegistryError> {
        self.shared().stopped.try_recv().map(drop).map_err(|_| RegistryError::Closed)
    }
}
