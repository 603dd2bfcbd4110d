//! Connections through relays, whose socket is a stream of another connection.
//!
//! The loop never sees them: the host carries out their actions and transmissions itself.

use alloc::boxed::Box;

use super::{Action, Event, Host, Output, StreamId};
use crate::{
    ConnectionId, Link,
    collections::OrdMap,
    connection::{ReadError, WriteError},
    node::{Circuit, Endpoints, Node},
};

/// The circuits of a host. Each is a connection of the node, so its limits bound them.
#[derive(Debug, Default)]
pub(super) struct Circuits {
    by_stream: OrdMap<StreamId, ConnectionId>,
    streams: OrdMap<ConnectionId, StreamId>,
}

impl Host {
    /// Sets up a connection on `stream` with the link that `link` returns. Gives the stream up if it returns none.
    pub(super) fn begin_circuit(
        &mut self,
        stream: StreamId,
        circuit: Circuit,
        link: impl FnOnce(&mut Node, Option<(ConnectionId, Endpoints)>) -> Option<Link>,
    ) {
        let endpoints = self.node.endpoints(stream.connection).map(|outer| circuit.endpoints(outer));
        let id = self.slots.reserve(None);
        match id.zip(link(self.node_mut(), id.zip(endpoints))) {
            Some((id, link)) => {
                self.begin(id, link);
                let circuits = self.circuits.get_or_insert_with(Box::default);
                circuits.by_stream.insert(stream, id);
                circuits.streams.insert(id, stream);
                self.read_circuit(id, stream);
            }
            None => {
                if let Some(id) = id {
                    self.slots.free(id);
                }
                if let Some(stream) = self.stream(stream) {
                    stream.release();
                }
            }
        }
    }

    /// Carries out an output that is about a circuit, and returns any other. `out` has the bytes of a transmission.
    pub(super) fn take_for_circuit(&mut self, output: Output, out: &[u8]) -> Option<Output> {
        let Some(circuits) = &mut self.circuits else { return Some(output) };
        let stream_of = |id: &ConnectionId| circuits.streams.get(id).copied();
        match output {
            Output::Transmit(transmit) => {
                let Some(stream) = stream_of(&transmit.id) else { return Some(output) };
                let data = out.get(..transmit.len).unwrap_or_default();
                let written = self.write_circuit(transmit.id, stream, data);
                self.handle_sent(self.now, transmit.id, data.get(written..).unwrap_or_default());
            }
            Output::Action(Action::Shutdown { id, .. }) => {
                let Some(stream) = stream_of(&id) else { return Some(output) };
                // If the stream has failed, the next read reports it.
                if let Some(mut stream) = self.stream(stream) {
                    let _ = stream.finish();
                }
            }
            Output::Action(Action::Close { id, .. }) => {
                let Some(stream) = circuits.streams.remove(&id) else { return Some(output) };
                circuits.by_stream.remove(&stream);
                self.circuits.take_if(|circuits| circuits.streams.is_empty());
                if let Some(stream) = self.stream(stream) {
                    stream.release();
                }
            }
            Output::Event(Event::Readable { stream, .. }) => {
                let Some(id) = circuits.by_stream.get(&stream).copied() else { return Some(output) };
                self.read_circuit(id, stream);
            }
            Output::Event(Event::Writable { stream, .. }) => {
                let Some(id) = circuits.by_stream.get(&stream).copied() else { return Some(output) };
                let unsent = self.slots.get(id).and_then(|entry| entry.unsent.as_deref().cloned()).unwrap_or_default();
                let written = self.write_circuit(id, stream, &unsent);
                self.handle_flushed(self.now, id, written);
            }
            output => return Some(output),
        }
        None
    }

    fn read_circuit(&mut self, id: ConnectionId, stream: StreamId) {
        let now = self.now;
        let mut buffer = [0; 4096];
        loop {
            match self.stream(stream).map(|mut stream| stream.read(&mut buffer)) {
                Some(Ok(0)) => return self.handle_recv_eof(now, id),
                Some(Ok(len)) => self.handle_recv(now, id, buffer.get_mut(..len).unwrap_or_default()),
                Some(Err(ReadError::Blocked)) => return,
                failed => {
                    let is_relay_lost = matches!(failed, None | Some(Err(ReadError::ConnectionLost(_))));
                    return self.handle_failure(now, id, Circuit::cause_of_failure(is_relay_lost));
                }
            }
        }
    }

    /// Returns the number of bytes that the stream has taken.
    fn write_circuit(&mut self, id: ConnectionId, stream: StreamId, data: &[u8]) -> usize {
        let mut written = 0;
        while let Some(rest) = data.get(written..).filter(|rest| !rest.is_empty()) {
            match self.stream(stream).map(|mut stream| stream.write(rest)) {
                Some(Ok(len)) => written = written.saturating_add(len),
                Some(Err(WriteError::Blocked)) => break,
                failed => {
                    // What has arrived can tell why the peer has closed.
                    self.read_circuit(id, stream);
                    let is_relay_lost = matches!(failed, None | Some(Err(WriteError::ConnectionLost(_))));
                    self.handle_failure(self.now, id, Circuit::cause_of_failure(is_relay_lost));
                    break;
                }
            }
        }
        written
    }
}
