//! The perf protocol, in both directions.

use std::{sync::Arc, time::Duration};

use septa_core::{
    Instant,
    connection::{Delivery, ReadError, StreamId, WriteError, codes},
    protocol::perf::{Client, Error, PROTOCOL, Progress, Report, STALL_TIMEOUT, Server},
};

use crate::{
    connection::{Connection, Inner, Shared, Stream},
    error::{OpenStreamError, PerfError},
    time::{Watch, after, within},
};

/// How long to wait for the peer to finish a stream that is no longer needed.
const GOODBYE: Duration = Duration::from_secs(1);

/// Sends `upload` bytes and receives `download` bytes.
pub(crate) async fn perf(
    connection: &Connection,
    upload: u64,
    download: u64,
    mut progress: impl FnMut(Progress),
) -> Result<Report, PerfError> {
    let runtime = connection.handle().shared().runtime();
    let mut stream = connection.open_stream(&[PROTOCOL]).await?;
    // Otherwise the measured time would include the negotiation.
    stream.negotiated().await?;
    let mut watch = Watch::new(runtime);
    let mut client = Client::new(upload, download, runtime.now());
    while let Some(mut chunk) = client.poll_transmit(runtime.now()) {
        let deadline = client.poll_timeout().unwrap_or(Instant::NEVER);
        match watch.within(deadline, stream.write_chunk(&mut chunk)).await {
            None => client.handle_timeout(runtime.now().max(deadline))?,
            Some(Ok(())) => progress(client.progress()),
            Some(Err(WriteError::Refused(reason))) => return Err(OpenStreamError::Refused(reason).into()),
            Some(Err(error)) => return Err(error.into()),
        }
    }
    stream.finish()?;
    // The end of the upload can be a whole window behind.
    let (mut upload, mut extended) = (Delivery::new(runtime.now()), Instant::EPOCH);
    loop {
        let deadline = client.poll_timeout().unwrap_or(Instant::NEVER).max(extended);
        match watch.within(deadline, stream.read_chunk()).await {
            None => {
                let now = runtime.now().max(deadline);
                let later = |inner: &mut Inner| inner.core().ok()?.later_deadline(now, &mut upload, STALL_TIMEOUT);
                match connection.handle().shared().update_and_wake(later) {
                    Some(later) => extended = later,
                    None => client.handle_timeout(now)?,
                }
            }
            Some(Ok(Some(chunk))) => {
                client.handle_recv(runtime.now(), &chunk)?;
                progress(client.progress());
            }
            Some(Ok(None)) => {
                if let Some(report) = client.handle_eof(runtime.now())? {
                    return Ok(report);
                }
            }
            Some(Err(ReadError::Refused(reason))) => return Err(OpenStreamError::Refused(reason).into()),
            Some(Err(error)) => return Err(error.into()),
        }
    }
}

/// Answers an inbound stream in a task of its own.
pub(crate) fn answer_perf(shared: &Arc<Shared>, id: StreamId, max_download: u64) {
    let (answered, stream) = (Answered { shared: shared.clone() }, Stream::of_service(shared, id));
    shared.tasks.spawn("perf", async move { answer(&answered, max_download, stream).await });
}

/// An inbound stream. Dropping it frees its place, however the task ends.
struct Answered {
    shared: Arc<Shared>,
}

impl Drop for Answered {
    fn drop(&mut self) {
        self.shared.update(Inner::perf_ended);
    }
}

async fn answer(answered: &Answered, max_download: u64, mut stream: Stream) {
    match serve(answered, max_download, &mut stream).await {
        Some(Ok(())) => {
            let runtime = answered.shared.runtime();
            let _ = within(runtime, after(runtime, GOODBYE), stream.read_to_end()).await;
        }
        Some(Err(Error::DownloadTooLong { .. })) => stream.reset(codes::stream::RESOURCE_LIMIT),
        Some(Err(_)) => stream.reset(codes::stream::PROTOCOL_VIOLATION),
        None => {}
    }
}

/// Reads the upload, then sends the download. `None` if the stream fails.
async fn serve(answered: &Answered, max_download: u64, stream: &mut Stream) -> Option<Result<(), Error>> {
    let runtime = answered.shared.runtime();
    let mut watch = Watch::new(runtime);
    let mut server = Server::new(max_download, runtime.now());
    while !server.is_finished() {
        let deadline = server.poll_timeout().unwrap_or(Instant::NEVER);
        let step = match server.poll_transmit(runtime.now()) {
            Some(mut chunk) => {
                watch.within(deadline, stream.write_chunk(&mut chunk)).await.map(|sent| sent.ok().map(Ok))
            }
            None => watch.within(deadline, stream.read_chunk()).await.map(|read| match read.ok()? {
                Some(chunk) => Some(server.handle_recv(runtime.now(), &chunk)),
                None => Some(server.handle_eof(runtime.now())),
            }),
        };
        let outcome = match step {
            None => server.handle_timeout(runtime.now().max(deadline)),
            Some(outcome) => outcome?,
        };
        if let Err(error) = outcome {
            return Some(Err(error));
        }
    }
    stream.finish().ok().map(Ok)
}
