//! The handle of the end that has the files.

use std::{
    future::pending,
    path::Path,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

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
/// Further time that receivers on a slow link have to ask after the files have changed.
const CHANGE_NOTICE: Duration = Duration::from_secs(4);

/// An offer of one file or folder. Dropping it ends the offer.
#[derive(Debug)]
#[must_use = "dropping the handle ends the offer"]
pub struct Sending {
    end: End<Sender>,
    had_receiver: AtomicBool,
}

impl Sending {
    /// Begins an offer under `name`. Receivers can connect at once, and wait for [`send`](Self::send).
    ///
    /// # Errors
    /// The node already has closed content, or was shut down.
    pub async fn open(node: &Node, code: &Code, name: &str) -> Result<Self, OfferError> {
        let end = End::open(node, code, |now| Sender::new(now, name)).await?;
        Ok(Self { end, had_receiver: AtomicBool::new(false) })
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

    /// Hashes `path`, and serves it until a receiver has saved it and no other is connected. Call it once.
    ///
    /// # Errors
    /// The files cannot be [added](crate::content::Content::add) or have changed, or the code has expired. The offer
    /// has then ended, and the receivers were told. One that had finished keeps the files as they were hashed.
    pub async fn send(&self, path: impl AsRef<Path>) -> Result<Info, OfferError> {
        let result = self.serve(path.as_ref()).await;
        match result {
            Ok(_) => {}
            Err(OfferError::Content(ContentError::Changed(_))) => {
                self.set_stage(Stage::Changed);
                self.wait_at_most(CHANGE_NOTICE, self.end.gate.until(|gate| gate.inner().receivers().next().is_none()))
                    .await;
                self.linger().await;
            }
            Err(_) => self.withdraw().await,
        }
        result
    }

    /// Tells the receivers not to wait for this sender. Takes at most a second.
    pub async fn withdraw(&self) {
        self.set_stage(Stage::Withdrawn);
        self.linger().await;
    }

    async fn serve(&self, path: &Path) -> Result<Info, OfferError> {
        let (content, changed) = (&self.end.content, || ContentError::Changed(path.into()));
        let report = |Progress { done, total, .. }| self.set_stage(Stage::Hashing { done, total });
        let source = content.add(path).progress(report).run().await?;
        let id = source.id();
        let info = content.info(id).ok_or_else(changed)?;
        self.set_stage(Stage::Ready { id, size: info.size });
        // Serving finds only changes in the pieces that are read, and so misses a new file or a resumed part.
        let outdated = async {
            self.end.wait(|sender| sender.receivers().next()).await?;
            self.had_receiver.store(true, Relaxed);
            content.confirm(source.clone()).await?;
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

    /// Keeps answering for the whole [`FAREWELL`], unless no receiver has ever come.
    ///
    /// A response that was sent has not always arrived. A receiver that moves from a relay to a direct connection loses
    /// it, and asks again.
    async fn linger(&self) {
        if self.had_receiver.load(Relaxed) {
            self.wait_at_most(FAREWELL, self.end.gate.until(|_| false)).await;
        }
    }

    async fn wait_at_most(&self, time: Duration, future: impl Future) {
        let runtime = &**self.end.node.runtime();
        within(runtime, after(runtime, time), future).await;
    }

    fn set_stage(&self, stage: Stage) {
        self.end.with(|sender| {
            self.had_receiver.fetch_or(sender.receivers().next().is_some(), Relaxed);
            sender.set_stage(stage);
        });
    }
}
