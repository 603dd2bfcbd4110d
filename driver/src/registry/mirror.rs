//! Fetches every release into the store, so that it is served while its publisher is away.

use std::{
    sync::{Arc, Mutex, Once, PoisonError},
    time::Duration,
};

use septa_mesh::{
    registry::{Catalogue, Release},
    topics::Queue,
};

use super::{notice::Notice, shared::Shared};
use crate::{content::ContentError, mesh::inbox::Inbox, tasks::yield_now};

/// Number of first attempts at a time. Leaves most of the content's fetches to the application.
const WORKERS: usize = 4;
/// Time between two attempts that follow a failure.
const RETRY: Duration = Duration::from_secs(1);

/// Its queues hold each release of the catalogue at most once.
struct Mirror {
    shared: Arc<Shared>,
    /// Number of releases that were known at the start.
    restored: usize,
    /// Number of releases that were queued, and the places in the log of those that wait.
    untried: Mutex<(usize, Vec<usize>)>,
    /// These have a worker of their own, so that lost releases do not delay new ones.
    failed: Inbox<Job>,
    full: Once,
}

struct Job {
    release: Arc<Release>,
    is_new: bool,
}

pub(super) fn start(shared: &Arc<Shared>, restored: usize) {
    let failed = Inbox::new(shared.node.runtime(), Queue::new(usize::MAX, 0));
    let mirror =
        Arc::new(Mirror { shared: shared.clone(), restored, untried: Mutex::default(), failed, full: Once::new() });
    for _ in 0..WORKERS {
        shared.spawn("mirror", mirror.clone().attempt());
    }
    shared.spawn("mirror", mirror.retry());
}

impl Mirror {
    async fn attempt(self: Arc<Self>) {
        while let Some(job) = self.shared.wait(|follower| self.latest(follower.catalogue())).await {
            match self.fetch(&job).await {
                Ok(_) => yield_now().await,
                Err(ContentError::Closed) => return,
                Err(error) => {
                    self.shared.notify(Notice::NotMirrored(job.release.clone(), error));
                    self.failed.push(job, 0);
                }
            }
        }
    }

    async fn retry(self: Arc<Self>) {
        while let Some(job) = self.failed.next().await {
            match self.fetch(&job).await {
                Ok(true) => self.shared.notify(Notice::Mirrored(job.release)),
                Ok(false) => {}
                Err(_) => {
                    self.failed.push(job, 0);
                    self.shared.node.runtime().sleep(RETRY).await;
                }
            }
        }
    }

    /// Takes the latest release first, because its publisher may be waiting for a copy.
    fn latest(&self, catalogue: &Catalogue) -> Option<Job> {
        let (queued, places) = &mut *self.untried.lock().unwrap_or_else(PoisonError::into_inner);
        places.extend(*queued..catalogue.log().len());
        *queued = catalogue.log().len();
        places.pop().map(|place| Job { release: catalogue.log()[place].clone(), is_new: place >= self.restored })
    }

    /// False if the release is left out.
    async fn fetch(&self, Job { release, is_new }: &Job) -> Result<bool, ContentError> {
        let (is_removed, is_highest) = self.shared.read(|follower| {
            let catalogue = follower.catalogue();
            let is_removed = catalogue.is_removed(&release.key) || catalogue.is_late(release);
            (is_removed, catalogue.releases(&release.name).next() == Some(release))
        });
        let files = &self.shared.files;
        if is_removed {
            return Ok(false);
        } else if files.stored_bytes().saturating_add(release.size) > files.keep() {
            if files.has(release.id) {
                return Ok(true);
            }
            self.full.call_once(|| self.shared.notify(Notice::MirrorFull));
            // Otherwise old releases would evict new ones, and do so again after each restart.
            if !(*is_new && is_highest) {
                return Ok(false);
            }
        }
        match self.shared.fetch(release).in_background().keep().await {
            Err(ContentError::NoRoom(_)) if release.size > files.keep() => Ok(false),
            result => result.map(|_| true),
        }
    }
}
