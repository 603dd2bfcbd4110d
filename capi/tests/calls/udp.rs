//! QUIC, one datagram at a time.

use std::{collections::VecDeque, net::SocketAddr};

use septa_capi::{BUFFER, ErrorKind, Event, Output};

use crate::pair::{ECHO, MINUTE, Pair, assert_fails};

fn addresses() -> [SocketAddr; 2] {
    [1, 2].map(|host| ([192, 0, 2, host], 4001).into())
}

/// Carries datagrams for a simulated second, on a line with a short queue that takes one in each millisecond.
fn settle(pair: &mut Pair, sockets: [u64; 2], now: &mut u64) {
    let mut lines = [VecDeque::new(), VecDeque::new()];
    for _ in 0..1000 {
        *now += 1_000_000;
        for from in [0, 1] {
            let (near, far) = if from == 0 { (&mut pair.a, &mut pair.b) } else { (&mut pair.b, &mut pair.a) };
            while let Some(output) = near.host.poll_output(*now, &mut near.buffer).unwrap() {
                match output {
                    Output::SendUdp { socket, to, len } => {
                        assert!(socket == sockets[from] && to == addresses()[1 - from] && len <= 1452);
                        lines[from].push_back(near.buffer[..len].to_vec());
                    }
                    Output::Event(event) => near.events.push(event),
                    other => near.others.push(other),
                }
            }
            lines[from].truncate(12);
            if let Some(datagram) = lines[from].pop_front() {
                far.host.udp_recv(*now, sockets[1 - from], addresses()[from], &datagram).unwrap();
            }
        }
    }
}

#[test]
fn a_stream_runs_over_datagrams_and_needs_no_other_socket() {
    let (mut pair, now) = (Pair::apart(&[]), &mut 0);
    let address = format!("/ip4/192.0.2.2/udp/4001/quic-v1/p2p/{}", pair.b.id);
    assert_fails(pair.a.host.connect(0, &address), ErrorKind::Invalid, "UDP socket");
    let sockets = [pair.a.host.udp_socket(addresses()[0], false), pair.b.host.udp_socket(addresses()[1], true)];
    let sockets = sockets.map(Result::unwrap);
    pair.a.host.connect(0, &address).unwrap();
    settle(&mut pair, sockets, now);
    assert_eq!(take!(pair.b, Event::Opened { remote, .. } => remote).to_string(), "/ip4/192.0.2.1/udp/4001/quic-v1");

    let (near, data) =
        (pair.a.host.open(*now, &pair.b.id, ECHO, 0).unwrap(), Vec::from_iter((0..=250).cycle().take(30_000)));
    assert_eq!(pair.a.host.write(near, &data), Ok(data.len()));
    pair.a.host.finish(near).unwrap();
    settle(&mut pair, sockets, now);
    let far = take!(pair.b, Event::Accepted { stream, .. } => stream);
    assert!(std::iter::from_fn(|| pair.b.read(far).ok().filter(|chunk| !chunk.is_empty())).flatten().eq(data));
    pair.b.host.finish(far).unwrap();

    pair.a.host.shutdown_gracefully(*now, MINUTE).unwrap();
    settle(&mut pair, sockets, now);
    take!(pair.a, Event::Stopped => ());
    take!(pair.b, Event::Closed { was_open: true, .. } => ());
    let is_request =
        |event: &Event| matches!(event, Event::Connect { .. } | Event::Shutdown { .. } | Event::Close { .. });
    assert!(!pair.a.events.iter().chain(&pair.b.events).any(is_request));
    assert_eq!((pair.a.others, pair.b.others), (vec![], vec![]));
}

/// They need more round trips than the subscriber has attempts to reopen its own stream.
#[test]
fn a_shutdown_delivers_a_burst_of_published_messages() {
    let mut pair = Pair::apart(&[]);
    let now = &mut 0;
    let sockets = [pair.a.host.udp_socket(addresses()[0], false), pair.b.host.udp_socket(addresses()[1], true)];
    let sockets = sockets.map(Result::unwrap);
    let writer = pair.a.host.subscribe(0, "news").unwrap();
    let reader = pair.b.host.subscribe(0, "news").unwrap();
    pair.a.host.connect(0, &format!("/ip4/192.0.2.2/udp/4001/quic-v1/p2p/{}", pair.b.id)).unwrap();
    settle(&mut pair, sockets, now);

    for number in 0..5 {
        assert_eq!(pair.a.host.publish(*now, writer, &vec![number; 50_000]), Ok(1));
    }
    pair.a.host.shutdown_gracefully(*now, MINUTE).unwrap();
    settle(&mut pair, sockets, now);
    take!(pair.a, Event::Stopped => ());
    assert_eq!(std::iter::from_fn(|| pair.b.host.receive(reader).ok()).count(), 5);
    assert!(!pair.a.others.iter().any(|output| matches!(output, Output::Dropped { .. })));
}

#[test]
fn udp_sockets_are_checked_and_limited() {
    let host = &mut Pair::apart(&[]).a.host;
    let at = |port| SocketAddr::from(([0; 4], port));
    assert_fails(host.udp_socket(at(0), true), ErrorKind::Invalid, "getsockname");
    assert_fails(host.udp_recv(0, 1, at(1), b""), ErrorKind::Unknown, "no such UDP socket");
    (1..=16).for_each(|port| _ = host.udp_socket(at(port), true).unwrap());
    assert_fails(host.udp_socket(at(1), true), ErrorKind::Invalid, "once for each");
    assert_fails(host.udp_socket(at(17), true), ErrorKind::Limit, "16");
    assert_fails(host.poll_output(0, &mut [0; 1451]), ErrorKind::Invalid, "1452");
    assert_eq!(host.poll_output(0, &mut vec![0; BUFFER]), Ok(None));
}
