//! The handle of the end that has the files.

use std::{future::pending, path::Path, time::Duration};

use septa_core::PeerId;
use septa_mesh::offer::{Code, Offer, Outcome, Sender, Stage};

use super::{
    end::{End, race},
    error::OfferError,
};
use crate::{
    content::{ContentError, Info, Progress},
    node::Node,
    time::{after, within},
};

/// Time that receivers have to learn why the offer ends.
const FAREWELL: Duration = Duration::from_secs(1);

/// An offer of one file or folder. Dropping it ends the offer.
#[derive(Debug)]
#[must_use = "dropping the handle ends the offer"]
pub struct Sending(End<Sender>);

impl Sending {
    /// Begins an offer under `name`. Receivers can connect at once, and wait for [`send`](Self::send).
    ///
    /// # Errors
    /// The node already has closed content, or was shut down.
    pub async fn open(node: &Node, code: &Code, name: &str) -> Result<Self, OfferError> {
        Ok(Self(End::open(node, code, |now| Sender::new(now, name)).await?))
    }

    /// Announces the node on the local network, and dials every peer there.
    pub fn with_mdns(mut self) -> Self {
        self.0.start_mdns();
        self
    }

    /// Returns the current offer.
    pub fn offer(&self) -> Offer {
        self.0.with(|sender| sender.offer().clone())
    }

    /// Returns the connected receivers that have not finished, with the bytes that each claims to have.
    pub fn receivers(&self) -> Vec<(PeerId, u64)> {
        self.0.with(|sender| sender.receivers().collect())
    }

    /// Hashes `path`, and serves it until a receiver has saved it and no other is connected. Call it once.
    ///
    /// # Errors
    /// The files cannot be [added](crate::content::Content::add) or have changed, or the code has expired. The offer
    /// has then ended, and the receivers were told. One that had finished keeps the files as they were hashed.
    pub async fn send(&self, path: impl AsRef<Path>) -> Result<Info, OfferError> {
        let result = self.serve(path.as_ref()).await;
        match result {
            Ok(_) => {}
            Err(OfferError::Content(ContentError::Changed(_))) => self.end(Stage::Changed).await,
            Err(_) => self.withdraw().await,
        }
        result
    }

    /// Tells the receivers not to wait for this sender. Takes at most a second.
    pub async fn withdraw(&self) {
        self.end(Stage::Withdrawn).await;
    }

    async fn serve(&self, path: &Path) -> Result<Info, OfferError> {
        let (content, changed) = (&self.0.content, || ContentError::Changed(path.into()));
        let report = |Progress { done, total, .. }| self.set_stage(Stage::Hashing { done, total });
        let source = content.add(path).progress(report).run().await?;
        let id = source.id();
        let info = content.info(id).ok_or_else(changed)?;
        self.set_stage(Stage::Ready { id, size: info.size });
        // Serving finds only changes in the pieces that are read, and so misses a new file or a resumed part.
        let outdated = async {
            self.0.wait(|sender| sender.receivers().next()).await?;
            content.confirm(source.clone()).await?;
            pending().await
        };
        let lost = async { content.lost(id).await.and(Err(changed())) };
        let outcome = race(self.0.wait(Sender::outcome), race(outdated, lost)).await;
        if outcome.is_err() {
            content.remove(id).await?;
        }
        match outcome? {
            Outcome::Delivered => Ok(content.confirm(source).await.map(|_| info)?),
            Outcome::Expired => Err(OfferError::Expired),
        }
    }

    async fn end(&self, stage: Stage) {
        self.set_stage(stage);
        let runtime = &**self.0.node.runtime();
        let told = self.0.gate.until(|gate| gate.inner().receivers().next().is_none());
        within(runtime, after(runtime, FAREWELL), told).await;
    }

    fn set_stage(&self, stage: Stage) {
        self.0.with(|sender| sender.set_stage(stage));
    }
}
