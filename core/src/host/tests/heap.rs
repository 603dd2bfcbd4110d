//! Hosts with a bounded heap. The rig measures each call, and panics beyond the bound.

use core::assert_matches;
use std::{format, string::ToString, time::Duration, vec, vec::Vec};

use crate::{
    ConnectionId, Host, Instant, Seed,
    channel::{Channel, ChannelOptions, Received, TrySendError},
    connection::{self, CloseReason, HandshakeMode},
    host::{Action, BuildError, Event, HostBuilder, Output},
    machine::AcceptError,
    node::{self, Endpoints},
    noise::MAX_RECORD_PLAINTEXT,
    requests::{self, RequestOptions, Requests},
    testing::{
        self,
        fuzz::host_heap::{
            self,
            peer::{Peer, framed, proposal},
            rig::{self, EXCHANGE, HOST, MESSAGE, Machines, NAME, Rig, SINK, addr, checksum, min_heap},
        },
    },
    yamux::raw::{self, FIN, NONE, SYN},
};

const KIB: usize = 1024;
const NO_MACHINES: Machines = Machines { channel: false, requests: false, exchanges: false };
const CHANNEL: Machines = Machines { channel: true, ..NO_MACHINES };
const REQUESTS: Machines = Machines { requests: true, ..NO_MACHINES };

/// This allocator grows a block by copying it, so the peak includes both.
fn meter(call: &mut dyn FnMut()) -> (isize, isize) {
    let info = allocation_counter::measure(call);
    (info.bytes_current as isize, info.bytes_max as isize)
}

fn builder(number: u8) -> HostBuilder {
    Host::builder(testing::identity(number), Seed::from_bytes([number; 32])).provider(rig::provider())
}

fn pattern(len: usize) -> Vec<u8> {
    (0..len).map(|index| (index % 251) as u8).collect()
}

/// The frames of a whole stream of `SINK`.
fn upload(data: &[u8]) -> Vec<u8> {
    [raw::data(SYN, 1, &proposal(SINK.as_str())), raw::data(FIN, 1, data)].concat()
}

/// A host with default settings, which the bounded one has accepted.
struct Neighbour {
    host: Host,
    /// The socket at this end, and its index in the rig.
    socket: (ConnectionId, usize),
    events: Vec<Event>,
}

impl Neighbour {
    fn new() -> Self {
        let mut host = builder(2).build(Instant::EPOCH).unwrap();
        host.keep(Instant::EPOCH, format!("{}/p2p/{}", addr(HOST), testing::identity(HOST).peer_id())).unwrap();
        Self { host, socket: (ConnectionId(0), usize::MAX), events: Vec::new() }
    }

    /// Moves bytes until both are quiet, and then lets `time` pass.
    fn run(&mut self, rig: &mut Rig<'_>, time: Duration) {
        let mut buffer = vec![0; connection::TRANSMIT_BUFFER];
        self.host.handle_timeout(rig.now);
        loop {
            while let Some(output) = self.host.poll(rig.now, &mut buffer) {
                match output {
                    Output::Action(Action::Connect { id, .. }) => match rig.accept(2) {
                        Some(index) => {
                            self.socket = (id, index);
                            self.host.handle_connected(rig.now, id, Endpoints { local: addr(2), remote: addr(HOST) });
                        }
                        None => self.host.handle_dial_failed(rig.now, id, node::DialFailure::Refused),
                    },
                    Output::Transmit(transmit) => {
                        rig.sockets[self.socket.1].input.extend(&buffer[..transmit.len]);
                        self.host.handle_sent(rig.now, transmit.id, &[]);
                    }
                    Output::Event(event) => self.events.push(event),
                    Output::Action(_) => {}
                }
            }
            rig.settle();
            let mut input = std::mem::take(&mut rig.sockets[self.socket.1].output);
            if input.is_empty() {
                return rig.wait(time);
            }
            self.host.handle_recv(rig.now, self.socket.0, &mut input);
        }
    }

    /// Resets the socket at both ends, with all that is in flight.
    fn cut(&mut self, rig: &mut Rig<'_>) {
        let socket = &mut rig.sockets[self.socket.1];
        socket.input.clear();
        socket.output.clear();
        socket.is_full = true;
        let id = socket.id;
        rig.call(|host, _, now| host.handle_failure(now, id, "cut"));
        self.host.handle_failure(rig.now, self.socket.0, "cut");
    }
}

const TICK: Duration = Duration::from_millis(100);

#[test]
fn full_records_reach_a_slow_reader_within_96_kib() {
    let mut rig = Rig::new(&meter, 96 * KIB, NO_MACHINES);
    let mut peer = Peer::dial(&mut rig, 2).unwrap();
    let data = pattern(250 * KIB);
    rig.app.appetite = 0;
    peer.send(&mut rig, &upload(&data), MAX_RECORD_PLAINTEXT);
    let id = rig.sockets[0].id;
    assert_eq!(rig.call(|host, _, _| host.recv_room(id)), 0);

    // Each pause is longer than keep-alive waits for a silent peer.
    while rig.app.finished_streams == 0 {
        assert_eq!(rig.app.closes, 0, "after {} bytes", rig.app.bytes);
        rig.wait(Duration::from_secs(50));
        rig.app.appetite = 40 * KIB;
        rig.settle();
    }
    assert_eq!((rig.app.bytes, rig.app.checksum), (data.len(), checksum(0, &data)));
    std::println!("peak with full records: {}", rig.peak);
}

#[test]
fn the_end_of_the_input_waits_for_the_data_before_it() {
    let mut rig = Rig::new(&meter, 96 * KIB, NO_MACHINES);
    let mut peer = Peer::dial(&mut rig, 2).unwrap();
    rig.app.appetite = 0;
    peer.send(&mut rig, &upload(&pattern(60 * KIB)), MAX_RECORD_PLAINTEXT);
    let id = rig.sockets[0].id;
    rig.call(|host, _, now| host.handle_recv_eof(now, id));

    rig.app.appetite = usize::MAX;
    rig.settle();
    assert_eq!((rig.app.bytes, rig.app.finished_streams, rig.app.closes), (60 * KIB, 1, 1));
}

#[test]
fn what_cannot_fit_closes_with_its_cause() {
    let cause = |max_heap, ignores_room, wait| {
        let mut rig = Rig::new(&meter, max_heap, NO_MACHINES);
        let mut peer = Peer::dial(&mut rig, 2).unwrap();
        rig.app.appetite = 0;
        rig.ignores_room = ignores_room;
        peer.send(&mut rig, &upload(&pattern(250 * KIB)), MAX_RECORD_PLAINTEXT);
        rig.wait(Duration::from_secs(wait));
        rig.app.heap_limit
    };
    assert_eq!(cause(64 * KIB, false, 2), Some("the peer sent a record that is too long"));
    assert_eq!(cause(96 * KIB, true, 2), Some("more was passed to handle_recv than recv_room allowed"));
    assert_eq!(cause(96 * KIB, false, 55), None);
    assert_eq!(cause(96 * KIB, false, 90), Some("the peer's data found no room for 60 s"));
}

#[test]
fn a_loop_that_ignores_the_room_serves_a_reader_that_keeps_up() {
    let mut rig = Rig::new(&meter, 100 * KIB, NO_MACHINES);
    rig.ignores_room = true;
    let mut peer = Peer::dial(&mut rig, 2).unwrap();
    peer.send(&mut rig, &upload(&pattern(250 * KIB)), MAX_RECORD_PLAINTEXT);
    assert_eq!((rig.app.bytes, rig.app.finished_streams), (250 * KIB, 1));
}

#[test]
fn a_long_handshake_is_cut_off() {
    let mut rig = Rig::new(&meter, min_heap(NO_MACHINES), NO_MACHINES);
    rig.accept(2).unwrap();
    rig.sockets[0].input.extend([&proposal("/noise")[..], &[0, 32], &[9; 32], &[0x3f, 0], &[0; 16_000]].concat());
    rig.settle();
    assert_eq!(rig.app.heap_limit, Some("the peer's handshake is too long"));
}

#[test]
fn a_septa_peer_is_slowed_down_stream_by_stream_within_32_kib() {
    let mut rig = Rig::new(&meter, 32 * KIB, NO_MACHINES);
    let mut other = Neighbour::new();
    other.run(&mut rig, TICK);
    let host = testing::identity(HOST).peer_id();
    let data = pattern(300 * KIB);
    rig.app.appetite = 0;
    let stream = other.host.open(rig.now, &host, &[SINK]).unwrap();
    other.host.write(stream, &data).unwrap();

    // The connection goes on beside the unread stream, for as long as the reader pauses.
    for _ in 0..200 {
        other.run(&mut rig, Duration::from_secs(1));
    }
    other.host.ping(rig.now, &host).unwrap();
    other.run(&mut rig, TICK);
    assert!(other.events.iter().any(|event| matches!(event, Event::Pinged { outcome: Ok(_), .. })));
    assert!(other.events.iter().any(|event| matches!(event, Event::Identified { .. })));

    rig.app.appetite = usize::MAX;
    other.run(&mut rig, TICK);
    assert_eq!((rig.app.bytes, rig.app.checksum, rig.app.closes), (data.len(), checksum(0, &data), 0));
    std::println!("peak with a Septa peer: {}", rig.peak);
}

#[test]
fn a_channel_loses_nothing_in_either_direction_across_cuts() {
    let mut rig = Rig::new(&meter, min_heap(CHANNEL), CHANNEL);
    let mut other = Neighbour::new();
    let channel = Channel::named(other.host.peer_id(), NAME, ChannelOptions::default()).unwrap();
    let channel = other.host.run(rig.now, channel).unwrap();
    let messages: Vec<Vec<u8>> = (0..300).map(|number| pattern(number * 7 % 513)).collect();
    for message in &messages {
        other.host[channel].try_send(testing::identity(HOST).peer_id(), message).unwrap();
    }

    let peer = other.host.peer_id();
    let mut unsent = messages.iter().peekable();
    let mut received = Vec::new();
    for round in 1..2000 {
        rig.app.appetite = 600;
        while unsent
            .next_if(|it| rig.call(|host, app, _| host[app.channel.unwrap()].try_send(peer, *it).is_ok()))
            .is_some()
        {}
        other.run(&mut rig, TICK);
        while let Some(Received::Message { body, .. }) = other.host[channel].recv() {
            received.push(body);
        }
        if [20, 60, 100].contains(&round) {
            other.cut(&mut rig);
        }
    }
    assert_eq!(received, messages);
    assert_eq!((rig.app.messages, rig.app.checksum), (messages.len(), checksum(0, &messages.concat())));
    assert_eq!(rig.app.closes, 3);
    std::println!("peak with a channel: {} of {}", rig.peak, min_heap(CHANNEL));
}

#[test]
fn a_burst_of_requests_is_answered() {
    let machines = REQUESTS;
    let mut rig = Rig::new(&meter, min_heap(machines), machines);
    let mut other = Neighbour::new();
    let requests = Requests::named(other.host.peer_id(), NAME, RequestOptions::default()).unwrap();
    let requests = other.host.run(rig.now, requests).unwrap();
    for _ in 0..200 {
        let host = testing::identity(HOST).peer_id();
        other.host[requests].request(rig.now, host, &MESSAGE[..], Duration::from_secs(60)).unwrap();
    }
    other.run(&mut rig, TICK);

    let events = std::iter::from_fn(|| other.host.next_event(requests));
    assert_eq!(events.filter(|event| matches!(event, requests::Event::Response { result: Ok(_), .. })).count(), 200);
    std::println!("peak with requests: {} of {}", rig.peak, min_heap(machines));
}

#[test]
fn many_identities_leave_nothing_behind() {
    let machines = Machines { channel: true, requests: true, exchanges: true };
    let mut rig = Rig::new(&meter, min_heap(machines), machines);
    rig.keep(2);
    let greeting = [proposal("/septa/channel/x/2.0.0"), framed(&[0; 8]), framed(&MESSAGE), framed(&[0; 513])].concat();
    let request = [proposal(EXCHANGE.as_str()), framed(&[0; 513])].concat();
    let frames =
        [raw::data(SYN, 1, &greeting), raw::data(SYN, 3, &request), raw::data(NONE, 0, b"a violation")].concat();
    for number in 3..=150 {
        // The second violation bans the peer.
        for _ in 0..=number % 2 {
            Peer::dial(&mut rig, number).unwrap().send(&mut rig, &frames, 1024);
            rig.wait(Duration::from_secs(2));
        }
    }
    assert_eq!(rig.app.closes, 222);
    std::println!("peak with many identities: {} of {}", rig.peak, min_heap(machines));
}

#[test]
fn strangers_make_way_for_a_dial() {
    let mut rig = Rig::new(&meter, 64 * KIB, NO_MACHINES);
    let strangers = (3..100).map_while(|number| Peer::dial(&mut rig, number)).count();
    assert!((2..10).contains(&strangers), "{strangers}");

    rig.keep(2);
    assert!(Peer::listen(&mut rig, 2).is_none());
    rig.wait(Duration::from_secs(3));
    assert_eq!(rig.app.heap_limit, Some("a dial of this node needs the room"));
    assert!(Peer::listen(&mut rig, 2).is_some());
}

#[test]
fn random_hostile_peers_stay_within_the_bound() {
    for seed in 0..8 {
        let mut key = [0; 32];
        key[..4].copy_from_slice(&u32::to_le_bytes(seed));
        let mut random = Seed::from_bytes(key).public_stream();
        let input: Vec<u8> = (0..2048).map(|_| random.next_u64() as u8).collect();
        host_heap::run(&input, &meter);
    }
}

#[test]
fn settings_that_cannot_work_are_refused_with_advice() {
    let now = Instant::EPOCH;
    let needed = min_heap(NO_MACHINES);
    let error = builder(1).max_heap(needed - 1).build(now).unwrap_err();
    assert_eq!(error, BuildError::HeapTooSmall { needed });
    assert!(error.to_string().contains(&format!("raise it to {needed} bytes")));

    let config = connection::Config { handshake: HandshakeMode::APPLICATION, ..connection::Config::default() };
    let built = builder(1).max_heap(1024 * KIB).connection_config(config).build(now);
    assert_matches!(built, Err(BuildError::UnboundedSetting { .. }));

    // An option that was set is kept, and needs its room. A machine that has stopped needs none.
    let mut host = builder(1).max_heap(96 * KIB).build(now).unwrap();
    let channel = |max_message_len| {
        let mut options = ChannelOptions::default();
        options.config.max_message_len = max_message_len;
        Channel::named(testing::identity(1).peer_id(), NAME, options).unwrap()
    };
    assert_matches!(host.run(now, channel(64 * KIB)), Err(AcceptError::HeapTooSmall { .. }));
    for _ in 0..10 {
        let running = host.run(now, channel(4 * KIB)).unwrap();
        let peer = testing::identity(2).peer_id();
        host[running].try_send(peer, vec![0; 4 * KIB]).unwrap();
        assert_matches!(host[running].try_send(peer, "more"), Err(TrySendError::Full { .. }));
        host.stop(now, running);
    }

    let reason = CloseReason::HeapLimit { cause: "why" };
    assert_eq!((reason.code(), reason.to_string().as_str()), ("overloaded", "no room within max_heap: why"));
}
