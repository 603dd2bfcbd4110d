//! Gives the splices of a relay their turns.

use alloc::collections::{BTreeMap, BTreeSet};
use core::{mem, task::Poll};

use bytes::Bytes;
use septa_core::{
    Host, Instant,
    connection::codes::stream::NO_ERROR,
    host::StreamId,
    machine::{Failure, Transport},
};

use crate::{
    CircuitId, Nat,
    relay::{Ends, Splice, Turn},
};

/// Bounded by the relay's limit of circuits.
#[derive(Default)]
pub(super) struct Splices {
    running: BTreeMap<CircuitId, ([StreamId; 2], Splice, Instant)>,
    by_stream: BTreeMap<StreamId, CircuitId>,
    deadlines: BTreeSet<(Instant, CircuitId)>,
    ready: BTreeSet<CircuitId>,
}

impl Splices {
    pub(super) fn insert(&mut self, id: CircuitId, streams: [StreamId; 2], splice: Splice, deadline: Instant) {
        self.running.insert(id, (streams, splice, deadline));
        self.by_stream.extend(streams.map(|stream| (stream, id)));
        self.deadlines.insert((deadline, id));
        self.ready.insert(id);
    }

    /// Schedules a turn for a stream. False if the stream is not known.
    pub(super) fn handle_ready(&mut self, stream: StreamId) -> bool {
        let Some(id) = self.by_stream.get(&stream) else { return false };
        self.ready.insert(*id);
        true
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline).filter(|deadline| *deadline != Instant::NEVER)
    }

    /// Returns true if any has had a turn.
    pub(super) fn drive(&mut self, now: Instant, nat: &mut Nat, host: &mut Host) -> bool {
        self.ready.extend(self.deadlines.iter().take_while(|(deadline, _)| *deadline <= now).map(|(_, id)| *id));
        let has_worked = !self.ready.is_empty();
        for id in mem::take(&mut self.ready) {
            let Some((streams, splice, deadline)) = self.running.get_mut(&id) else { continue };
            match splice.drive(now, &mut Streams(host, *streams)) {
                Turn::Waiting => {}
                Turn::Yielded => _ = self.ready.insert(id),
                Turn::Ended => {
                    for stream in *streams {
                        self.by_stream.remove(&stream);
                        host.release(stream, None);
                    }
                    self.deadlines.remove(&(*deadline, id));
                    self.running.remove(&id);
                    nat.handle_spliced(now, id);
                }
            }
        }
        has_worked
    }
}

struct Streams<'a>(&'a mut Host, [StreamId; 2]);

impl Streams<'_> {
    fn at(&self, end: usize) -> StreamId {
        let [source, target] = self.1;
        if end == 0 { source } else { target }
    }
}

impl Ends for Streams<'_> {
    fn poll_read(&mut self, end: usize) -> Poll<Result<Bytes, Failure>> {
        self.0.poll_read(self.at(end), usize::MAX)
    }

    fn poll_write(&mut self, end: usize, chunk: &mut Bytes) -> Poll<Result<(), Failure>> {
        self.0.poll_write(self.at(end), chunk)
    }

    fn poll_flushed(&mut self, end: usize) -> Poll<Result<(), Failure>> {
        self.0.poll_flushed(self.at(end))
    }

    fn is_lost(&mut self, end: usize) -> bool {
        self.0.poll_lost(self.at(end)).is_ready()
    }

    fn finish(&mut self, end: usize) -> bool {
        self.0.stream(self.at(end)).is_some_and(|mut stream| stream.finish().is_ok())
    }

    fn reset(&mut self) {
        for stream in self.1 {
            self.0.release(stream, Some(NO_ERROR));
        }
    }
}
