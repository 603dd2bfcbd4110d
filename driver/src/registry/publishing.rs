//! The calls that change a registry. Each returns once its record is saved, and can be repeated.

use std::{path::Path, sync::Arc};

use septa_core::PeerId;
use septa_mesh::{
    hash::ContentId,
    registry::{Artifact, FullName, Name, Package, PublishError, Record, Release, Version},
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
    /// # Errors
    /// This node is not the owner, the key is the owner's or was never admitted, or the disk fails.
    pub async fn remove(&self, key: PeerId) -> Result<(), RegistryError> {
        self.append(Record::Remove(key)).await
    }

    /// Withdraws one of this publisher's versions for good. It can still be fetched by its id.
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
        let (files, path) = (&self.shared().files, path.as_ref());
        let published = || {
            let name = FullName { publisher: self.name()?, package: package.name.clone() };
            self.inspect(|catalogue| catalogue.release(&name, &package.version).cloned())
        };

        // Refuse before copying, because the copy would stay in the store.
        let presumed = match published() {
            Some(known) => Artifact { id: files.id_of(path).await?, size: known.size, sha256: known.sha256 },
            None => Artifact { id: ContentId::of(&[]), size: 0, sha256: [0; 32] },
        };
        self.ensure_running()?;
        self.shared().read(|follower| follower.check(&Record::Release(package.clone(), presumed)))?;

        let id = files.add(path).copy().await?;
        let size = files.info(id).ok_or(ContentError::NotHeld(id))?.size;
        self.append(Record::Release(package.clone(), Artifact { id, size, sha256: files.sha256(id).await? })).await?;
        Ok(published().ok_or(PublishError::Removed(self.key()))?)
    }

    /// Waits until a connected follower has all of this node's records, so that they spread even if this node ends.
    ///
    /// # Errors
    /// [`RegistryError::Closed`].
    pub async fn announced(&self) -> Result<(), RegistryError> {
        self.shared().wait(|follower| follower.is_announced().then_some(())).await.ok_or(RegistryError::Closed)
    }

    /// Waits until `count` connected peers, such as [mirrors](super::RegistryBuilder::mirror), claim to have all of a
    /// release, and until this node's records are [announced](Self::announced).
    ///
    /// # Errors
    /// This node does not have the content, or was shut down.
    pub async fn wait_for_copies(&self, release: &Release, count: usize) -> Result<(), RegistryError> {
        if count > 0 {
            self.announced().await?;
            self.shared().unless_stopped(self.shared().files.copies(release.id, count)).await??;
        }
        Ok(())
    }

    async fn append(&self, record: Record) -> Result<(), RegistryError> {
        self.ensure_running()?;
        let unix_time = self.shared().node.runtime().unix_time();
        self.shared().with(|follower, now| follower.append(now, unix_time, &record))?;
        self.shared().save().await
    }

    fn ensure_running(&self) -> Result<(), RegistryError> {
        self.shared().stopped.try_recv().map(drop).map_err(|_| RegistryError::Closed)
    }
}
