//! What connections cost in heap, counted by the allocator and not by themselves.

use std::{net::Ipv4Addr, sync::Arc, time::Duration};

use septa_benches::{Bulk, CountingAllocator};
use septa_core::{
    Connection, ProtocolId, Role,
    connection::Config,
    crypto::Provider,
    testing::{Pair, PairConfig, RawPeer},
    yamux::{INITIAL_WINDOW, raw},
};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

const BULK: ProtocolId = ProtocolId::from_static("/bench/bulk/1");

fn serving() -> Config {
    Config { protocols: [BULK].into_iter().collect(), ..Config::default() }
}

fn open_pair() -> Pair {
    Pair::open(PairConfig { dialer: serving(), listener: serving(), ..PairConfig::default() })
}

/// Heap bytes freed when `connection` is dropped: what it held.
fn heap_of(connection: Connection) -> isize {
    let before = CountingAllocator::live_bytes();
    drop(connection);
    before - CountingAllocator::live_bytes()
}

#[test]
fn an_idle_connection_holds_at_most_four_kibibytes() {
    let mut pair = open_pair();
    pair.run_for(Duration::from_secs(60));
    let Pair { dialer, listener, .. } = pair;
    for side in [dialer, listener] {
        let claimed = side.connection.memory_used();
        let held = heap_of(side.connection);
        println!("idle connection: {held} bytes of heap, {claimed} claimed");
        assert!(held > 0 && held <= 4096, "{held}");
    }
}

#[test]
fn a_connection_that_was_busy_is_small_again_when_it_is_idle() {
    let mut bulk = Bulk::default();
    bulk.transfer(8 << 20);
    let mut pair = bulk.end();
    pair.run_for(Duration::from_secs(60));
    let Pair { dialer, listener, .. } = pair;
    for side in [dialer, listener] {
        let held = heap_of(side.connection);
        println!("idle after 8 MiB: {held} bytes of heap");
        assert!(held <= 4096, "{held}");
    }
}

#[test]
fn in_steady_state_only_receive_blocks_are_allocated() {
    let mut bulk = Bulk::default();
    bulk.transfer(4 << 20);
    let before = CountingAllocator::allocations();
    let records = bulk.transfer(16 << 20);
    let allocations = CountingAllocator::allocations() - before;
    let per_record = allocations as f64 / records as f64;
    println!("{allocations} allocations for {records} records of 16 KiB: {per_record:.3} each");
    assert!(per_record <= 1.05, "{per_record}");
}

#[test]
fn no_hostile_peer_makes_a_connection_hold_more_than_its_budget() {
    // The peer answers no ping, so its windows do not grow.
    let guaranteed = Config::default().yamux.max_streams * INITIAL_WINDOW as usize;
    let budget = isize::try_from(guaranteed).unwrap();
    let slack = 64 * 1024;
    let before = CountingAllocator::live_bytes();
    let mut peer = RawPeer::new(Role::Listener, serving());
    peer.upgrade();
    let mut most = 0;
    let body = vec![b'x'; 32 * 1024];
    // Every stream that is granted, each filled to its window, and then as many again.
    for stream in 0..512_u32 {
        let id = 1 + 2 * stream;
        peer.send(&raw::header(raw::DATA, raw::SYN, id, 35));
        peer.send(b"\x13/multistream/1.0.0\n\x0e/bench/bulk/1\n");
        if !peer.connection.is_open() {
            break;
        }
        for _ in 0..7 {
            peer.send(&raw::header(raw::DATA, raw::NONE, id, u32::try_from(body.len()).unwrap()));
            peer.send(&body);
        }
        most = most.max(CountingAllocator::live_bytes() - before);
        drop(peer.receive());
    }
    println!("most heap held under a flood of full streams: {most} bytes of {budget}");
    assert!(most > budget / 2, "the flood must come near the budget: {most}");
    assert!(most <= budget + budget / 8 + slack, "{most} of {budget}");
}

/// The figure of `docs/reference/limits.md`.
#[test]
fn a_flood_of_forged_first_packets_holds_under_two_mebibytes_and_a_peer_gets_in() {
    use septa_quic::testing::{Datagram, Net, host, peer};

    let provider: Arc<dyn Provider> = Arc::new(septa_core::crypto::AwsLc);
    let mut net = Net::new(2, &Config::default(), &provider);
    let packets = Vec::from_iter((1..=100).map(|seed| {
        net.hosts[0] = host(0, seed, &Config::default(), &provider);
        net.dial(0, 1);
        net.step();
        net.in_flight.remove(0)
    }));
    net.hosts[0] = host(0, 0, &Config::default(), &provider);
    let (before, mut most) = (CountingAllocator::live_bytes(), 0);
    // 25 s, so that places expire and are taken again. Each source is new.
    for round in 0..2500_u32 {
        let forge = |number: u32| Datagram {
            from: (Ipv4Addr::from_bits(0x0b00_0001 + (number << 8)), 4001).into(),
            ..packets[number as usize % packets.len()].clone()
        };
        net.in_flight.splice(0..0, (round * 8..round * 8 + 8).map(forge));
        if round == 1200 {
            net.dial(0, 1);
        }
        net.step();
        net.events[1].clear();
        most = most.max(CountingAllocator::live_bytes() - before);
        assert_eq!(net.hosts[1].connection_to(&peer(0)).is_some(), round >= 1205, "{round}");
    }
    println!("20,000 forged packets: {most} bytes of heap");
    assert!(most < 2 << 20, "{most}");
}

#[test]
fn an_idle_connection_over_quic_holds_at_most_sixty_four_kibibytes() {
    let mut net = septa_quic::testing::Net::new(3, &Config::default(), &(Arc::new(septa_core::crypto::AwsLc) as _));
    // A socket's first connection also allocates the buffer that all of them share.
    [0, 1].into_iter().for_each(|host| net.dial(host, 2));
    net.run(Duration::from_secs(60), |_| false);
    let before = CountingAllocator::live_bytes();
    net.dial(0, 1);
    assert!(!net.run(Duration::from_secs(60), |_| false) && net.connection(1, 0).is_some());
    let each = (CountingAllocator::live_bytes() - before) / 2;
    println!("idle connection over QUIC: {each} bytes of heap");
    assert!(each <= 64 * 1024, "{each}");
}
