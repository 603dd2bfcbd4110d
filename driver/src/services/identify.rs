//! Identify and identify push, in both directions.

use std::sync::Arc;

use septa_core::{
    Instant, PublicKey,
    connection::{CloseReason, RefuseReason, codes},
    protocol::identify::{
        Dialer, Listener, PROTOCOL, PUSH_PROTOCOL, PushDialer, PushListener, PushOutcome, Received, RemoteInfo,
        TIMEOUT, Ticket,
    },
};

use super::{Answered, refused_or, shared_response::SharedResponse};
use crate::{
    connection::{Connection, Inner, Shared, Stream, open},
    error::{IdentifyError, OpenStreamError},
    time::{after, within},
    waiters::Woken,
};

/// An active identify query on a connection.
pub(super) type IdentifyRequest = SharedResponse<Result<Received, IdentifyError>>;

/// Asks the peer to identify itself, or waits for the response to the active query.
///
/// There is only one query at a time, because js-libp2p resets a second identify stream. A caller that gives up does
/// not end the query.
pub(crate) async fn identify(connection: &Connection) -> Result<Received, IdentifyError> {
    let shared = connection.handle().shared();
    let (request, asking) = join(shared)?;
    if let Some(asking) = asking {
        shared.tasks.spawn("identify question", asking.run());
    }
    request.wait().await
}

/// Works like [`identify`], for a task that runs to its end. The task makes the query itself if there is none.
pub(crate) async fn identify_in_task(connection: &Connection) -> Result<Received, IdentifyError> {
    let (request, asking) = join(connection.handle().shared())?;
    if let Some(asking) = asking {
        asking.run().await;
    }
    request.wait().await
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
        let (has_ended, services) = (inner.reason().is_some(), inner.services());
        let revision = services.remote_identify().map_or(0, RemoteInfo::revision);
        // A query also fails when the connection ends, and then the peer must not arrive.
        let has_failed = if has_ended { known.has_failed } else { services.has_identify_failed };
        let current = IdentifyProgress { revision, has_failed };
        if current == known { has_ended.then_some(None) } else { Some(Some(current)) }
    };
    connection.handle().shared().wait(|inner| &mut inner.phase, later).await
}

/// Returns the active query, or a new one with the task that makes it.
fn join(shared: &Arc<Shared>) -> Result<(Arc<IdentifyRequest>, Option<Asking>), IdentifyError> {
    shared.with_lock(|inner| {
        // No task may start on a connection that has ended.
        if let Some(reason) = inner.over() {
            return Err(OpenStreamError::ConnectionLost(reason).into());
        }
        let slot = &mut inner.services().request;
        if let Some(request) = slot {
            return Ok((request.clone(), None));
        }
        let request = slot.insert(Arc::default()).clone();
        Ok((request.clone(), Some(Asking { shared: shared.clone(), request })))
    })
}

/// Makes one query.
struct Asking {
    shared: Arc<Shared>,
    request: Arc<IdentifyRequest>,
}

impl Asking {
    async fn run(self) {
        let outcome = ask(&self.shared).await;
        if outcome.is_err() {
            let mut woken = Woken::default();
            self.shared.update(|inner| {
                inner.services().has_identify_failed = true;
                inner.phase.wake_into(&mut woken);
            });
            woken.wake();
        }
        self.end(|| outcome);
    }

    /// Ends the query. Later callers make a new one.
    fn end(&self, outcome: impl FnOnce() -> Result<Received, IdentifyError>) {
        let is_current = self.shared.with_lock(|inner| {
            let slot = &mut inner.services().request;
            slot.take_if(|request| Arc::ptr_eq(request, &self.request)).is_some()
        });
        if is_current {
            self.request.set(outcome());
        }
    }
}

/// A task that is dropped early leaves no caller waiting.
impl Drop for Asking {
    fn drop(&mut self) {
        self.end(|| {
            let reason = self.shared.with_lock(|inner| inner.reason());
            Err(OpenStreamError::ConnectionLost(reason.unwrap_or(CloseReason::Io)).into())
        });
    }
}

async fn ask(shared: &Arc<Shared>) -> Result<Received, IdentifyError> {
    // Taken before the query is sent, so that pushes from here on count as newer than the response.
    let ticket = ticket(shared);
    let mut stream = Stream::of_service(shared, open(shared, &[PROTOCOL]).await?);
    stream.negotiated().await?;
    // Nothing is sent. If the stream cannot be finished, reading it returns the error.
    let _ = stream.finish();
    let key = shared.update(|inner| match inner.core() {
        Ok(core) => core.remote_public_key().ok_or(CloseReason::Io),
        Err(reason) => Err(reason),
    });
    let authenticated = key.map_err(OpenStreamError::ConnectionLost)?;
    let received = read(shared, authenticated, &mut stream).await;
    match &received {
        Ok(received) => learn(shared, |remote| remote.identified(ticket, received)),
        // If the stream were only dropped, the peer might still count it and refuse the next query.
        Err(_) => stream.reset(codes::stream::NO_ERROR),
    }
    received
}

pub(super) async fn answer(answered: &Answered, mut stream: Stream) {
    let shared = &answered.shared;
    let Some(listener) = shared.owner.identify_message(shared.local, shared.remote) else {
        return stream.reset(codes::stream::NO_ERROR);
    };
    if write(listener, &mut stream).await.is_ok() && stream.finish().is_ok() {
        let runtime = shared.runtime();
        let _ = within(runtime, after(runtime, TIMEOUT), stream.read_to_end()).await;
    }
}

/// Returns the position of a stream that starts now, to order it among others.
pub(super) fn ticket(shared: &Arc<Shared>) -> Ticket {
    shared.update(|inner| inner.services().remote.get_or_insert_default().ticket())
}

/// Reads a push with the peer's changes.
pub(super) async fn answer_push(answered: &Answered, ticket: Ticket, mut stream: Stream) {
    let shared = &answered.shared;
    let key = shared.update(|inner| inner.core().ok().and_then(|core| core.remote_public_key()));
    let Some(authenticated) = key else { return };
    match read(shared, authenticated, &mut stream).await {
        Ok(received) => {
            learn(shared, |remote| remote.pushed(ticket, &received));
            let _ = stream.finish();
        }
        Err(_) => stream.reset(codes::stream::PROTOCOL_VIOLATION),
    }
}

/// Pushes changed identify information to the peer, once the minimum interval since the last push is over.
///
/// False if there will be no push.
pub(crate) fn identify_changed(shared: &Arc<Shared>) -> bool {
    let (possible, idle) = shared.update(|inner| {
        // A peer that has not been told anything yet gets the new state when it asks.
        if inner.opened().is_none() || inner.reason().is_some() {
            return (false, false);
        }
        let push = &mut inner.services().push;
        (!push.is_unsupported(), push.changed())
    });
    if idle {
        let task = push_changes(shared.clone());
        shared.tasks.spawn("push", task);
    }
    possible
}

/// Pushes until nothing has changed since the last push, or the connection ends.
async fn push_changes(shared: Arc<Shared>) {
    let runtime = shared.runtime();
    while let Some(due) = shared.update(|inner| inner.services().push.poll_due()) {
        let ending = shared.wait(|inner| &mut inner.phase, |inner| inner.reason());
        if due > runtime.now() && within(runtime, due, ending).await.is_some() {
            return;
        }
        // The timer decides whether it is time, not the clock. If a second task was spawned between the end of one push
        // and this check, only one of them starts the next push.
        if !shared.update(|inner| inner.services().push.start(runtime.now().max(due))) {
            continue;
        }
        let outcome = match push(&shared).await {
            Ok(()) => PushOutcome::Sent,
            Err(OpenStreamError::Refused(RefuseReason::Unsupported)) => PushOutcome::Unsupported,
            Err(_) => PushOutcome::Failed,
        };
        shared.update(|inner| inner.services().push.finished(outcome));
    }
}

/// Sends one push. The message is sent together with the protocol proposal.
async fn push(shared: &Arc<Shared>) -> Result<(), OpenStreamError> {
    let mut stream = Stream::of_service(shared, open(shared, &[PUSH_PROTOCOL]).await?);
    let message: Option<PushDialer> = shared.owner.identify_message(shared.local, shared.remote);
    let Some(message) = message else { return Ok(()) };
    // If the stream cannot be written, `negotiated` returns the reason.
    if write(message, &mut stream).await.is_ok() {
        let _ = stream.finish();
    }
    // This allows for a message that is queued after bulk data, so the time for the rest counts from here.
    stream.negotiated().await?;
    let runtime = shared.runtime();
    let is_read = within(runtime, after(runtime, TIMEOUT), stream.read_to_end()).await.is_some();
    if is_read { Ok(()) } else { Err(OpenStreamError::Refused(RefuseReason::TimedOut)) }
}

async fn write(mut listener: Listener, stream: &mut Stream) -> Result<(), septa_core::connection::WriteError> {
    let mut buffer = [0; 1024];
    while listener.wants_transmit() {
        let length = listener.poll_transmit(&mut buffer);
        stream.write_all(buffer.get(..length).unwrap_or_default()).await?;
    }
    Ok(())
}

/// Reads the peer's identify message.
async fn read(shared: &Shared, authenticated: PublicKey, stream: &mut Stream) -> Result<Received, IdentifyError> {
    let runtime = shared.runtime();
    let mut reader: PushListener = Dialer::new(authenticated, runtime.now());
    let deadline = reader.poll_timeout().unwrap_or(Instant::NEVER);
    loop {
        let received = match within(runtime, deadline, stream.read_chunk()).await {
            None => reader.handle_timeout(runtime.now().max(deadline))?,
            Some(Ok(None)) => reader.handle_eof()?,
            Some(Ok(Some(chunk))) => reader.handle_recv(&chunk)?,
            Some(Err(error)) => return Err(refused_or(error, IdentifyError::Open, IdentifyError::Read)),
        };
        if let Some(received) = received {
            return Ok(received);
        }
    }
}

/// Records information about the peer and wakes the tasks that wait for it.
fn learn(shared: &Arc<Shared>, change: impl FnOnce(&mut RemoteInfo)) {
    let mut woken = Woken::default();
    shared.update(|inner| {
        let remote = inner.services().remote.get_or_insert_default();
        let before = remote.revision();
        change(remote);
        if remote.revision() != before {
            inner.phase.wake_into(&mut woken);
        }
    });
    woken.wake();
}
