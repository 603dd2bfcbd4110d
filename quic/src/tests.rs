//! Hosts in memory, at the limits of an endpoint.

mod migration;
mod send_window;
mod streams;
mod windows;

use std::{collections::VecDeque, net::SocketAddr, sync::Arc, time::Duration};

use septa_core::{
    connection::{CloseReason, Config, ReadError, StreamId, WriteError, codes},
    crypto::{Provider, RustCrypto},
    host::{Datagrams, Event},
    node,
    quic::{BASE_WINDOW, STREAM_WINDOW},
    yamux::{self, MemoryLimits, MemoryPool},
};
use septa_tls::testing::fuzz::Clear;

use crate::{
    keys,
    testing::{Datagram, LATENCY, Net, PROTOCOL, host, socket},
    unproven::{MAX_UNPROVEN, MAX_UNPROVEN_PER_NETWORK, MEMORY},
};

const SECOND: Duration = Duration::from_secs(1);

fn real() -> Arc<dyn Provider> {
    Arc::new(RustCrypto)
}

fn connect(net: &mut Net, from: usize, to: usize) -> Duration {
    let start = net.now;
    net.dial(from, to);
    assert!(net.run(SECOND, |net| net.connection(from, to).is_some()));
    let took = net.now.saturating_duration_since(start);
    assert!(net.run(SECOND, |net| net.connection(to, from).is_some()));
    took
}

fn connected(config: &Config) -> Net {
    let mut net = Net::new(2, config, &(Arc::new(Clear) as _));
    connect(&mut net, 0, 1);
    net
}

fn close_reason(net: &Net, host: usize) -> Option<CloseReason> {
    net.events[host].iter().find_map(|event| match event {
        Event::Node(node::Event::Closed { reason, .. }) => Some(reason.clone()),
        _ => None,
    })
}

/// Opens a stream from the first host, and returns its id once the second has accepted it.
fn stream(net: &mut Net) -> StreamId {
    let now = net.now;
    let id = net.connection(0, 1).unwrap().open(now, &[PROTOCOL]).unwrap();
    assert!(net.run(SECOND, |net| net.connection(1, 0).unwrap().accept() == Some(id)));
    id
}

/// First packets for the second host, each of another connection.
fn first_packets(count: u8) -> Vec<Datagram> {
    let mut net = Net::new(1, &Config::default(), &real());
    let packet = |seed| {
        net.hosts[0] = host(0, seed, &Config::default(), &real());
        net.dial(0, 1);
        net.step();
        net.in_flight.remove(0)
    };
    (1..=count).map(packet).collect()
}

#[test]
fn a_host_takes_a_write_beyond_the_send_quota_whole() {
    let mut config = Config::default();
    Arc::make_mut(&mut config.yamux).send_quota = 1000;
    let mut net = connected(&config);
    let id = stream(&mut net);
    let [outbound, inbound] = [(0, 1), (1, 0)].map(|(from, to)| {
        let connection = net.hosts[from].connection_to(&net.hosts[to].peer_id()).unwrap();
        septa_core::host::StreamId { connection, stream: id }
    });

    net.hosts[0].write(outbound, [7; 5000]).unwrap();
    assert_eq!(net.hosts[0].write(outbound, [8]), Err(WriteError::Blocked));
    net.hosts[0].stream(outbound).unwrap().finish().unwrap();

    let mut received = Vec::new();
    assert!(net.run(SECOND, |net| net.hosts[1].read_available(inbound, &mut received).unwrap()));
    assert_eq!(received, [7; 5000]);
}

/// RFC 9001, appendix A.4.
#[test]
fn the_tag_of_a_retry_packet_is_that_of_the_rfc() {
    let [first, packet] =
        ["8394c8f03e515708", "ff000000010008f067a5502a4262b5746f6b656e"].map(|it| hex::decode(it).unwrap());
    assert_eq!(hex::encode(keys::retry_tag(&RustCrypto, &first, &[&packet])), "04a265ba2eff4d829058fb3f0f2496ba");
}

#[test]
fn a_dial_takes_one_round_trip_and_the_same_seeds_send_the_same_bytes() {
    let run = || {
        let (mut net, mut sent) = (Net::new(2, &Config::default(), &real()), Vec::new());
        net.dial(0, 1);
        net.run(20 * SECOND, |net| {
            sent.extend(net.in_flight.iter().map(|datagram| (net.now, datagram.clone())));
            false
        });
        sent
    };
    assert!(run().len() > 10 && run() == run());
    // The first step sends the first packet.
    assert_eq!(connect(&mut Net::new(2, &Config::default(), &real()), 0, 1), LATENCY + 2 * LATENCY);
}

#[test]
fn forged_first_packets_take_few_places_and_cost_others_one_round_trip() {
    let packets = first_packets(3 * MAX_UNPROVEN as u8);
    let from_many = |number| SocketAddr::from(([10, 1, number, 1], 1));
    let from_one = |number| SocketAddr::from(([10, 0, 0, number], 1));
    for (source, places) in [(from_many as fn(_) -> _, MAX_UNPROVEN), (from_one, MAX_UNPROVEN_PER_NETWORK)] {
        let mut net = Net::new(3, &Config::default(), &real());
        net.in_flight.extend(
            packets.iter().zip(2..).map(|(packet, number)| Datagram { from: source(number), ..packet.clone() }),
        );
        net.step();
        assert_eq!(net.hosts[1].node().stats().pending_inbound, places);
        let retries = net.in_flight.iter().filter(|datagram| datagram.data[0] & 0xf0 == 0xf0);
        assert_eq!(retries.filter(|retry| retry.data.len() < 200).count(), packets.len() - places);
        assert_eq!(connect(&mut net, 0, 1), LATENCY + 4 * LATENCY);

        net.run(MEMORY + SECOND, |_| false);
        assert_eq!((net.hosts[1].node().stats().pending_inbound, net.hosts[1].node().stats().bans), (0, 0));
        assert_eq!(connect(&mut net, 2, 1), LATENCY + 2 * LATENCY);
    }
}

#[test]
fn a_late_copy_of_a_packet_that_got_a_retry_starts_no_handshake() {
    let packets = first_packets(MAX_UNPROVEN_PER_NETWORK as u8 + 1);
    let mut net = Net::new(2, &Config::default(), &real());
    net.in_flight.extend_from_slice(&packets);
    net.run(MEMORY + SECOND, |_| false);

    net.in_flight.extend(packets.last().cloned());
    net.step();
    assert_eq!(net.hosts[1].node().stats().pending_inbound, 0);
}

#[test]
fn a_dialer_that_pauses_beyond_the_handshake_timeout_is_not_blamed() {
    // quinn itself drops three in four of the late packets, whose reserved bits it decrypts with the wrong key.
    for seed in 0..8 {
        let mut net = Net::new(2, &Config::default(), &real());
        net.hosts[1] = host(1, seed, &Config::default(), &real());
        net.dial(1, 0);
        net.step();
        net.step();
        let unread = std::mem::take(&mut net.in_flight);
        let paused = net.hosts.pop().unwrap();
        net.run(12 * SECOND, |_| false);
        assert_eq!(close_reason(&net, 0), Some(CloseReason::UpgradeTimeout));

        net.events[0].clear();
        net.hosts.push(paused);
        net.in_flight = unread;
        net.run(SECOND / 2, |_| false);
        assert_eq!(close_reason(&net, 0), None);
    }
}

#[test]
fn a_restart_at_any_point_of_a_handshake_blames_neither_end() {
    let crowd = first_packets(MAX_UNPROVEN_PER_NETWORK as u8);
    for (needs_retry, steps) in [false, true].into_iter().flat_map(|retry| (0..7).map(move |steps| (retry, steps))) {
        let mut net = Net::new(2, &Config::default(), &real());
        net.hosts[0] = host(0, 9, &Config::default(), &real());
        if needs_retry {
            net.in_flight.extend_from_slice(&crowd);
        }
        net.dial(0, 1);
        for _ in 0..steps {
            net.step();
        }

        net.hosts[1].shutdown_gracefully(net.now, Duration::ZERO);
        net.step();
        net.hosts[1] = host(1, 9, &Config::default(), &real());
        net.run(SECOND, |_| false);
        for event in net.events.iter().flatten() {
            let is_blame = matches!(event, Event::Node(node::Event::Closed { reason: CloseReason::Protocol(_), .. }));
            assert!(!is_blame, "after {steps} steps: {event:?}");
        }
    }
}

#[test]
fn a_damaged_first_packet_is_dropped_and_its_copy_starts_the_handshake() {
    let packet = first_packets(1).remove(0);
    let mut damaged = packet.clone();
    damaged.data[100] ^= 1;

    let mut net = Net::new(2, &Config::default(), &real());
    net.in_flight.extend([damaged, packet]);
    net.step();
    assert_eq!(close_reason(&net, 1), None);
    assert_eq!(net.hosts[1].node().stats().pending_inbound, 1);
}

#[test]
fn replies_that_wait_for_a_poll_are_limited() {
    let (mut net, packet) =
        (Net::new(2, &Config::default(), &real()), first_packets(MAX_UNPROVEN_PER_NETWORK as u8 + 1));
    let last = packet.last().unwrap();
    for Datagram { from, to, data } in packet.iter().chain(std::iter::repeat_n(last, 1000)) {
        net.hosts[1].handle_datagrams(net.now, &Datagrams::new(*to, *from, data.len()), data);
    }
    net.step();
    assert_eq!(net.in_flight.iter().filter(|datagram| datagram.data[0] & 0xf0 == 0xf0).count(), 256);
}

#[test]
fn a_restarted_peer_is_noticed_at_the_next_packet_and_a_silent_one_by_its_silence() {
    // `Clear` would take the reset for a packet.
    let mut restarted = Net::new(2, &Config::default(), &real());
    connect(&mut restarted, 0, 1);
    let id = stream(&mut restarted);
    restarted.hosts[1] = host(1, 9, &Config::default(), &real());
    restarted.connection(0, 1).unwrap().stream(id).write(&[0; 100]).unwrap();
    assert!(restarted.run(SECOND, |net| close_reason(net, 0).is_some()));
    assert_eq!(close_reason(&restarted, 0), Some(CloseReason::Io));

    let mut net = connected(&Config::default());
    assert!(!net.run(180 * SECOND, |net| close_reason(net, 0).is_some()));
    net.hosts.pop();
    assert!(net.run(45 * SECOND, |net| close_reason(net, 0).is_some()));
    assert_eq!(close_reason(&net, 0), Some(CloseReason::KeepAliveTimeout));
}

#[test]
fn a_lost_packet_holds_up_only_its_own_stream() {
    let mut net = connected(&Config::default());
    let ids = [stream(&mut net), stream(&mut net)];
    net.run(SECOND, |_| false);
    for id in ids {
        net.in_flight.clear();
        net.connection(0, 1).unwrap().stream(id).write(b"x").unwrap();
        net.step();
    }
    net.step();
    let read = |net: &mut Net, id| net.connection(1, 0).unwrap().stream(id).read(&mut [0; 9]);
    assert_eq!(ids.map(|id| read(&mut net, id)), [Err(ReadError::Blocked), Ok(1)]);
    assert!(net.run(SECOND, |net| read(net, ids[0]) == Ok(1)));
}

#[test]
fn unread_data_is_limited_by_the_window_and_the_loans_of_the_pool() {
    const STREAMS: usize = 6;
    for loans in [0, 2 * STREAM_WINDOW as usize] {
        let memory = MemoryPool::new(MemoryLimits { window_loans: loans, ..MemoryLimits::default() });
        let yamux = Arc::new(yamux::Config { memory: memory.clone(), ..Default::default() });
        let (quota, mut net) = (yamux.send_quota, connected(&Config { yamux, ..Config::default() }));
        let (ids, mut written) = ([(); STREAMS].map(|()| stream(&mut net)), 0);
        net.run(5 * SECOND, |net| {
            written +=
                ids.iter().flat_map(|id| net.connection(0, 1).unwrap().stream(*id).write(&[0; 65_536])).sum::<usize>();
            false
        });
        // Each stream has a queue at each end, and the peer announces credit in steps.
        let most = STREAMS * (quota + yamux::INITIAL_WINDOW as usize) + BASE_WINDOW + loans;
        assert!((most - (BASE_WINDOW + loans) / 4..=most).contains(&written), "{written} of {most}");
        assert_eq!(memory.lent(), loans);
    }
}

#[test]
fn unread_streams_do_not_block_another_while_the_pool_lends() {
    let mut net = connected(&Config::default());
    let (unread, id) = ([(); 6].map(|()| stream(&mut net)), stream(&mut net));
    net.run(5 * SECOND, |net| {
        unread.iter().for_each(|id| _ = net.connection(0, 1).unwrap().stream(*id).write(&[0; 65_536]));
        false
    });
    let mut read = 0;
    assert!(net.run(30 * SECOND, |net| {
        let _ = net.connection(0, 1).unwrap().stream(id).write(&[0; 16_384]);
        read += net.connection(1, 0).unwrap().stream(id).read(&mut [0; 65_536]).unwrap_or(0);
        read > 5 * BASE_WINDOW
    }));
}

#[test]
fn a_stream_that_the_peer_has_aborted_cannot_be_finished() {
    let mut net = connected(&Config::default());
    let id = stream(&mut net);
    net.connection(0, 1).unwrap().stream(id).write(&[0; 50_000]).unwrap();
    net.connection(1, 0).unwrap().stream(id).reset(0);
    net.run(SECOND, |_| false);
    let mut near = net.connection(0, 1).unwrap().stream(id);
    assert_eq!([near.flushed(), near.finish()], [Err(WriteError::Reset(0)), Err(WriteError::Reset(0))]);
}

/// Closes a connection with much data under way, on a line that carries a datagram in each `period` of steps.
fn close_on_slow_line(period: u32) -> (Net, usize, Duration) {
    let mut net = connected(&Config::default());
    let (id, start, mut line) = (stream(&mut net), net.now, VecDeque::new());
    let mut near = net.connection(0, 1).unwrap().stream(id);
    assert_eq!((near.write(&[0; 60_000]), near.finish()), (Ok(60_000), Ok(())));
    net.connection(0, 1).unwrap().close(start, 0);
    let (mut read, mut steps) = (0, 0);
    net.run(60 * SECOND, |net| {
        line.extend(net.in_flight.extract_if(.., |datagram| datagram.from == socket(0)));
        steps += 1;
        // With nothing in flight, time would jump.
        net.in_flight.push(Datagram { from: socket(9), to: socket(9), data: Vec::new() });
        net.in_flight.extend((steps % period == 0).then(|| line.pop_front()).flatten());
        read += net.connection(1, 0).and_then(|it| it.stream(id).read(&mut [0; 65_536]).ok()).unwrap_or(0);
        close_reason(net, 0).is_some()
    });
    let took = net.now.saturating_duration_since(start);
    (net, read, took)
}

#[test]
fn a_close_waits_while_the_peer_acknowledges_data() {
    let steps = |time: u64| (Duration::from_millis(time).as_micros() / LATENCY.as_micros()) as u32;
    let (net, read, took) = close_on_slow_line(steps(50));
    assert!(read == 60_000 && took > 2 * SECOND, "{read}, {took:?}");
    assert_eq!(close_reason(&net, 0), Some(CloseReason::Local));

    let (net, read, took) = close_on_slow_line(steps(300));
    assert!(read == 60_000 && took > 12 * SECOND, "{read}, {took:?}");
    assert_eq!(close_reason(&net, 0), Some(CloseReason::Local));
}

#[test]
fn the_peer_learns_of_a_close_although_the_congestion_window_is_full() {
    let mut net = connected(&Config::default());
    let (id, now) = (stream(&mut net), net.now);
    net.connection(0, 1).unwrap().stream(id).write(&[0; 60_000]).unwrap();
    net.connection(0, 1).unwrap().close(now, codes::connection::GATED);
    assert!(net.run(2 * SECOND, |net| {
        net.in_flight.retain(|datagram| datagram.from == socket(0));
        close_reason(net, 1).is_some()
    }));
    assert_eq!(close_reason(&net, 1), Some(CloseReason::Remote { code: codes::connection::GATED }));
}

#[test]
fn a_stream_that_the_peer_has_stopped_can_be_finished_unless_data_was_dropped() {
    for (len, outcome) in [(0, Ok(())), (1, Err(WriteError::Reset(0)))] {
        let mut net = connected(&Config::default());
        let id = stream(&mut net);
        let mut far = net.connection(1, 0).unwrap().stream(id);
        far.finish().unwrap();
        far.stop(0);
        // The end is acknowledged first, and then the stop leaves.
        assert!(net.run(SECOND, |net| net.connection(0, 1).unwrap().stream(id).read(&mut [0]) == Ok(0)));
        net.run(SECOND, |net| {
            let mut near = net.connection(0, 1).unwrap().stream(id);
            matches!(near.write(&[0; 1][..len]), Err(WriteError::Reset(_)))
        });
        let mut near = net.connection(0, 1).unwrap().stream(id);
        assert_eq!((near.lost(), near.flushed(), near.finish()), (WriteError::Reset(0), outcome.clone(), outcome));
    }
}

fn losses(net: &Net) -> Vec<node::UndeliveredCause> {
    let cause = |event: &Event| match event {
        Event::Node(node::Event::Undelivered(report)) => Some(report.cause),
        _ => None,
    };
    net.events[0].iter().filter_map(cause).collect()
}

/// Writes until the windows and the quota are full, finishes, and releases the stream. Returns its id and length.
fn release_full_stream(net: &mut Net) -> (StreamId, usize) {
    let id = stream(net);
    let mut written = 0;
    while let Ok(len) = net.connection(0, 1).unwrap().stream(id).write(&vec![0; 1 << 18]) {
        written += len;
        net.step();
        net.run(SECOND, |_| false);
    }
    let mut near = net.connection(0, 1).unwrap().stream(id);
    near.finish().unwrap();
    near.release();
    (id, written)
}

#[test]
fn a_pausing_reader_gets_a_released_stream_or_the_writer_is_told() {
    for (closes, pause, is_lost) in [(false, 100, false), (false, 200, true), (true, 50, false), (true, 70, true)] {
        let mut net = connected(&Config::default());
        let (id, written) = release_full_stream(&mut net);
        if closes {
            let now = net.now;
            net.connection(0, 1).unwrap().close(now, 0);
        }
        net.run(pause * SECOND, |_| false);

        let mut read = 0;
        net.run(5 * SECOND, |net| {
            while let Some(Ok(len @ 1..)) = net.connection(1, 0).map(|it| it.stream(id).read(&mut [0; 65_536])) {
                read += len;
            }
            // With nothing in flight, time would jump.
            net.in_flight.push(Datagram { from: socket(9), to: socket(9), data: Vec::new() });
            false
        });
        assert_eq!(read < written, is_lost, "{closes}, {pause}");
        assert_eq!(losses(&net), Vec::from_iter(is_lost.then_some(node::UndeliveredCause::NotTaken)));
    }
}

#[test]
fn a_dead_peer_that_has_acknowledged_everything_does_not_delay_a_shutdown() {
    let mut net = connected(&Config::default());
    let id = stream(&mut net);
    net.connection(0, 1).unwrap().stream(id).write(b"arrives").unwrap();
    net.step();
    net.run(SECOND, |_| false);
    net.hosts.pop();

    let now = net.now;
    let near = net.connection(0, 1).unwrap();
    near.stream(id).finish().unwrap();
    near.close_by(now, now.saturating_add(60 * SECOND));
    assert!(net.run(3 * SECOND, |net| close_reason(net, 0).is_some()));
    assert_eq!(losses(&net), []);
}

#[test]
fn input_that_waits_in_the_library_stays_readable_after_the_end() {
    let mut net = connected(&Config::default());
    let (id, _) = release_full_stream(&mut net);
    let now = net.now;
    let far = net.connection(1, 0).unwrap();
    far.close(now, 0);
    while far.poll_datagrams(now, &mut [0; 2000]).is_some() {}
    assert_eq!(far.close_reason(), Some(&CloseReason::Local));
    assert!(far.stream(id).read(&mut vec![0; 4 << 20]).unwrap() >= STREAM_WINDOW as usize);
}
