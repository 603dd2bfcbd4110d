//! The bodies of the fuzz targets; see [`septa_core::testing::fuzz`].

use std::{sync::Arc, time::Duration};

use septa_core::{
    Host,
    connection::{Config, Priority, ReadError, StreamId, WriteError},
    crypto::Provider,
    testing::fuzz::{Input, Target},
    yamux::{self, MemoryLimits, MemoryPool},
};

use super::{Net, PROTOCOL, unchecked::Unchecked};

/// The targets of this crate.
pub const TARGETS: &[Target] = &[
    Target { name: "quic_datagrams", run: quic_datagrams, max_heap: 4 << 20 },
    Target { name: "quic_streams", run: quic_streams, max_heap: 8 << 20 },
];

/// Longer than every timeout.
const AMPLE: Duration = Duration::from_secs(120);
/// So few that the limit is met.
const MAX_STREAMS: usize = 4;
/// The most bytes that one input writes in all.
const MAX_WRITTEN: usize = 1 << 20;

/// Returns two hosts of which the first dials, and their pool. Packets are not encrypted, so edits reach the frames.
fn pair() -> (Net, MemoryPool) {
    let memory = MemoryPool::new(MemoryLimits::default());
    let yamux = Arc::new(yamux::Config { max_streams: MAX_STREAMS, memory: memory.clone(), ..Default::default() });
    let mut net = Net::new(2, &Config { yamux, ..Config::default() }, &(Arc::new(Unchecked) as Arc<dyn Provider>));
    net.dial(0, 1);
    (net, memory)
}

/// Checks that both hosts shut down, and leave nothing in the pool.
fn end(mut net: Net, pool: &MemoryPool) {
    for host in &mut net.hosts {
        host.shutdown_gracefully(net.now, AMPLE / 2);
    }
    assert!(net.run(AMPLE, |net| net.hosts.iter().all(Host::is_idle)), "a host does not shut down");
    drop(net);
    assert_eq!((pool.used(), pool.lent()), (0, 0));
}

/// Fuzzes the datagrams of a handshake and of the traffic after it.
///
/// Input: for each datagram, whether it is lost, repeated, cut, edited or sent from elsewhere.
///
/// A host connects to no one but its peer, and always shuts down. Without a change, both connect.
pub fn quic_datagrams(data: &[u8]) {
    let (mut input, (mut net, pool), mut is_changed) = (Input::new(data), pair(), false);
    for round in 0..32 {
        net.step();
        for mut datagram in std::mem::take(&mut net.in_flight) {
            let (choice, len) = (input.below(8), datagram.data.len());
            match choice {
                1 => net.in_flight.push(datagram.clone()),
                2 => datagram.data.truncate(usize::from(input.u16())),
                3 => datagram.from.set_port(input.u16()),
                4 => datagram.from.set_ip([10, 1, input.byte(), 1].into()),
                5 | 6 => {
                    let at = usize::from(input.u16()) % len;
                    let added = input.below(64);
                    for (old, new) in datagram.data[at..].iter_mut().zip(input.bytes(added)) {
                        *old = *new;
                    }
                }
                _ => {}
            }
            is_changed |= choice != 0;
            net.in_flight.extend((choice != 7).then_some(datagram));
        }
        let now = net.now;
        for (from, to) in [(0, 1), (1, 0)] {
            let Some(connection) = net.connection(from, to) else { continue };
            while let Some(id) = connection.accept() {
                let _ = connection.stream(id).read(&mut [0; 100]);
                connection.stream(id).release();
            }
            if let Some(Ok(id)) = (round % 4 == 0).then(|| connection.open(now, &[PROTOCOL])) {
                let _ = connection.stream(id).write(&[round; 2000]).and_then(|_| connection.stream(id).finish());
                connection.stream(id).release();
            }
        }
    }
    for (own, host) in net.hosts.iter().enumerate() {
        let connected = usize::from(host.connection_to(&net.peers[1 - own]).is_some());
        assert!(host.connection_to(&net.peers[own]).is_none() && (is_changed || connected == 1));
    }
    end(net, &pool);
}

/// What one end has done with a stream.
#[derive(Clone, Copy, Default, Debug)]
struct Half {
    is_known: bool,
    is_held: bool,
    written: usize,
    read: usize,
    is_finished: bool,
    has_read_all: bool,
}

#[derive(Debug)]
struct Model {
    id: StreamId,
    halves: [Half; 2],
    /// An end has reset, stopped or released it, so data can be lost.
    is_aborted: bool,
}

impl Model {
    /// Returns `len` bytes of what the end `from` writes, from `offset` on.
    fn bytes(&self, from: usize, offset: usize, len: usize) -> Vec<u8> {
        const PERIOD: usize = 251;
        let mask = (self.id.get() as u8).wrapping_mul(2).wrapping_add(from as u8);
        let period = Vec::from_iter((offset..offset + PERIOD).map(|at| (at % PERIOD) as u8 ^ mask));
        let mut bytes = period.repeat(len.div_ceil(PERIOD));
        bytes.truncate(len);
        bytes
    }

    fn read(&mut self, net: &mut Net, side: usize, max: usize) {
        let connection = net.connection(side, 1 - side).expect("the connection stays");
        let own = self.halves[side];
        let other = self.halves[1 - side];
        // There is room for one byte too many. Zeroing more would take most of the time.
        let mut out = vec![0; max.min(other.written - own.read + 1)];
        match connection.stream(self.id).read(&mut out) {
            Ok(0) => {
                assert!(other.is_finished && own.read == other.written, "an early end: {self:?}");
                self.halves[side].has_read_all = true;
            }
            Ok(len) => {
                assert!(out[..len] == self.bytes(1 - side, own.read, len), "wrong bytes: {self:?}");
                assert!(own.read + len <= other.written);
                self.halves[side].read += len;
            }
            Err(error) => assert!(error == ReadError::Blocked || self.is_aborted, "{error}: {self:?}"),
        }
    }

    fn write(&mut self, net: &mut Net, side: usize, len: usize) {
        let data = self.bytes(side, self.halves[side].written, len);
        match net.connection(side, 1 - side).expect("the connection stays").stream(self.id).write(&data) {
            Ok(len) => self.halves[side].written += len,
            Err(error) => assert!(error == WriteError::Blocked || self.is_aborted || self.halves[side].is_finished),
        }
    }
}

/// Fuzzes Septa's streams on those of QUIC, against a model.
///
/// Input: calls of both ends, and steps of the network with the datagrams that they lose.
///
/// A reader gets the writer's bytes in order, and the end only after all of them. A stream that no end aborts delivers
/// everything. Released streams are forgotten, and free their places.
pub fn quic_streams(data: &[u8]) {
    let (mut input, (mut net, pool)) = (Input::new(data), pair());
    assert!(net.run(AMPLE, |net| net.connection(0, 1).is_some() && net.connection(1, 0).is_some()));
    let (mut streams, mut budget, mut steps) = (Vec::<Model>::new(), MAX_WRITTEN, 0);
    // The time stays below every timeout.
    while !input.is_empty() && steps < 200 && streams.len() < 100 {
        let (call, side, now) = (input.below(12), input.below(2), net.now);
        if call == 0 {
            let opened = net.connection(side, 1 - side).expect("the connection stays").open(now, &[PROTOCOL]);
            let halves = [0, 1].map(|end| Half { is_known: end == side, is_held: end == side, ..Half::default() });
            streams.extend(opened.ok().map(|id| Model { id, halves, is_aborted: false }));
            accept(&mut net, &mut streams);
        } else if call <= 3 {
            let mut lost =
                std::iter::successors(Some(if call == 1 { input.byte() } else { 0 }), |bits| Some(bits >> 1));
            net.in_flight.retain(|_| lost.next().is_none_or(|bits| bits & 1 == 0));
            step(&mut net, &mut streams);
            steps += 1;
        } else if let Some(index) = streams.len().checked_sub(1 + input.below(8)) {
            act(&mut net, &mut streams[index], (call, side), &mut input, &mut budget);
        }
    }
    drain(&mut net, &mut streams);
    end(net, &pool);
}

fn step(net: &mut Net, streams: &mut [Model]) {
    net.step();
    accept(net, streams);
}

fn accept(net: &mut Net, streams: &mut [Model]) {
    for side in [0, 1] {
        net.events[side].clear();
        while let Some(id) = net.connection(side, 1 - side).expect("the connection stays").accept() {
            let model = streams.iter_mut().find(|model| model.id == id).expect("both ends have the same id");
            assert!(!std::mem::replace(&mut model.halves[side].is_known, true));
            model.halves[side].is_held = true;
        }
    }
}

fn act(net: &mut Net, model: &mut Model, (call, side): (usize, usize), input: &mut Input<'_>, budget: &mut usize) {
    if !model.halves[side].is_held {
        return;
    }
    let mut stream = net.connection(side, 1 - side).expect("the connection stays").stream(model.id);
    match (call, input.below(4)) {
        (4..=6, _) => {
            let len = input.size().min(*budget);
            *budget -= len;
            model.write(net, side, len);
        }
        (7 | 8, _) => model.read(net, side, input.size().clamp(1, MAX_WRITTEN)),
        (9, _) => model.halves[side].is_finished |= stream.finish().is_ok(),
        (10, choice) => stream.set_priority([Priority::Low, Priority::Normal, Priority::High][choice % 3]),
        (_, choice) => {
            match choice {
                0 => stream.stop(7),
                1 => stream.reset(8),
                _ => stream.release(),
            }
            (model.is_aborted, model.halves[side].is_held) = (true, choice == 0);
        }
    }
}

/// Finishes and reads every stream, and then releases it.
fn drain(net: &mut Net, streams: &mut [Model]) {
    let is_drained = net.run(AMPLE, |net| {
        accept(net, streams);
        for (model, side) in (0..streams.len()).flat_map(|index| [(index, 0), (index, 1)]) {
            let model = &mut streams[model];
            if model.halves[side].is_held {
                let mut stream = net.connection(side, 1 - side).expect("the connection stays").stream(model.id);
                model.halves[side].is_finished |= stream.finish().is_ok();
                for _ in 0..8 {
                    model.read(net, side, MAX_WRITTEN / 4);
                }
                if model.is_aborted || model.halves.iter().all(|half| half.has_read_all) {
                    net.connection(side, 1 - side).expect("the connection stays").stream(model.id).release();
                    model.halves[side].is_held = false;
                }
            }
        }
        [0, 1].into_iter().all(|side| net.connection(side, 1 - side).is_some_and(|it| it.stats().streams == 0))
    });
    assert!(is_drained, "streams are left: {streams:?}");
    assert!(streams.iter().all(|model| model.is_aborted || model.halves.iter().all(|half| half.has_read_all)));
}
