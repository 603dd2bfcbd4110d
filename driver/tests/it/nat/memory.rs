//! What an unlimited relay holds when all of its 128 circuits are busy in both directions.

use std::{cell::Cell, time::Duration};

use futures_util::{
    AsyncReadExt, AsyncWriteExt,
    future::{join, join_all},
};
use septa_core::{
    connection,
    yamux::{self, MemoryLimits, MemoryPool},
};
use septa_driver::Stream;
use septa_nat::relay::wire::{Hop, Status};

use super::{Internet, SECOND, by_hand::Client, unlimited};

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;
const CIRCUITS: usize = 128;
/// For each direction a window, a send quota and the chunk that is being copied.
const PER_CIRCUIT: usize = 2 * (256 + 256 + 64) * KIB;
/// The first bytes fill the reader's window and the relay's send quota at once, which doubles each window once.
const FIRST_GROWTH: usize = 2 * CIRCUITS * 256 * KIB;
/// The send quota of the peers. It is small, because bytes that wait there count as the relay's.
const QUOTA: usize = 16 * KIB;

/// How the peers read: at most `bytes` of each stream, then nothing for `pause`. After `total` bytes, they stop.
#[derive(Clone, Copy)]
struct Reading {
    bytes: usize,
    pause: Duration,
    total: usize,
}

/// The relay's memory in bytes, once nothing moves any more.
#[derive(Debug)]
struct Held {
    /// The data that has left its writer and has not reached its reader.
    data: usize,
    /// The credit by which windows have grown.
    lent: usize,
}

fn config(yamux: yamux::Config) -> connection::Config {
    connection::Config { yamux: yamux.into(), ..connection::Config::default() }
}

/// Writes without end, and counts the bytes that are written and not read.
async fn keep_busy(
    internet: &Internet,
    stream: &mut Stream,
    reading: Reading,
    unread: &Cell<usize>,
    done: &Cell<usize>,
) {
    let (mut reader, mut writer) = stream.split();
    let write = async {
        loop {
            let written = writer.write(&[7; QUOTA]).await.unwrap();
            unread.set(unread.get() + written);
        }
    };
    let read = async {
        for _ in 0..reading.total / reading.bytes {
            reader.read_exact(&mut vec![0; reading.bytes]).await.unwrap();
            unread.set(unread.get() - reading.bytes);
            internet.sleep(reading.pause).await;
        }
        done.set(done.get() + 1);
    };
    join(write, read).await;
}

fn measure(reading: Reading, limits: MemoryLimits) -> Held {
    Internet::run(async |internet| {
        // The peers' windows do not grow, so what they hold is known.
        let of_peers =
            config(yamux::Config { send_quota: QUOTA, max_window: yamux::INITIAL_WINDOW, ..yamux::Config::default() });
        let (pool, peers_pool) = (MemoryPool::new(limits), of_peers.yamux.memory.clone());
        let of_relay = config(yamux::Config { memory: pool.clone(), ..yamux::Config::default() });
        let relay = internet.public(|node| node.serve_relay(unlimited()).connection_config(of_relay)).await;
        let client = || Client::new(internet, &relay, |node| node.connection_config(of_peers.clone()));
        let mut streams = Vec::new();
        for _ in 0..CIRCUITS / 16 {
            let (source, mut target) = (client().await, client().await);
            for _ in 0..16 {
                streams.extend(source.circuit_to(&mut target).await);
            }
        }

        let (unread, done) = (Cell::new(0), Cell::new(0));
        let busy = join_all(streams.iter_mut().map(|stream| keep_busy(internet, stream, reading, &unread, &done)));
        assert!(internet.within(12 * SECOND, busy).await.is_none());
        assert_eq!(done.get(), 2 * CIRCUITS, "some readers have not got their bytes");
        let held = Held { data: unread.get() - peers_pool.used() - 2 * CIRCUITS * QUOTA, lent: pool.lent() };
        println!("{} KiB a circuit, {} KiB of them lent", held.data / CIRCUITS / KIB, held.lent / CIRCUITS / KIB);
        assert!(held.data >= CIRCUITS * MIB * 3 / 4, "the circuits are not full: {held:?}");
        assert!(held.data <= CIRCUITS * PER_CIRCUIT + held.lent, "{held:?}");

        let (source, mut target) = (client().await, client().await);
        let refused = source.ask(Hop::Connect(target.host.peer_id())).await.0;
        assert_eq!(refused.status, Status::RESOURCE_LIMIT_EXCEEDED);
        streams.drain(..2).for_each(|mut stream| stream.reset(0));
        internet.sleep(SECOND).await;
        source.circuit_to(&mut target).await;
        streams.iter_mut().for_each(|stream| stream.reset(0));
        held
    })
}

#[test]
fn windows_double_at_most_once_if_peers_never_read() {
    let held = measure(Reading { bytes: 1, pause: SECOND, total: 0 }, MemoryLimits::default());
    assert!(held.lent <= FIRST_GROWTH, "{held:?}");
}

#[test]
fn windows_double_at_most_once_if_peers_read_slowly() {
    let held = measure(Reading { bytes: 16 * KIB, pause: SECOND / 8, total: MIB }, MemoryLimits::default());
    assert!(held.lent <= FIRST_GROWTH, "{held:?}");
}

#[test]
fn the_pool_bounds_the_windows_if_peers_read_fast_and_then_stop() {
    let limits = MemoryLimits { window_loans: FIRST_GROWTH + 16 * MIB, ..MemoryLimits::default() };
    let held = measure(Reading { bytes: 64 * KIB, pause: Duration::ZERO, total: MIB }, limits);
    assert_eq!(held.lent, limits.window_loans);
}
