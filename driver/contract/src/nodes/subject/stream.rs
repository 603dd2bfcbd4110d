//! Streams of a node under test.

use std::{future::poll_fn, pin::pin, task::Poll};

use bytes::Bytes;
use septa_core::{
    PeerId, ProtocolId,
    connection::{self, ReadError, RefuseReason, WriteError},
    host::{Event, StreamId},
    opener::Opener,
    protocol::perf::{self, Progress},
    services::{Failure, Measured, Measurement},
};
use septa_driver::{OpenStreamError, PerfError, node::OpenError};

use super::{
    hosted::Hosted,
    node::{Inner, Subject},
};
use crate::embedded::Embedded;

/// Dropping it releases the stream.
pub(in crate::nodes) enum Stream {
    Async(septa_driver::Stream),
    Host(Embedded, StreamId),
}

impl Subject {
    /// Opens a stream. With several protocols, it waits for the peer's choice.
    pub(in crate::nodes) async fn open(&self, other: &Self, protocols: &[ProtocolId]) -> Result<Stream, RefuseReason> {
        match &self.inner {
            Inner::Async { node, .. } => match node.open_stream(&other.id, protocols).await {
                Ok(stream) => Ok(Stream::Async(stream)),
                Err(OpenError::Stream { error: OpenStreamError::Refused(reason), .. }) => Err(reason),
                Err(error) => panic!("{error}"),
            },
            Inner::Host { embedded, .. } => {
                let id = embedded.with(|host, now, _| host.open(now, &other.id, protocols)).unwrap();
                let opened = Stream::Host(embedded.clone(), id);
                let negotiated = embedded.event(|event| match event {
                    Event::Negotiated { stream, .. } if *stream == id => Some(Ok(())),
                    Event::Refused { stream, reason, .. } if *stream == id => Some(Err(reason.clone())),
                    _ => None,
                });
                if protocols.len() > 1 { negotiated.await.map(|()| opened) } else { Ok(opened) }
            }
        }
    }

    /// Dials `other` if necessary, and waits until it has agreed on the protocol. An error is the code of the cause.
    pub(in crate::nodes) async fn dial_and_open(
        &self,
        other: &Self,
        protocol: ProtocolId,
    ) -> Result<Stream, &'static str> {
        match &self.inner {
            Inner::Async { node, .. } => {
                node.open(other.id, protocol.as_str()).await.map(Stream::Async).map_err(|error| error.code())
            }
            Inner::Host { embedded, .. } => {
                let opener = Hosted::run(embedded, |host, now| host.run(now, Opener::default()).unwrap());
                opener.with(|opener, _| opener.open(other.id, protocol));
                let result = opener.event(|outcome| Some(outcome.result.clone())).await;
                result.map(|id| Stream::Host(embedded.clone(), id)).map_err(|failure| failure.code())
            }
        }
    }

    /// Runs perf, and returns the amounts that were transferred.
    pub(in crate::nodes) async fn perf(&self, other: &Self, upload: u64, download: u64) -> Result<Progress, ReadError> {
        match &self.inner {
            Inner::Async { node, .. } => match node.connection(&other.id).unwrap().perf(upload, download, |_| {}).await
            {
                Ok(report) => Ok(report.amounts),
                Err(PerfError::Read(error)) => Err(error),
                // The reset can arrive before this end has finished its half.
                Err(PerfError::Write(WriteError::Reset(code))) => Err(ReadError::Reset(code)),
                Err(error) => panic!("{error}"),
            },
            Inner::Host { embedded, .. } => {
                let id = embedded.with(|host, now, _| host.open(now, &other.id, &[perf::PROTOCOL])).unwrap();
                let (_held, mut run) =
                    (Stream::Host(embedded.clone(), id), Measurement::new(id.stream, upload, download));
                let ended = embedded.until(|host, now, _| {
                    loop {
                        match run.poll(host.connection(id.connection).unwrap(), now) {
                            Poll::Ready(Ok(Measured::Progress(_))) => {}
                            Poll::Ready(Ok(Measured::Done(report))) => return Some(Ok(report.amounts)),
                            Poll::Ready(Err(Failure::Read(error))) => return Some(Err(error)),
                            Poll::Ready(Err(Failure::Write(WriteError::Reset(code)))) => {
                                return Some(Err(ReadError::Reset(code)));
                            }
                            Poll::Ready(Err(failure)) => panic!("{failure:?}"),
                            Poll::Pending => return None,
                        }
                    }
                });
                ended.await
            }
        }
    }

    /// Waits for a stream of the protocol that the node [serves](super::Setup::serves).
    pub(in crate::nodes) async fn accept(&self) -> (PeerId, Stream) {
        match &self.inner {
            Inner::Async { streams, .. } => {
                let inbound = poll_fn(|cx| pin!(streams.borrow_mut().next()).poll(cx)).await.unwrap();
                (inbound.peer, Stream::Async(inbound.stream))
            }
            Inner::Host { embedded, .. } => {
                let accepted = embedded.event(|event| match event {
                    Event::Accepted { peer, stream, .. } => Some((*peer, *stream)),
                    _ => None,
                });
                let (peer, id) = accepted.await;
                (peer, Stream::Host(embedded.clone(), id))
            }
        }
    }
}

impl Stream {
    pub(in crate::nodes) fn protocol(&self) -> Option<ProtocolId> {
        match self {
            Self::Async(stream) => stream.protocol(),
            Self::Host(embedded, id) => with(embedded, *id, |stream| stream.protocol().cloned()),
        }
    }

    /// `None` at the end of the input.
    pub(in crate::nodes) async fn read(&mut self) -> Result<Option<Bytes>, ReadError> {
        self.read_up_to(usize::MAX).await
    }

    pub(in crate::nodes) async fn read_up_to(&mut self, max: usize) -> Result<Option<Bytes>, ReadError> {
        match self {
            Self::Async(stream) if max == usize::MAX => stream.read_chunk().await,
            Self::Async(stream) => {
                let mut buffer = vec![0; max];
                match futures_util::AsyncReadExt::read(stream, &mut buffer).await {
                    Ok(len) => Ok((len > 0).then(|| Bytes::copy_from_slice(&buffer[..len]))),
                    // The stream keeps its error, which this call returns with its type.
                    Err(_) => stream.read_chunk().await,
                }
            }
            Self::Host(embedded, id) => loop {
                match with(embedded, *id, |mut stream| stream.read_chunk(max)) {
                    Err(ReadError::Blocked) => {}
                    read => return read,
                }
                let is_ready = |event: &Event| matches!(event, Event::Readable { stream, .. } | Event::Refused { stream, .. } if stream == id);
                embedded.event(|event| is_ready(event).then_some(())).await;
            },
        }
    }

    pub(in crate::nodes) async fn read_to_end(&mut self) -> Vec<u8> {
        let mut all = Vec::new();
        while let Some(chunk) = self.read().await.unwrap() {
            all.extend_from_slice(&chunk);
        }
        all
    }

    pub(in crate::nodes) async fn write(&mut self, data: &[u8]) -> Result<(), WriteError> {
        match self {
            Self::Async(stream) => stream.send(data).await,
            Self::Host(..) => self.write_chunk(&mut Bytes::copy_from_slice(data)).await,
        }
    }

    /// `chunk` keeps the part that was not written, even if the future is dropped.
    pub(in crate::nodes) async fn write_chunk(&mut self, chunk: &mut Bytes) -> Result<(), WriteError> {
        match self {
            Self::Async(stream) => stream.write_chunk(chunk).await,
            Self::Host(embedded, id) => {
                while !chunk.is_empty() {
                    let is_ready = |event: &Event| matches!(event, Event::Writable { stream, .. } if stream == id);
                    match with(embedded, *id, |mut stream| stream.write_chunk(chunk)) {
                        Err(WriteError::Blocked) => embedded.event(|event| is_ready(event).then_some(())).await,
                        written => _ = written?,
                    }
                }
                Ok(())
            }
        }
    }

    pub(in crate::nodes) fn finish(&mut self) {
        match self {
            Self::Async(stream) => stream.finish().unwrap(),
            Self::Host(embedded, id) => with(embedded, *id, |mut stream| stream.finish()).unwrap(),
        }
    }

    pub(in crate::nodes) fn reset(&mut self, code: u32) {
        match self {
            Self::Async(stream) => stream.reset(code),
            Self::Host(embedded, id) => with(embedded, *id, |mut stream| stream.reset(code)),
        }
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        // After a panic, the lock may be poisoned.
        if let (Self::Host(embedded, id), false) = (self, std::thread::panicking()) {
            embedded.with(|host, _, _| host.stream(*id).map(connection::Stream::release));
        }
    }
}

fn with<T>(embedded: &Embedded, id: StreamId, f: impl FnOnce(connection::Stream<'_>) -> T) -> T {
    embedded.with(|host, _, _| f(host.stream(id).expect("a stream stays until it is released")))
}
