//! Which loops are asked for a second socket when their connection falls silent.

use septa_capi::Event;

use crate::pair::{Pair, SECOND, remote};

/// Joins a pair as `own_socket.c` does: it reports the socket as connected before it polls again.
fn joined_blocking(settings_of_a: &[(&str, u64)]) -> Pair {
    let mut pair = Pair::with_settings(settings_of_a, &[]);
    pair.a.host.connect(0, &pair.address()).unwrap();
    let Ok(Some(Event::Connect { socket, .. })) = pair.a.host.poll(0, &mut pair.a.buffer) else { panic!("no dial") };
    pair.a.socket = socket;
    pair.a.host.connected(0, socket).unwrap();
    pair.b.socket = pair.b.host.accepted(0, remote()).unwrap();
    pair.settle();
    pair
}

/// Stops the listener for 6 s after the dialer has written, and returns whether the dialer asks for a socket.
fn dials_during_a_pause(pair: &mut Pair) -> bool {
    let (stream, _) = pair.stream();
    pair.a.host.write(stream, b"hello").unwrap();

    for now in (0..=6 * SECOND).step_by(SECOND as usize / 10) {
        while let Some(event) = pair.a.host.poll(now, &mut pair.a.buffer).unwrap() {
            match event {
                Event::Send { socket, .. } => pair.a.host.sent(now, socket, &[]).unwrap(),
                Event::Connect { .. } => return true,
                Event::Closed { .. } => panic!("{event:?}"),
                _ => {}
            }
        }
    }
    false
}

#[test]
fn a_loop_with_one_blocking_socket_waits_for_a_peer_that_pauses() {
    assert!(!dials_during_a_pause(&mut joined_blocking(&[])));
}

#[test]
fn a_loop_that_polls_while_it_connects_has_failover() {
    assert!(dials_during_a_pause(&mut Pair::joined(&[])));
}

#[test]
fn a_loop_that_tells_its_sockets_apart_has_failover() {
    let mut pair = joined_blocking(&[]);
    pair.a.host.set_socket_user(pair.a.socket, 0).unwrap();
    assert!(dials_during_a_pause(&mut pair));
}

#[test]
fn the_setting_overrides_what_the_loop_shows() {
    assert!(dials_during_a_pause(&mut joined_blocking(&[("several_sockets", 1)])));

    let mut pair = Pair::with_settings(&[("several_sockets", 0)], &[]);
    pair.join();
    assert!(!dials_during_a_pause(&mut pair));
}

/// These are the sockets of the feature `mio`. The clock of the dialer runs ahead, so that the test need not wait.
#[cfg(all(unix, feature = "capi"))]
#[test]
#[allow(clippy::disallowed_methods, reason = "the sockets are real")]
fn the_sockets_of_the_library_have_failover() {
    use std::{iter::from_fn, thread, time::Duration};

    use septa_capi::{Host, Output};

    use crate::pair::host;

    fn pump(host: &mut Host, now: u64) -> Vec<Output> {
        from_fn(|| host.pump(now).unwrap()).collect()
    }

    let mut listener = host(2);
    listener.start(0).unwrap();
    listener.open_sockets().unwrap();
    let address = listener.listen("/ip4/127.0.0.1/tcp/0").unwrap().to_string();

    let mut dialer = host(1);
    dialer.start(0).unwrap();
    dialer.open_sockets().unwrap();
    dialer.connect(0, &address).unwrap();
    let is_identified = |output: &Output| matches!(output, Output::Event(Event::Identified { .. }));
    let mut tries = 0..3000;
    while !pump(&mut dialer, 0).iter().any(is_identified) {
        assert!(tries.next().is_some(), "the hosts do not connect");
        pump(&mut listener, 0);
        thread::sleep(Duration::from_millis(10));
    }

    // From here on, the listener is not pumped.
    dialer.ping(0, &address).unwrap();
    for now in (0..=6 * SECOND).step_by(SECOND as usize / 10) {
        pump(&mut dialer, now);
    }
    let metrics = dialer.metrics(6 * SECOND).unwrap();
    assert!(metrics.contains("\nsepta_dials_begun_total 2\n"), "{metrics}");
}
