//! The methods of [`Connection`] that use the services.

use std::time::Duration;

use septa_core::{
    connection::CloseReason,
    protocol::{identify, perf, ping},
    services::Services,
};

use crate::{
    connection::{Connection, Inner},
    error::{IdentifyError, PerfError, PingError},
};

/// Ping, identify and perf.
impl Connection {
    /// Measures the round-trip time with the ping protocol.
    ///
    /// The pings of a connection share one stream and take turns, since peers serve only one or two streams. Each has
    /// 20 seconds for its response, from when its turn comes. At most 256 wait. Dropping the future abandons the ping
    /// and does not affect the next one.
    ///
    /// # Errors
    /// See [`PingError`].
    pub async fn ping(&self) -> Result<Duration, PingError> {
        let _call = self.handle().shared().owner.begin_call(ping::PROTOCOL);
        self.handle().shared().ping().await
    }

    /// Asks the peer to identify itself.
    ///
    /// Only the key, and the addresses of a valid [`peer_record`](identify::Received::peer_record), which the peer has
    /// signed, are verified. Everything else is a claim.
    ///
    /// A connection has one query at a time, since some peers answer only one. Concurrent callers share its response.
    /// Dropping the future does not cancel the query.
    ///
    /// # Errors
    /// See [`IdentifyError`].
    pub async fn identify(&self) -> Result<identify::Received, IdentifyError> {
        let _call = self.handle().shared().owner.begin_call(identify::PROTOCOL);
        self.handle().shared().identify().await
    }

    /// Returns what the peer has reported about itself so far. `None` if nothing yet.
    ///
    /// This includes responses to [`identify`](Self::identify) and the changes that the peer has pushed.
    pub fn remote_identify(&self) -> Option<identify::RemoteInfo> {
        self.handle().shared().update(|inner| inner.services()?.remote().cloned())
    }

    /// Waits for a newer report of the peer about itself than `revision`.
    ///
    /// Pass the [`revision`](identify::RemoteInfo::revision) that the caller knows, or 0 for none. Dropping the future
    /// loses nothing.
    ///
    /// # Errors
    /// The connection has ended. The error is the reason.
    pub async fn remote_identify_after(&self, revision: u64) -> Result<identify::RemoteInfo, CloseReason> {
        let shared = self.handle().shared();
        let later = |inner: &mut Inner| {
            let known = inner.services()?.remote();
            known.filter(|known| known.revision() > revision).cloned()
        };
        shared.wait(|inner| &mut inner.phase, |inner| later(inner).map(Ok).or_else(|| inner.reason().map(Err))).await
    }

    /// Measures the throughput to and from the peer with the perf protocol.
    ///
    /// Sends `upload` bytes and receives `download` bytes on a stream of its own. `progress` is called after each
    /// chunk.
    ///
    /// # Errors
    /// See [`PerfError`]. Most peers do not serve perf.
    pub async fn perf(
        &self,
        upload: u64,
        download: u64,
        progress: impl FnMut(perf::Progress),
    ) -> Result<perf::Report, PerfError> {
        let _call = self.handle().shared().owner.begin_call(perf::PROTOCOL);
        super::perf::perf(self, upload, download, progress).await
    }
}

/// How far a peer has identified itself.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct IdentifyProgress {
    revision: u64,
    pub(crate) has_failed: bool,
}

/// Waits until the peer has sent new information, or the first query has failed. `None` if the connection has ended.
pub(crate) async fn identify_progress_after(
    connection: Connection,
    known: IdentifyProgress,
) -> Option<IdentifyProgress> {
    let later = |inner: &mut Inner| {
        let revision = inner.services().and_then(Services::remote).map_or(0, identify::RemoteInfo::revision);
        let current =
            IdentifyProgress { revision, has_failed: inner.services().is_some_and(Services::has_identify_failed) };
        if current == known { inner.reason().map(|_| None) } else { Some(Some(current)) }
    };
    connection.handle().shared().wait(|inner| &mut inner.phase, later).await
}
