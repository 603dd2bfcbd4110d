//! The handle of the end that has only the code.

use std::{
    ffi::OsString,
    future::pending,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, OnceLock, PoisonError},
    time::Duration,
};

use septa_core::Multiaddr;
use septa_mesh::{
    folder::{ItemKind, Manifest},
    offer::{Code, Config, Offer, Reason, Receiver, SenderError, Stage},
};

use super::{
    end::{End, race, root_kind},
    error::OfferError,
};
use crate::{
    content::{ContentError, Info, Progress, Restoring, files::Difference, native},
    node::Node,
};

/// The place to which an offer is saved.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Destination<'a> {
    /// A new file or folder with this path. Several offered paths become its entries.
    As(&'a Path),
    /// This folder, which is created if necessary. It gets the offered [names](Receiving::names).
    Inside(&'a Path),
}

/// The result of [`Receiving::receive`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Saved {
    /// The kind, size and number of files.
    pub info: Info,
    /// The absolute path of each new file or folder.
    pub paths: Vec<PathBuf>,
    /// Everything that is not as the sender has it, apart from the permissions that the umask removes.
    pub differences: Vec<Difference>,
}

/// The search for an offer, and its download. Dropping it ends both.
///
/// The node's [shutdown](Node::shutdown_gracefully) waits for its calls, and fails if its deadline cuts one off.
#[derive(Debug)]
#[must_use = "dropping the handle ends the search"]
pub struct Receiving {
    end: End<Receiver>,
    progress: Mutex<Progress>,
    manifest: OnceLock<Arc<Manifest>>,
    fetch_timeout: Duration,
}

impl Receiving {
    /// Begins to look for the sender at `address` and among the connected peers.
    ///
    /// The address needs no peer id, because the sender has to prove the code. To try it over both TCP and QUIC,
    /// build the node with [`transport_fallback`](crate::NodeBuilder::transport_fallback).
    ///
    /// # Errors
    /// The node already has closed content, or was shut down.
    pub async fn open(
        node: &Node,
        code: &Code,
        address: Option<Multiaddr>,
        config: Config,
    ) -> Result<Self, OfferError> {
        let end = End::open(node, code, |now| Receiver::new(now, config, address)).await?;
        let fetch_timeout = end.with(|receiver| receiver.fetch_timeout());
        Ok(Self { end, progress: Mutex::default(), manifest: OnceLock::new(), fetch_timeout })
    }

    /// Announces the node on the local network, and dials every peer there.
    pub fn with_mdns(mut self) -> Self {
        self.end.start_mdns();
        self
    }

    /// Returns why [mDNS](Self::with_mdns) does not work, if that is known.
    pub fn mdns_problem(&self) -> Option<String> {
        self.end.mdns_problem()
    }

    /// Returns the sender's latest offer, once it is found.
    pub fn offer(&self) -> Option<Offer> {
        self.end.with(|receiver| Some(receiver.offer()?.1.clone()))
    }

    /// Returns the progress of [`save`](Self::save). It is all zeros until the first piece has arrived.
    pub fn progress(&self) -> Progress {
        *self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the sender has stopped answering. It is dialed again until the [timeout](Config::idle_timeout) runs out.
    pub fn is_cut(&self) -> bool {
        self.end.with(|receiver| receiver.is_cut())
    }

    /// Waits for the sender's offer. The sender may still be hashing.
    ///
    /// The name cannot lead out of a folder, but it is the sender's choice: it can be `.profile`.
    ///
    /// # Errors
    /// The sender was not found, or has another code.
    pub async fn find(&self) -> Result<Offer, OfferError> {
        let _call = self.end.begin_call()?;
        let found = self.end.wait(|receiver| Some(receiver.offer()?.1.clone()));
        race(async { Ok(found.await?) }, async { Err(self.failure().await) }).await
    }

    /// Waits until the sender has listed its files, and returns the name of each path that it offers.
    ///
    /// Unlike the name of the [offer](Self::find), these are the real names. They can be hidden ones, too.
    ///
    /// # Errors
    /// See [`find`](Self::find). Or the sender has left, or its list is invalid.
    pub async fn names(&self) -> Result<Vec<OsString>, OfferError> {
        let _call = self.end.begin_call()?;
        let manifest = race(self.manifest(), async { Err(self.failure().await) }).await?;
        if !manifest.name().is_empty() {
            return Ok(vec![native(manifest.name())]);
        }
        let items = manifest.items()[1..].iter().filter(|item| item.kind != ItemKind::Special);
        Ok(items.filter(|item| !item.path.contains(&b'/')).map(|item| native(&item.path)).collect())
    }

    /// [Saves](crate::content::Fetch::save) the offered file or folder as `path`, and tells the sender.
    ///
    /// # Errors
    /// The sender was not found or has left, `path` exists, or the disk fails. The pieces that have arrived stay, and a
    /// later offer resumes, even with another code. If files have changed, it reuses the others.
    pub async fn save(&self, path: impl AsRef<Path>) -> Result<Info, OfferError> {
        let _call = self.end.begin_call()?;
        let result = self.receive(Destination::As(path.as_ref())).await;
        self.finish(result.as_ref().map(drop).map_err(OfferError::reason)).await;
        result.map(|saved| saved.info)
    }

    /// Like [`save`](Self::save), but leaves it to [`finish`](Self::finish) to tell the sender.
    ///
    /// # Errors
    /// See [`save`](Self::save).
    pub async fn receive(&self, destination: Destination<'_>) -> Result<Saved, OfferError> {
        let _call = self.end.begin_call()?;
        let failure = async {
            let error = self.failure().await;
            let Progress { done, total, .. } = self.progress();
            // The last step needs no sender.
            if done > 0 && done == total { pending().await } else { Err(error) }
        };
        race(self.fetch(destination), failure).await
    }

    /// Tells the sender that everything has arrived, or why this end gives up.
    pub async fn finish(&self, outcome: Result<(), Reason>) {
        let _call = self.end.begin_call();
        self.end.gate.with(|gate, _| match outcome {
            Ok(()) => gate.inner_mut().finish(),
            Err(reason) => gate.inner_mut().give_up(reason),
        });
        self.end.gate.until(|gate| gate.inner().outcome().is_some()).await;
    }

    /// Fetches the manifest, once.
    async fn manifest(&self) -> Result<Arc<Manifest>, OfferError> {
        if let Some(manifest) = self.manifest.get() {
            return Ok(manifest.clone());
        }

        let (sender, (id, size)) = self.end.wait(|receiver| Some((receiver.offer()?.0, receiver.manifest()?))).await?;
        let fetch = self.end.content.fetch(id).from(sender).max_size(size).idle_timeout(self.fetch_timeout);
        let report = |Progress { done, .. }| self.end.with(|receiver| receiver.set_progress(done, 0));
        let bytes = fetch.progress(report).bytes().await?;
        self.end.with(|receiver| receiver.set_progress(0, 0));

        let manifest = Arc::new(Manifest::decode(&bytes).map_err(ContentError::Listing)?);
        Ok(self.manifest.get_or_init(|| manifest).clone())
    }

    async fn fetch(&self, destination: Destination<'_>) -> Result<Saved, OfferError> {
        let ready = |receiver: &Receiver| match *receiver.offer()? {
            (sender, Offer { stage: Stage::Ready { id, size }, .. }) => Some((sender, id, size)),
            _ => None,
        };
        let report = |progress: Progress| {
            *self.progress.lock().unwrap_or_else(PoisonError::into_inner) = progress;
            self.end.with(|receiver| receiver.set_progress(progress.done, progress.resumed));
        };
        let manifest = self.manifest().await?;
        let (sender, id, size) = self.end.wait(ready).await?;
        let fetch = self.end.content.fetch(id).from(sender).max_size(size).idle_timeout(self.fetch_timeout);
        let (path, is_inside) = match destination {
            Destination::As(path) => (path, false),
            Destination::Inside(folder) => (folder, true),
        };
        let kind = root_kind(&manifest);
        let restoring = Arc::new(Restoring { manifest, is_inside, outcome: OnceLock::new() });
        let info = fetch.progress(report).restore(path, Some(restoring.clone())).await?;

        let (paths, differences) = restoring.outcome.get().cloned().unwrap_or_default();
        Ok(Saved { info: Info { kind, ..info }, paths, differences })
    }

    /// Waits until the receiver has given up.
    async fn failure(&self) -> OfferError {
        let error = self.end.wait(|receiver| receiver.outcome()?.clone().err()).await;
        let others: Vec<_> = self.end.gate.without_waking(|gate, _| gate.refused().map(|(peer, _)| peer).collect());
        match error {
            Ok(SenderError::NotFound) if !others.is_empty() => OfferError::WrongCode,
            Ok(SenderError::NoOffer(peer)) if others.contains(&peer) => OfferError::WrongCode,
            Ok(error) => error.into(),
            Err(error) => error.into(),
        }
    }
}
