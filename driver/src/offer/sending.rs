//! The handle of the end that has the files.

use std::{
    ffi::OsString,
    future::pending,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use septa_core::PeerId;
use septa_mesh::{
    folder::{ItemKind, MAX_NAME_LEN},
    offer::{Code, Notice, Offer, Outcome, Sender, Stage},
};

use super::{
    end::{End, race, root_kind},
    error::OfferError,
};
use crate::{
    content::{ContentError, Info, Progress, Selection},
    node::Node,
};

/// An offer of files and folders. Dropping it ends the offer.
///
/// The node's [shutdown](Node::shutdown_gracefully) waits for [`send`](Self::send), and connected receivers get their files
/// meanwhile. No further receiver can connect, so drop that future if the offer should end at once.
#[derive(Debug)]
#[must_use = "dropping the handle ends the offer"]
pub struct Sending {
    end: End<Sender>,
    name: OsString,
    left_out: OnceLock<Vec<String>>,
}

impl Sending {
    /// Begins an offer under `name`. Receivers can connect at once, and wait for [`send`](Self::send).
    ///
    /// # Errors
    /// The node already has closed content, or was shut down.
    pub async fn open(node: &Node, code: &Code, name: &str) -> Result<Self, OfferError> {
        let end = End::open(node, code, |now| Sender::new(now, name)).await?;
        let is_name = !matches!(name, "" | "." | "..") && !name.contains(['/', '\0']) && name.len() <= MAX_NAME_LEN;
        let name = if is_name { name.into() } else { end.with(|sender| sender.offer().name.clone().into()) };
        Ok(Self { end, name, left_out: OnceLock::new() })
    }

    /// Announces the node on the local network, and dials every peer there.
    pub fn with_mdns(mut self) -> Self {
        self.end.start_mdns();
        self
    }

    /// Returns the current offer.
    pub fn offer(&self) -> Offer {
        self.end.with(|sender| sender.offer().clone())
    }

    /// Returns the connected receivers that have not finished, with the bytes that each claims to have.
    pub fn receivers(&self) -> Vec<(PeerId, u64)> {
        self.end.with(|sender| sender.receivers().collect())
    }

    /// Returns the oldest news of a receiver that was not taken yet.
    pub fn next_notice(&self) -> Option<Notice> {
        self.end.with(Sender::poll_notice)
    }

    /// Returns the sockets, pipes and devices among the files, which are not sent. `None` until the files are listed.
    pub fn left_out(&self) -> Option<&[String]> {
        self.left_out.get().map(Vec::as_slice)
    }

    /// Hashes `path`, and serves it until a receiver has saved it and no other is connected. Call it once.
    ///
    /// Any names, links, permissions, times and holes are sent. `path` itself is followed if it is a link.
    ///
    /// # Errors
    /// The files cannot be read or have changed, or the code has expired. The offer
    /// has then ended, and the receivers were told. One that had finished keeps the files as they were hashed.
    pub async fn send(&self, path: impl AsRef<Path>) -> Result<Info, OfferError> {
        self.send_all(vec![(self.name.clone(), path.as_ref().into())], |_, _| true).await
    }

    /// Like [`send`](Self::send), for paths with different names, and only the entries that `includes` accepts.
    ///
    /// `includes` gets the full path of each entry, with the links above the sent path resolved, and whether it is a
    /// folder. A receiver that saves several paths under one name gets a folder of them.
    ///
    /// # Errors
    /// See [`send`](Self::send).
    pub async fn send_all(
        &self,
        paths: Vec<(OsString, PathBuf)>,
        includes: impl Fn(&Path, bool) -> bool + Send + Sync + 'static,
    ) -> Result<Info, OfferError> {
        let _call = self.end.begin_call()?;
        let _delivery = self.end.content.begin_delivery();
        let result = self.serve(Selection { roots: paths, filter: Some(Arc::new(includes)), is_offer: true }).await;
        match result {
            Ok(_) => {}
            Err(OfferError::Content(ContentError::Changed(_))) => self.end_with(Stage::Changed).await,
            Err(_) => self.withdraw().await,
        }
        result
    }

    /// Tells the receivers not to wait for this sender. Takes at most a second.
    pub async fn withdraw(&self) {
        self.end_with(Stage::Withdrawn).await;
    }

    /// Serves the manifest, and then the files.
    async fn serve(&self, selection: Selection) -> Result<Info, OfferError> {
        let content = &self.end.content;
        let path = selection.path().to_owned();
        let files = content.scan(selection).await?;
        let changed = || ContentError::Changed(path.clone());
        let manifest = files.scanned.manifest.clone();
        let special = manifest.items().iter().filter(|item| item.kind == ItemKind::Special);
        self.left_out.get_or_init(|| special.map(|item| String::from_utf8_lossy(&item.path).into()).collect());

        let kind = root_kind(&manifest);
        let encoded = manifest.encode();
        let size = encoded.len() as u64;
        let manifest_id = content.add_bytes(encoded).await?;
        self.end.with(|sender| sender.set_manifest(manifest_id, size));

        let report = |Progress { done, total, .. }| self.set_stage(Stage::Hashing { done, total });
        let source = content.add_scanned(files, false, report).await?;
        let id = source.id();
        let info = Info { kind, ..content.info(id).ok_or_else(changed)? };
        self.set_stage(Stage::Ready { id, size: info.size });

        // Serving finds only changes in the pieces that are read, and so misses a new file or a resumed part.
        let outdated = async {
            // Hashing has just looked, so a receiver that has waited for it needs no second look.
            if self.receivers().is_empty() {
                self.end.wait(|sender| sender.receivers().next()).await?;
                content.confirm(source.clone()).await?;
            }
            pending().await
        };
        let lost = async { content.lost(id).await.and(Err(changed())) };
        let outcome = race(self.end.wait(Sender::outcome), race(outdated, lost)).await;
        if outcome.is_err() {
            // The first error is the cause.
            let _ = content.remove(id).await;
        }

        match outcome? {
            Outcome::Delivered => Ok(content.confirm(source).await.map(|_| info)?),
            Outcome::Expired => Err(OfferError::Expired),
        }
    }

    async fn end_with(&self, stage: Stage) {
        let _call = self.end.begin_call();
        self.end.gate.with(|gate, now| gate.inner_mut().end(now, stage));
        self.end.gate.until(|gate| gate.inner().has_ended()).await;
    }

    fn set_stage(&self, stage: Stage) {
        self.end.with(|sender| sender.set_stage(stage));
    }
}
