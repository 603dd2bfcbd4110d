//! What a connection costs in calls on its socket. Over tokio each call that does something is one system
//! call; one that finds nothing to do after a short read is none. `benches/count-socket-calls` counts the real
//! ones.

use std::{
    fmt, io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll},
    time::Duration,
};

use futures_util::{AsyncReadExt, AsyncWriteExt};
use septa_core::{Identity, Instant, Multiaddr, connection::DialSecurity};
use septa_driver::{
    Node,
    runtime::{Acceptor, BoxFuture, Runtime, Socket, SocketReader, SocketWriter, Timer},
};
use septa_sim::{LinkOptions, Order, Simulation};

use crate::{
    host::forward,
    world::{ECHO, echo},
};

#[derive(Default)]
pub(crate) struct Calls {
    connects: AtomicUsize,
    accepts: AtomicUsize,
    reads: AtomicUsize,
    /// Attempts to read, including those that found no input.
    pub(crate) looks: AtomicUsize,
    pub(crate) writes: AtomicUsize,
    /// The writes that were announced as the last of their socket.
    last_writes: AtomicUsize,
    pub(crate) timer_resets: AtomicUsize,
    /// Every write fails from now on; reads wait.
    pub(crate) broken: AtomicBool,
    /// Halves of sockets that exist.
    pub(crate) halves: AtomicUsize,
}

impl Calls {
    fn all(&self) -> [usize; 4] {
        [&self.connects, &self.accepts, &self.reads, &self.writes].map(|count| count.load(Relaxed))
    }
}

/// Counts calls that do something.
fn count<T>(outcome: Poll<T>, calls: &AtomicUsize) -> Poll<T> {
    calls.fetch_add(usize::from(outcome.is_ready()), Relaxed);
    outcome
}

/// A host whose sockets count.
pub(crate) struct Counting {
    pub(crate) host: Arc<dyn Runtime>,
    pub(crate) calls: Arc<Calls>,
}

impl fmt::Debug for Counting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.host.fmt(f)
    }
}

impl Runtime for Counting {
    forward!(now unix_time spawn spawn_blocking resolve seed provider resolve_txt udp);

    fn timer(&self) -> Box<dyn Timer> {
        Box::new(CountingTimer(self.host.timer(), self.calls.clone()))
    }

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        let (connecting, calls) = (self.host.connect(addr), self.calls.clone());
        Box::pin(async move {
            calls.connects.fetch_add(1, Relaxed);
            Ok(counting(connecting.await?, &calls))
        })
    }

    fn listen(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Acceptor>>> {
        let (listening, calls) = (self.host.listen(addr), self.calls.clone());
        Box::pin(async move {
            let acceptor = listening.await?;
            Ok(Box::new(CountingAcceptor { acceptor, calls }) as Box<dyn Acceptor>)
        })
    }
}

struct CountingTimer(Box<dyn Timer>, Arc<Calls>);

impl Timer for CountingTimer {
    fn reset(&mut self, deadline: Option<Instant>) {
        self.1.timer_resets.fetch_add(1, Relaxed);
        self.0.reset(deadline);
    }

    fn poll_expired(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.0.poll_expired(cx)
    }
}

struct CountingAcceptor {
    acceptor: Box<dyn Acceptor>,
    calls: Arc<Calls>,
}

impl Acceptor for CountingAcceptor {
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Socket>> {
        count(self.acceptor.poll_accept(cx), &self.calls.accepts).map_ok(|socket| counting(socket, &self.calls))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.acceptor.local_addr()
    }
}

fn counting(socket: Socket, calls: &Arc<Calls>) -> Socket {
    Socket {
        reader: Box::new(CountingReader(socket.reader, Half::new(calls))),
        writer: Box::new(CountingWriter(socket.writer, Half::new(calls))),
        ..socket
    }
}

struct Half(Arc<Calls>);

impl Half {
    fn new(calls: &Arc<Calls>) -> Self {
        calls.halves.fetch_add(1, Relaxed);
        Self(calls.clone())
    }
}

impl Drop for Half {
    fn drop(&mut self) {
        self.0.halves.fetch_sub(1, Relaxed);
    }
}

struct CountingReader(Box<dyn SocketReader>, Half);

impl SocketReader for CountingReader {
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        self.1.0.looks.fetch_add(1, Relaxed);
        count(self.0.poll_read(cx, buffer), &self.1.0.reads)
    }
}

struct CountingWriter(Box<dyn SocketWriter>, Half);

impl SocketWriter for CountingWriter {
    fn poll_write(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        if self.1.0.broken.load(Relaxed) {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        count(self.0.poll_write(cx, data), &self.1.0.writes)
    }

    fn poll_write_last(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.1.0.last_writes.fetch_add(1, Relaxed);
        self.poll_write(cx, data)
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        count(self.0.poll_shutdown(cx), &self.1.0.writes)
    }
}

/// Of both ends together, up to the first echoed byte. To be lowered whenever that becomes possible. Real
/// sockets need fewer reads, 13 calls in all: there, two writes in quick succession are one read.
const MOST: usize = 14;

#[test]
fn both_ends_need_few_socket_calls_up_to_the_first_echoed_byte() {
    let simulation = Arc::new(Simulation::new(1));
    let calls = Arc::new(Calls::default());
    let node = |seed: u8, name| {
        let runtime = Counting { host: simulation.host(name), calls: calls.clone() };
        let builder = Node::builder(Identity::from_ed25519_seed([seed; 32]));
        builder.build(Arc::new(runtime)).unwrap()
    };
    let (alice, bob) = (node(1, "alice"), node(2, "bob"));
    let addr = Multiaddr::from_socket_addr((simulation.ip(2), 4001).into());
    let spawner = simulation.clone();
    let counted = simulation.block_on(async {
        let mut streams = bob.accept(ECHO).unwrap();
        spawner.spawn("bob", async move { echo(streams.next().await.unwrap().stream).await });
        let connection = alice.connect_to(&bob.bind(&addr).await.unwrap()).await.unwrap();
        let mut stream = connection.open_stream(&[ECHO]).await.unwrap();
        stream.write_all(b"!").await.unwrap();
        stream.flush().await.unwrap();
        stream.read_exact(&mut [0]).await.unwrap();
        calls.all()
    });
    let counted @ [connects, accepts, ..] = counted.unwrap();
    println!("connects, accepts, reads, writes: {counted:?}");
    assert_eq!((connects, accepts), (1, 1));
    assert!(counted.iter().sum::<usize>() <= MOST, "{counted:?}");
}

#[test]
fn pings_and_pongs_of_a_short_connection_cost_no_write_of_their_own() {
    let simulation = Arc::new(Simulation::with_order(1, Order::Fifo));
    simulation.set_link(LinkOptions { latency: Duration::from_millis(1), ..LinkOptions::default() });
    let [(alice, of_alice), (bob, of_bob)] = [(1, "alice"), (2, "bob")].map(|(seed, name)| {
        let calls = Arc::new(Calls::default());
        let runtime = Counting { host: simulation.host(name), calls: calls.clone() };
        let builder = Node::builder(Identity::from_ed25519_seed([seed; 32]));
        (builder.build(Arc::new(runtime)).unwrap(), calls)
    });
    let addr = Multiaddr::from_socket_addr((simulation.ip(2), 4001).into());
    let exchange = simulation.block_on(async {
        let addr = bob.bind(&addr).await.unwrap();
        let mut streams = bob.accept(ECHO).unwrap();
        simulation.spawn("bob", async move {
            let mut stream = streams.next().await.unwrap().stream;
            stream.write_all(b"answer").await.unwrap();
            stream.finish().unwrap();
            stream.read_to_end(&mut Vec::new()).await.unwrap();
        });
        let connection = alice.connect_to(&addr).await.unwrap();
        let mut stream = connection.open_stream(&[ECHO]).await.unwrap();
        stream.write_all(b"question").await.unwrap();
        stream.finish().unwrap();
        stream.read_to_end(&mut Vec::new()).await.unwrap();
        connection.close(0);
        connection.closed().await;
    });
    exchange.unwrap();
    // Alice: the first and last message of the handshake, and the GoAway. Bob: his message, and the answer. Both shut
    // their sockets down.
    assert_eq!([&of_alice.writes, &of_bob.writes, &of_alice.last_writes].map(|count| count.load(Relaxed)), [4, 3, 1]);
}

#[test]
fn a_write_of_64_kib_leaves_at_once_in_one_call_and_a_smaller_one_waits_for_the_task() {
    for security in [DialSecurity::Noise, DialSecurity::Tls] {
        let (simulation, calls) = (Simulation::new(1), Arc::new(Calls::default()));
        simulation.set_link(LinkOptions { capacity: 1 << 20, ..LinkOptions::default() });
        let builder = |seed| Node::builder(Identity::from_ed25519_seed([seed; 32]));
        let counting = Counting { host: simulation.host("alice"), calls: calls.clone() };
        let alice = builder(1).dial_security(security).build(Arc::new(counting)).unwrap();
        let bob = builder(2).build(simulation.host("bob")).unwrap();
        let addr = Multiaddr::from_socket_addr((simulation.ip(2), 4001).into());
        let counts = simulation.block_on(async {
            let addr = bob.bind(&addr).await.unwrap();
            let _streams = bob.accept(ECHO).unwrap();
            let connection = alice.connect_to(&addr).await.unwrap();
            let mut stream = connection.open_stream(&[ECHO]).await.unwrap();
            stream.negotiated().await.unwrap();
            // The first pong waits until the application has run.
            simulation.sleep(Duration::from_nanos(1)).await;
            let mut counts = Vec::new();
            for len in [64 * 1024, 64 * 1024, 32 * 1024] {
                let before = calls.writes.load(Relaxed);
                stream.write_all(&vec![7; len]).await.unwrap();
                counts.push(calls.writes.load(Relaxed) - before);
            }
            counts
        });
        assert_eq!(counts.unwrap(), [1, 1, 0], "{security:?}");
    }
}
