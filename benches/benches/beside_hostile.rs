//! Measures how much throughput an honest connection keeps while a hostile peer attacks the node.
//!
//! One node, on tokio with two workers, receives bulk data from an honest peer over loopback TCP. Rounds with and
//! without an attacker alternate, and their medians are compared. The attacker is a thread of the same process and
//! competes for the two cores, so the figures understate the node's performance. It redials whenever it is
//! disconnected, up to a hundred times a second.
#![allow(clippy::disallowed_methods, reason = "a benchmark reads the clock and runs threads")]

use std::{
    error::Error,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use futures_util::{AsyncReadExt, AsyncWriteExt};
use septa_core::{
    ExpectedPeer, ProtocolId, Seed,
    connection::YAMUX,
    noise::{Handshake, RECORD_OVERHEAD, Sealer},
    testing::{credentials, identity},
    yamux::raw::{DATA, NONE, PING, RST, SYN, WINDOW_UPDATE, header},
};
use septa_driver::{Connection, Node, node::IncomingStreams};
use septa_tokio::TokioRuntime;

const SINK: ProtocolId = ProtocolId::from_static("/bench/sink/1");
const ROUNDS: usize = 9;
const BYTES: usize = 16 << 20;
/// Bytes that the attacker seals into one record.
const BODY: usize = 12 * 1000;
const HELLO: &[u8] = b"\x13/multistream/1.0.0\n\x07/noise\n";

type Attack = fn(SocketAddr, &AtomicBool) -> Result<(), Box<dyn Error>>;

const ATTACKS: [(&str, Attack); 9] = [
    ("random bytes", random_bytes),
    ("oversized lengths", |to, stop| repeat(to, stop, b"\x13/multistream/1.0.0\n\x07/noise\n\xff\xff")),
    ("stops after the greeting", stopping),
    ("ping flood", |to, stop| frames(to, stop, |n| header(PING, SYN, 0, n))),
    ("SYN flood", |to, stop| frames(to, stop, |n| header(WINDOW_UPDATE, SYN, 2 * n + 1, 0))),
    ("RST storm", |to, stop| {
        frames(to, stop, |n| header(WINDOW_UPDATE, if n % 2 == 0 { SYN } else { RST }, (n | 1) + 2, 0))
    }),
    ("window overflow", |to, stop| {
        frames(to, stop, |n| header(WINDOW_UPDATE, if n == 0 { SYN } else { NONE }, 1, u32::MAX))
    }),
    ("empty frames", |to, stop| frames(to, stop, |n| header(DATA, if n == 0 { SYN } else { NONE }, 1, 0))),
    ("data for no stream", |to, stop| frames(to, stop, |_| header(DATA, NONE, 7, 1 << 20))),
];

fn main() -> Result<(), Box<dyn Error>> {
    let rounds = if septa_benches::measures() { ROUNDS } else { 1 };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let node = runtime.block_on(async { new_node(2) })?;
    let honest = runtime.block_on(async { new_node(1) })?;
    runtime.spawn(discard(node.accept(SINK)?));
    let address = runtime.block_on(node.bind("/ip4/127.0.0.1/tcp/0"))?;
    let socket = address.socket_addr().ok_or("a TCP address")?;
    let connection = runtime.block_on(honest.connect_to(&address))?;
    runtime.block_on(bulk(&connection))?;
    for (name, attack) in ATTACKS {
        let (mut alone, mut beside) = (Vec::new(), Vec::new());
        let dialed = AtomicUsize::new(0);
        for _ in 0..rounds {
            alone.push(runtime.block_on(bulk(&connection))?);
            beside.push(under_attack(socket, attack, &dialed, || runtime.block_on(bulk(&connection)))?);
        }
        let [alone, beside] = [alone, beside].map(median);
        println!(
            "{name:26} {:4.0} MB/s alone, {:4.0} beside {} attacks: {:3.0} % kept",
            rate(alone),
            rate(beside),
            dialed.load(Ordering::Relaxed),
            100.0 * rate(beside) / rate(alone)
        );
    }
    if let Some(reason) = connection.close_reason() {
        return Err(format!("the honest connection was lost: {reason}").into());
    }
    runtime.block_on(honest.shutdown_gracefully(Duration::from_secs(1)))?;
    Ok(())
}

fn new_node(number: u8) -> Result<Node, Box<dyn Error>> {
    Ok(Node::builder(identity(number)).build(Arc::new(TokioRuntime::current()?))?)
}

async fn discard(mut streams: IncomingStreams) {
    while let Some(mut inbound) = streams.next().await {
        tokio::spawn(async move {
            let mut buffer = vec![0; 64 * 1024];
            while let Ok(1..) = inbound.stream.read(&mut buffer).await {}
            let _ = inbound.stream.close().await;
        });
    }
}

/// Sends [`BYTES`] on a new stream and waits until the other end has read them all.
async fn bulk(connection: &Connection) -> Result<Duration, Box<dyn Error>> {
    let start = Instant::now();
    let mut stream = connection.open_stream(&[SINK]).await?;
    let data = vec![7; 64 * 1024];
    for _ in 0..BYTES / data.len() {
        stream.write_all(&data).await?;
    }
    stream.close().await?;
    let end = stream.read(&mut [0]).await?;
    assert_eq!(end, 0, "the sink sends nothing");
    Ok(start.elapsed())
}

fn under_attack<T>(to: SocketAddr, attack: Attack, dialed: &AtomicUsize, work: impl FnOnce() -> T) -> T {
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !stop.load(Ordering::Relaxed) {
                dialed.fetch_add(1, Ordering::Relaxed);
                // The attacker is expected to be disconnected.
                let _ = attack(to, &stop);
                std::thread::sleep(Duration::from_millis(10));
            }
        });
        let result = work();
        stop.store(true, Ordering::Relaxed);
        result
    })
}

fn random_bytes(to: SocketAddr, stop: &AtomicBool) -> Result<(), Box<dyn Error>> {
    let mut bytes = vec![0; BODY];
    Seed::from_bytes([5; 32]).public_stream().fill(&mut bytes);
    repeat(to, stop, &bytes)
}

fn repeat(to: SocketAddr, stop: &AtomicBool, bytes: &[u8]) -> Result<(), Box<dyn Error>> {
    let mut socket = dial(to)?;
    while !stop.load(Ordering::Relaxed) {
        socket.write_all(bytes)?;
    }
    Ok(())
}

/// Opens connections and stalls each one after sending `HELLO`.
fn stopping(to: SocketAddr, stop: &AtomicBool) -> Result<(), Box<dyn Error>> {
    let mut held = Vec::new();
    while !stop.load(Ordering::Relaxed) && held.len() < 256 {
        let mut socket = dial(to)?;
        socket.write_all(HELLO)?;
        held.push(socket);
    }
    while !stop.load(Ordering::Relaxed) {
        std::thread::sleep(Duration::from_millis(1));
    }
    Ok(())
}

/// Completes the handshake, then keeps sending frames. `make(n)` builds the n-th frame.
fn frames(to: SocketAddr, stop: &AtomicBool, make: impl Fn(u32) -> [u8; 12]) -> Result<(), Box<dyn Error>> {
    let (mut socket, mut sealer) = handshake(to)?;
    let mut record = vec![0; BODY + RECORD_OVERHEAD];
    let mut n = 0;
    while !stop.load(Ordering::Relaxed) {
        for place in record[2..2 + BODY].as_chunks_mut().0 {
            *place = make(n);
            n += 1;
        }
        sealer.seal_in_place(&mut record, BODY)?;
        socket.write_all(&record)?;
    }
    Ok(())
}

fn dial(to: SocketAddr) -> std::io::Result<TcpStream> {
    let socket = TcpStream::connect(to)?;
    socket.set_write_timeout(Some(Duration::from_millis(100)))?;
    socket.set_read_timeout(Some(Duration::from_secs(1)))?;
    Ok(socket)
}

fn handshake(to: SocketAddr) -> Result<(TcpStream, Sealer), Box<dyn Error>> {
    let mut socket = dial(to)?;
    let mut seed = Seed::from_bytes([3; 32]);
    let mut handshake = Handshake::initiator(credentials(3), ExpectedPeer::Any, &[YAMUX], seed.child("attacker"));
    socket.write_all(HELLO)?;
    let mut greeting = vec![0; HELLO.len()];
    socket.read_exact(&mut greeting)?;
    let mut buffer = [0; 1024];
    loop {
        let n = handshake.poll_transmit(&mut buffer);
        socket.write_all(&buffer[..n])?;
        handshake = match handshake.finish() {
            Ok(finished) => return Ok((socket, finished.sealer)),
            Err(unfinished) => unfinished,
        };
        let n = socket.read(&mut buffer)?;
        if n == 0 {
            return Err("the node closed".into());
        }
        handshake.handle_recv(&buffer[..n])?;
    }
}

fn median(mut rounds: Vec<Duration>) -> Duration {
    rounds.sort();
    rounds[rounds.len() / 2]
}

fn rate(round: Duration) -> f64 {
    BYTES as f64 / round.as_secs_f64() / 1e6
}
