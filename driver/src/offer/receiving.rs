//! The handle of the end that has only the code.

use std::{
    future::pending,
    path::Path,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use septa_core::Multiaddr;
use septa_mesh::offer::{Code, Config, Offer, Receiver, SenderError, Stage};

use super::{
    end::{End, race},
    error::OfferError,
};
use crate::{
    content::{Info, Progress},
    node::Node,
};

/// The fetch waits this much longer than the receiver, which knows better why the sender is silent.
const EXTRA_TIMEOUT: Duration = Duration::from_secs(15);

/// The search for an offer, and its download. Dropping it ends both.
#[derive(Debug)]
#[must_use = "dropping the handle ends the search"]
pub struct Receiving {
    end: End<Receiver>,
    progress: Mutex<Progress>,
    fetch_timeout: Duration,
}

impl Receiving {
    /// Begins to look for the sender at `address` and among the connected peers.
    ///
    /// The address needs no peer id, because the sender has to prove the code.
    ///
    /// # Errors
    /// The node already has closed content, or was shut down.
    pub async fn open(
        node: &Node,
        code: &Code,
        address: Option<Multiaddr>,
        config: Config,
    ) -> Result<Self, OfferError> {
        let fetch_timeout = config.patience.saturating_add(EXTRA_TIMEOUT);
        let end = End::open(node, code, |now| Receiver::new(now, config, address)).await?;
        Ok(Self { end, progress: Mutex::default(), fetch_timeout })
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

    /// Whether the sender has stopped answering. It is dialed again until the [timeout](Config::patience) runs out.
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
        let found = self.end.wait(|receiver| Some(receiver.offer()?.1.clone()));
        race(async { Ok(found.await?) }, async { Err(self.failure().await) }).await
    }

    /// [Saves](crate::content::Fetch::save) the offered file or folder as `path`, and tells the sender.
    ///
    /// # Errors
    /// The sender was not found or has left, `path` exists, or the disk fails. The pieces that have arrived stay, and a
    /// later offer of the same content resumes, even with another code.
    pub async fn save(&self, path: impl AsRef<Path>) -> Result<Info, OfferError> {
        let failure = async {
            let (error, Progress { done, total, .. }) = (self.failure().await, self.progress());
            // The last step needs no sender.
            if done > 0 && done == total { pending().await } else { Err(error) }
        };
        let info = race(self.fetch(path.as_ref()), failure).await?;
        self.end.gate.with(|gate, _| gate.inner_mut().finish());
        self.end.gate.until(|gate| gate.inner().outcome().is_some()).await;
        Ok(info)
    }

    async fn fetch(&self, path: &Path) -> Result<Info, OfferError> {
        let ready = |receiver: &Receiver| match *receiver.offer()? {
            (sender, Offer { stage: Stage::Ready { id, size }, .. }) => Some((sender, id, size)),
            _ => None,
        };
        let report = |progress: Progress| {
            *self.progress.lock().unwrap_or_else(PoisonError::into_inner) = progress;
            self.end.with(|receiver| receiver.set_progress(progress.done, progress.resumed));
        };
        let (sender, id, size) = self.end.wait(ready).await?;
        let fetch = self.end.content.fetch(id).from(sender).max_size(size).patience(self.fetch_timeout);
        Ok(fetch.progress(report).save(path).await?)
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
