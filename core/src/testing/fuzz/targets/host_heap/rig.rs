//! A host with a bounded heap, its event loop and its application. Every call of the host is measured.

use alloc::{collections::VecDeque, format, vec::Vec};
use core::time::Duration;

use super::super::fast_crypto::FastCrypto;
use crate::{
    ConnectionId, Host, Instant, Multiaddr, ProtocolId, Seed,
    channel::{Channel, ChannelOptions, Received},
    connection::{CloseReason, ReadError},
    crypto::Provider,
    host::{Action, BuildError, Event, Output, Running, StreamId},
    machine::AcceptError,
    node::{self, Endpoints},
    requests::{RequestOptions, Requests},
    sync::Arc,
    testing,
};

/// The application reads streams of this protocol to their end.
pub(crate) const SINK: ProtocolId = ProtocolId::from_static("/sink/1");
/// The protocol of requests that each have a stream.
pub(crate) const EXCHANGE: ProtocolId = ProtocolId::from_static("/exchange/1");
/// The name of the channel, and of the other requests.
pub(crate) const NAME: &str = "x";
/// The number of the host's identity.
pub(crate) const HOST: u8 = 1;

/// The longest message that the smallest host takes.
pub(crate) static MESSAGE: [u8; 512] = [7; 512];

/// Runs a call. Returns by how much the heap has grown at its end, and at its highest.
pub(crate) type Meter<'m> = &'m dyn Fn(&mut dyn FnMut()) -> (isize, isize);

/// The machines that the host runs.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Machines {
    pub(crate) channel: bool,
    pub(crate) requests: bool,
    /// Whether each of the requests has a stream.
    pub(crate) exchanges: bool,
}

pub(crate) struct Socket {
    pub(crate) id: ConnectionId,
    /// Bytes that the host has not read yet.
    pub(crate) input: VecDeque<u8>,
    /// Bytes that the host has written.
    pub(crate) output: Vec<u8>,
    /// Whether the peer has stopped reading.
    pub(crate) is_full: bool,
    pub(crate) is_closed: bool,
}

/// The application. It allocates nothing, so that all that is measured belongs to the host.
#[derive(Default)]
pub(crate) struct App {
    pub(crate) channel: Option<Running<Channel>>,
    pub(crate) requests: Option<Running<Requests>>,
    /// How many more bytes it takes. A message or request counts as at least one.
    pub(crate) appetite: usize,
    /// Whether it sends each message of the channel back.
    pub(crate) echoes: bool,
    pub(crate) bytes: usize,
    /// Depends on the bytes taken, and on their order.
    pub(crate) checksum: u64,
    pub(crate) messages: usize,
    pub(crate) finished_streams: usize,
    /// The cause of the last close for the heap.
    pub(crate) heap_limit: Option<&'static str>,
    pub(crate) closes: usize,
    streams: [Option<StreamId>; 16],
}

pub(crate) struct Rig<'m> {
    meter: Meter<'m>,
    max_heap: usize,
    live: isize,
    pub(crate) peak: usize,
    host: Host,
    pub(crate) app: App,
    pub(crate) now: Instant,
    pub(crate) sockets: Vec<Socket>,
    /// Sockets that the host has asked for.
    pub(crate) dials: Vec<ConnectionId>,
    /// Length of the loop's buffer for reading.
    pub(crate) read_len: usize,
    pub(crate) ignores_room: bool,
}

/// An output of the host, without what it has allocated.
enum Polled {
    Transmit(ConnectionId, usize),
    Connect(ConnectionId),
    Close(ConnectionId),
    Other,
}

pub(crate) fn provider() -> Arc<dyn Provider> {
    Arc::new(FastCrypto)
}

pub(crate) fn checksum(sum: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(sum, |sum, byte| sum.wrapping_mul(31).wrapping_add((*byte).into()))
}

/// Returns the address of a machine in a network of its own.
pub(crate) fn addr(number: u8) -> Multiaddr {
    format!("/ip4/10.{number}.0.1/tcp/4001").parse().unwrap()
}

fn create(max_heap: usize, machines: Machines) -> Result<(Host, App), usize> {
    let now = Instant::EPOCH;
    let builder = Host::builder(testing::identity(HOST), Seed::from_bytes([3; 32])).provider(provider()).serve(SINK);
    let mut host = builder.max_heap(max_heap).build(now).map_err(|error| match error {
        BuildError::HeapTooSmall { needed } => needed,
        other => panic!("{other}"),
    })?;
    let needed = |error| match error {
        AcceptError::HeapTooSmall { needed } => needed,
        other => panic!("{other}"),
    };

    let mut app = App { appetite: usize::MAX, ..App::default() };
    if machines.channel {
        let channel = Channel::named(host.peer_id(), NAME, ChannelOptions::default()).unwrap();
        app.channel = Some(host.run(now, channel).map_err(needed)?);
    }
    if machines.requests {
        let requests = match machines.exchanges {
            true => Requests::exchanges(host.peer_id(), EXCHANGE, RequestOptions::default()),
            false => Requests::named(host.peer_id(), NAME, RequestOptions::default()),
        };
        app.requests = Some(host.run(now, requests.unwrap()).map_err(needed)?);
    }
    Ok((host, app))
}

/// Returns the smallest heap that the host accepts, by following the advice of its errors.
pub(crate) fn min_heap(machines: Machines) -> usize {
    let mut max_heap = 0;
    while let Err(needed) = create(max_heap, machines) {
        assert!(needed > max_heap);
        max_heap = needed;
    }
    max_heap
}

impl<'m> Rig<'m> {
    pub(crate) fn new(meter: Meter<'m>, max_heap: usize, machines: Machines) -> Self {
        let mut created = None;
        let (live, peak) = meter(&mut || created = create(max_heap, machines).ok());
        let (host, app) = created.expect("the heap is large enough");
        Self {
            meter,
            max_heap,
            live,
            peak: peak.unsigned_abs(),
            host,
            app,
            now: Instant::EPOCH,
            sockets: Vec::new(),
            dials: Vec::new(),
            read_len: 1460,
            ignores_room: false,
        }
    }

    /// Calls the host, and panics if its heap exceeds the bound at any moment.
    pub(crate) fn call<T>(&mut self, call: impl FnOnce(&mut Host, &mut App, Instant) -> T) -> T {
        let mut call = Some(call);
        let mut result = None;
        let (growth, peak) =
            (self.meter)(&mut || result = call.take().map(|call| call(&mut self.host, &mut self.app, self.now)));
        self.peak = self.peak.max((self.live + peak).unsigned_abs());
        self.live += growth;
        assert!(self.peak <= self.max_heap, "the host held {} bytes, more than {}", self.peak, self.max_heap);
        result.unwrap()
    }

    /// Accepts a socket from the machine `from`, and returns its index.
    pub(crate) fn accept(&mut self, from: u8) -> Option<usize> {
        let id =
            self.call(|host, _, now| host.handle_accepted(now, Endpoints { local: addr(HOST), remote: addr(from) }));
        Some(self.add_socket(id.ok()?))
    }

    /// Keeps the peer with the identity and the address `number`.
    pub(crate) fn keep(&mut self, number: u8) {
        let address = format!("{}/p2p/{}", addr(number), testing::identity(number).peer_id());
        // It fails if the peer is banned.
        self.call(|host, _, now| _ = host.keep(now, address.as_str()));
        self.settle();
    }

    /// Completes a dial to the machine `to`, and returns the index of its socket.
    pub(crate) fn connect(&mut self, to: u8) -> Option<usize> {
        let id = self.dials.pop()?;
        self.call(|host, _, now| host.handle_connected(now, id, Endpoints { local: addr(HOST), remote: addr(to) }));
        Some(self.add_socket(id))
    }

    /// Lets time pass, and fires each timer on the way.
    pub(crate) fn wait(&mut self, time: Duration) {
        let end = self.now.saturating_add(time);
        self.settle();
        while let Some(next) = self.host.poll_timeout().filter(|next| *next <= end) {
            self.now = self.now.max(next);
            self.call(|host, _, now| host.handle_timeout(now));
            self.settle();
        }
        self.now = end;
    }

    /// Runs the loop until it would sleep.
    pub(crate) fn settle(&mut self) {
        loop {
            self.call(|host, app, _| app.work(host));
            while self.poll() {}
            let mut has_worked = false;
            for index in 0..self.sockets.len() {
                has_worked |= self.read(index) | self.flush(index);
            }
            if !has_worked {
                return;
            }
        }
    }

    fn add_socket(&mut self, id: ConnectionId) -> usize {
        self.sockets.push(Socket { id, input: VecDeque::new(), output: Vec::new(), is_full: false, is_closed: false });
        self.sockets.len() - 1
    }

    /// Handles one output. False if there is none.
    fn poll(&mut self) -> bool {
        let mut buffer = [0; 4096];
        let polled = self.call(|host, app, now| {
            Some(match host.poll(now, &mut buffer)? {
                Output::Transmit(transmit) => Polled::Transmit(transmit.id, transmit.len),
                Output::Action(Action::Connect { id, .. }) => Polled::Connect(id),
                Output::Action(Action::Close { id, .. }) => Polled::Close(id),
                Output::Action(_) => Polled::Other,
                Output::Event(event) => {
                    app.handle(host, event);
                    Polled::Other
                }
            })
        });

        match polled {
            Some(Polled::Transmit(id, len)) => {
                let socket = self.sockets.iter_mut().find(|socket| socket.id == id).unwrap();
                let (sent, unsent) = buffer[..len].split_at(if socket.is_full { 0 } else { len });
                socket.output.extend_from_slice(sent);
                self.call(|host, _, now| host.handle_sent(now, id, unsent));
            }
            Some(Polled::Connect(id)) => self.dials.push(id),
            Some(Polled::Close(id)) => {
                self.dials.retain(|dial| *dial != id);
                if let Some(socket) = self.sockets.iter_mut().find(|socket| socket.id == id) {
                    socket.is_closed = true;
                }
            }
            Some(Polled::Other) => {}
            None => return false,
        }
        true
    }

    fn read(&mut self, index: usize) -> bool {
        let socket = &mut self.sockets[index];
        let id = socket.id;
        let room = if self.ignores_room { usize::MAX } else { self.host.recv_room(id) };
        let len = socket.input.len().min(self.read_len).min(room);
        if len == 0 || socket.is_closed {
            return false;
        }
        let mut data: Vec<u8> = socket.input.drain(..len).collect();
        self.call(|host, _, now| host.handle_recv(now, id, &mut data));
        true
    }

    fn flush(&mut self, index: usize) -> bool {
        let socket = &mut self.sockets[index];
        let id = socket.id;
        let len = self.host.unsent(id).len();
        if len == 0 || socket.is_full {
            return false;
        }
        socket.output.extend_from_slice(self.host.unsent(id));
        self.call(|host, _, now| host.handle_flushed(now, id, len));
        true
    }
}

impl App {
    fn handle(&mut self, host: &mut Host, event: Event) {
        match event {
            Event::Accepted { stream, .. } => match self.streams.iter_mut().find(|slot| slot.is_none()) {
                Some(slot) => *slot = Some(stream),
                None => host.stream(stream).unwrap().release(),
            },
            Event::Node(node::Event::Closed { reason, .. }) => {
                self.closes += 1;
                if let CloseReason::HeapLimit { cause } = reason {
                    self.heap_limit = Some(cause);
                }
            }
            _ => {}
        }
        self.work(host);
    }

    /// Takes what has arrived, as far as its appetite goes.
    fn work(&mut self, host: &mut Host) {
        for index in 0..self.streams.len() {
            if self.streams[index].is_some_and(|stream| self.read(host, stream)) {
                self.streams[index] = None;
            }
        }

        while let Some(channel) = self.channel.filter(|_| self.appetite > 0)
            && let Some(received) = host[channel].recv()
        {
            if let Received::Message { peer, body, .. } = received {
                self.take(&body);
                self.messages += 1;
                if self.echoes {
                    let _ = host[channel].try_send(peer, &body[..]);
                }
            }
        }

        while let Some(requests) = self.requests.filter(|_| self.appetite > 0) {
            while host.next_event(requests).is_some() {}
            let Some(request) = host[requests].next_request() else { break };
            self.take(&request.body);
            let _ = host[requests].respond(request.id, &MESSAGE[..]);
        }
    }

    /// Reads a stream. True once it has ended.
    fn read(&mut self, host: &mut Host, id: StreamId) -> bool {
        let mut buffer = [0; 700];
        while self.appetite > 0 {
            let Some(mut stream) = host.stream(id) else { return true };
            match stream.read(&mut buffer[..self.appetite.min(700)]) {
                Err(ReadError::Blocked) => break,
                Ok(len @ 1..) => {
                    if self.echoes {
                        let _ = stream.write(&buffer[..len]);
                    }
                    self.take(&buffer[..len]);
                }
                end => {
                    self.finished_streams += usize::from(end.is_ok());
                    let _ = stream.finish();
                    stream.release();
                    return true;
                }
            }
        }
        false
    }

    fn take(&mut self, bytes: &[u8]) {
        self.appetite = self.appetite.saturating_sub(bytes.len().max(1));
        self.bytes += bytes.len();
        self.checksum = checksum(self.checksum, bytes);
    }
}
