//! The cost of a `Host`: for one message compared with a hand-written loop, and for each of 10,000 connections.
//!
//! Everything runs on one thread, in memory. The two loops take turns, and their medians are compared.
#![allow(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

use std::{hint::black_box, sync::Arc, time::Duration};

use septa_benches::{CountingAllocator, measures};
use septa_core::{
    Connection, Host, Instant, ProtocolId,
    connection::{self, Stream, TRANSMIT_BUFFER},
    crypto::{AwsLc, Provider},
    host::{Event, Output, StreamId},
    node,
    testing::{
        hosts::{Net, Star, peer},
        providers,
    },
};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

const PROTOCOL: ProtocolId = ProtocolId::from_static("/bench/host/1");
const MESSAGE: [u8; 100] = [7; 100];
const TRIPS: u32 = 200;

/// One end of a connection with its event loop.
trait Loop {
    /// Handles one wake-up with `input` from the socket, and echoes a message. Returns the length of the output.
    fn wake(&mut self, now: Instant, input: &mut [u8], output: &mut [u8], echoes: &mut u32) -> usize;
}

/// Makes only the calls that the contract of [`Connection`] demands. Has no table of connections or deadlines.
struct ByHand<'a> {
    connection: &'a mut Connection,
    deadline: Option<Instant>,
}

impl Loop for ByHand<'_> {
    #[inline(never)]
    fn wake(&mut self, now: Instant, input: &mut [u8], output: &mut [u8], echoes: &mut u32) -> usize {
        let (connection, mut len) = (&mut *self.connection, 0);
        assert!(connection.recv_room() >= input.len());
        connection.handle_recv(now, input).expect("there is room");
        assert!(self.deadline.is_none_or(|deadline| deadline > now));
        loop {
            while connection.may_have_event()
                && let Some(event) = connection.poll_event()
            {
                let connection::Event::Readable { id } = event else { panic!("{event:?}") };
                *echoes += echo(connection.stream(id));
            }
            if !connection.wants_transmit() {
                break;
            }
            len += connection.poll_transmit(now, &mut output[len..]).expect("there is room");
        }
        assert!(!connection.wants_node() && !connection.wants_shutdown() && !connection.is_closed());
        self.deadline = black_box(connection.poll_timeout());
        len
    }
}

struct OnHost<'a> {
    host: &'a mut Host,
    stream: StreamId,
}

impl Loop for OnHost<'_> {
    #[inline(never)]
    fn wake(&mut self, now: Instant, input: &mut [u8], output: &mut [u8], echoes: &mut u32) -> usize {
        let (host, mut len) = (&mut *self.host, 0);
        host.handle_recv(now, self.stream.connection, input);
        host.handle_timeout(now);
        while let Some(polled) = host.poll(now, &mut output[len..]) {
            match polled {
                Output::Event(Event::Readable { stream, .. }) => *echoes += echo(host.stream(stream).expect("open")),
                Output::Transmit(transmit) => {
                    len += transmit.len;
                    host.handle_sent(now, transmit.id, &[]);
                }
                other => panic!("{other:?}"),
            }
        }
        black_box(host.poll_timeout());
        len
    }
}

/// Reads until the stream is blocked, and writes each message back. Returns their number.
#[inline(never)]
fn echo(mut stream: Stream<'_>) -> u32 {
    let (mut count, mut message) = (0, [0; MESSAGE.len()]);
    while let Ok(len @ 1..) = stream.read(&mut message) {
        assert_eq!(stream.write(&message[..len]), Ok(MESSAGE.len()));
        count += 1;
    }
    count
}

/// The bytes in flight between the two ends.
struct Wire {
    now: Instant,
    there: Vec<u8>,
    back: Vec<u8>,
    len: usize,
}

impl Wire {
    /// Returns the time of [`TRIPS`] round trips, and how many messages were echoed.
    fn run(&mut self, [mut near, mut far]: [impl Loop; 2]) -> (Duration, u32) {
        let (start, mut echoes) = (std::time::Instant::now(), 0);
        for _ in 0..TRIPS {
            self.len = near.wake(self.now, &mut self.back[..self.len], &mut self.there, &mut echoes);
            self.len = far.wake(self.now, &mut self.there[..self.len], &mut self.back, &mut echoes);
        }
        (start.elapsed(), echoes)
    }
}

/// Both loops drive the same two connections, so they differ in neither state nor memory layout.
fn lone_message(provider: &Arc<dyn Provider>) {
    let config = connection::Config { protocols: [PROTOCOL].into_iter().collect(), ..Default::default() };
    let mut net = Net::new(2, 1, &node::Config::default(), &config, provider);
    net.keep(0, 1);
    net.wait(Duration::from_secs(1));
    let near = net.hosts[0].open(net.now, &peer(1), &[PROTOCOL]).expect("connected");
    net.wait(Duration::from_secs(1));
    let far = StreamId { connection: net.hosts[1].connection_to(&peer(0)).expect("connected"), ..near };
    net.hosts[0].stream(near).expect("open").write(&MESSAGE).expect("there is room");

    let mut wire = Wire { now: net.now, there: vec![0; TRANSMIT_BUFFER], back: vec![0; TRANSMIT_BUFFER], len: 0 };
    let [one, other] = &mut net.hosts[..] else { unreachable!() };
    let mut ends = [(one, near), (other, far)];
    let mut times = [Vec::new(), Vec::new()];
    for round in 0..if measures() { 1002 } else { 2 } {
        let on_host = wire.run(ends.each_mut().map(|(host, stream)| OnHost { host, stream: *stream }));
        let connections = ends.each_mut().map(|(host, stream)| host.connection(stream.connection).expect("open"));
        let by_hand = wire.run(connections.map(|connection| ByHand { connection, deadline: None }));
        // The first round is the warm-up.
        if round > 0 {
            assert_eq!([by_hand.1, on_host.1], [2 * TRIPS; 2]);
            times[0].push(by_hand.0);
            times[1].push(on_host.0);
        }
    }
    let [by_hand, on_host] = times.map(|mut times| {
        times.sort_unstable();
        times[times.len() / 2].as_nanos() as f64 / f64::from(TRIPS)
    });
    let percent = (on_host / by_hand - 1.0) * 100.0;
    println!(
        "{provider:?}, 100 bytes there and back: {by_hand:.0} ns by hand, {on_host:.0} ns on hosts, {percent:+.1} %"
    );
}

/// Prints time and heap for each connection of a hub, both ends included.
fn scale(peers: usize) {
    let provider: Arc<dyn Provider> = Arc::new(AwsLc);
    let mut star = Star::new(peers, &provider);
    let before = CountingAllocator::live_bytes();
    for (name, phase) in Star::PHASES {
        let start = std::time::Instant::now();
        assert_eq!(phase(&mut star), peers, "{name}");
        let micros = start.elapsed().as_secs_f64() * 1e6 / peers as f64;
        let bytes = (CountingAllocator::live_bytes() - before) / peers as isize;
        println!("{peers} connections, {name}: {micros:.1} µs and {bytes} bytes of heap each");
    }
}

fn main() {
    providers().iter().for_each(lone_message);
    if measures() { [1000, 10_000] } else { [1, 10] }.into_iter().for_each(scale);
}
