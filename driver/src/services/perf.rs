//! Schedules a [`Measurement`] in the caller's task.

use std::{
    future::poll_fn,
    task::{Poll, ready},
};

use septa_core::{
    connection::{ReadError, WriteError},
    protocol::perf::{Error, PROTOCOL, Progress, Report},
    services::{Failure, Measured, Measurement},
};

use crate::{
    connection::Connection,
    error::{OpenStreamError, PerfError},
};

/// Sends `upload` bytes and receives `download` bytes.
pub(super) async fn perf(
    connection: &Connection,
    upload: u64,
    download: u64,
    mut progress: impl FnMut(Progress),
) -> Result<Report, PerfError> {
    let shared = connection.handle().shared();
    let stream = connection.open_stream(&[PROTOCOL]).await?;
    let mut run = Measurement::new(stream.id(), upload, download);
    let mut timer = shared.runtime().timer();

    poll_fn(|cx| {
        loop {
            match shared.poll_core(cx, |core, now| (run.poll(core, now), Some(stream.id()))) {
                Poll::Ready(polled) => match polled.map_err(ReadError::ConnectionLost)?.map_err(perf_error)? {
                    Measured::Progress(amounts) => progress(amounts),
                    Measured::Done(report) => return Poll::Ready(Ok(report)),
                },
                Poll::Pending => {
                    timer.reset(run.poll_timeout());
                    ready!(timer.poll_expired(cx));
                }
            }
        }
    })
    .await
}

fn perf_error(failure: Failure<Error>) -> PerfError {
    match failure {
        Failure::Open(error) => PerfError::Open(error.into()),
        Failure::Read(ReadError::Refused(reason)) | Failure::Write(WriteError::Refused(reason)) => {
            OpenStreamError::Refused(reason).into()
        }
        Failure::Read(error) => error.into(),
        Failure::Write(error) => error.into(),
        Failure::Protocol(error) => error.into(),
    }
}
