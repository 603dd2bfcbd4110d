//! What the suite of nodes leaves out: binding, the three ways to run, and waking.
#![allow(clippy::disallowed_methods, reason = "other threads are the subject")]

use std::{
    assert_matches, io,
    net::{SocketAddr, TcpListener, UdpSocket},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll, Waker},
    thread,
    time::Duration,
};

use septa_core::{
    Host, Identity, Instant, Multiaddr, ProtocolId,
    host::Event,
    node::{self, Component},
    protocol::identify::Info,
    requests::{self, Requests},
};

use super::{Sockets, reactor::Reactor, runtime::MioRuntime, start, start_with};
use crate::{
    ListenError,
    event_loop::{Hooks, Pump, Scratch},
    runtime::{self, RecvMeta, Transmit},
};

const PROTOCOL: ProtocolId = ProtocolId::from_static("/test/1");
/// Only a failing test waits this long.
const HANGS: Duration = Duration::from_secs(60);

fn identity(number: u8) -> Identity {
    Identity::from_ed25519_seed([number; 32])
}

/// Waits for an event for which `pick` returns something.
fn wait_for<T>(host: &mut Host, sockets: &mut Sockets, mut pick: impl FnMut(&mut Host, Event) -> Option<T>) -> T {
    loop {
        let event = sockets.wait(host, Some(HANGS)).unwrap().expect("the event does not come");
        if let Some(picked) = pick(host, event) {
            return picked;
        }
    }
}

/// Pumps until there is no event.
fn frame(host: &mut Host, sockets: &mut Sockets) -> Vec<Event> {
    std::iter::from_fn(|| sockets.pump(host).unwrap()).collect()
}

#[test]
fn binding_announces_tcp_and_quic_and_a_name_reaches_both() {
    let (mut server, mut sockets) = start(identity(1)).unwrap();
    server.announce(Info { agent_version: Some("kept".to_owned()), ..Info::default() }).unwrap();
    sockets.bind(&mut server, "127.0.0.1:0").unwrap();
    let listeners = server.listen_addrs().to_vec();
    assert_eq!(listeners.len(), 2, "{listeners:?}");

    let peer = server.peer_id();
    let waker = sockets.waker();
    let serving = thread::spawn(move || while sockets.wait(&mut server, None).unwrap().is_some() {});

    for (listener, number) in listeners.iter().zip(2..) {
        let (mut client, mut sockets) = start(identity(number)).unwrap();
        let named = format!("{listener}/p2p/{peer}").replace("ip4/127.0.0.1", "dns4/localhost");
        client.keep(sockets.now(), named).unwrap();

        let connection = wait_for(&mut client, &mut sockets, |_, event| match event {
            Event::Identified { connection, .. } => Some(connection),
            _ => None,
        });
        assert_eq!(client.node().endpoints(connection).unwrap().remote.socket(), listener.socket());
        let told = client.remote_info(connection).unwrap().info();
        assert_eq!((&told.listen_addrs, told.agent_version.as_deref()), (&listeners, Some("kept")));
        assert!(client.remote_info(connection).unwrap().peer_record().is_some());
    }

    waker.wake();
    serving.join().unwrap();
}

#[test]
fn a_request_after_a_pause_is_not_sent_on_a_connection_that_has_ended() {
    for pauses_at_event in [false, true] {
        let (mut server, mut server_sockets) = start(identity(1)).unwrap();
        let address = server_sockets.bind(&mut server, "/ip4/127.0.0.1/tcp/0").unwrap();
        let (mut client, mut sockets) = start(identity(2)).unwrap();
        let calls = client.run(sockets.now(), Requests::typed(client.peer_id(), "/join/1").unwrap()).unwrap();
        client.keep(sockets.now(), address).unwrap();
        while !matches!(sockets.pump(&mut client).unwrap(), Some(Event::Identified { .. })) {
            frame(&mut server, &mut server_sockets);
        }
        if !pauses_at_event {
            frame(&mut client, &mut sockets);
        }

        drop(server_sockets);
        thread::sleep(Duration::from_millis(150));
        client[calls].request(sockets.now(), server.peer_id(), "1", Duration::from_millis(50)).unwrap();

        let error = wait_for(&mut client, &mut sockets, |client, _| match client.next_event(calls)? {
            requests::Event::Response { result, .. } => result.err(),
            _ => None,
        });
        assert!(error.is_unhandled(), "{error}");
    }
}

#[test]
fn a_taken_port_is_an_error_unless_only_quic_has_to_wait_for_it() {
    let (mut host, mut sockets) = start(identity(1)).unwrap();
    let (taken, address) = loop {
        let taken = UdpSocket::bind("127.0.0.1:0").unwrap();
        if let Ok(address) = sockets.bind(&mut host, taken.local_addr().unwrap()) {
            break (taken, address);
        }
    };
    assert_eq!(host.listen_addrs(), [address.without_peer().unwrap()]);
    let is_reported = |event: &Event| matches!(event, Event::Node(node::Event::Failing { component: Component::Listener(_), cause }) if cause.contains("in use"));
    assert!(frame(&mut host, &mut sockets).iter().any(is_reported));

    let again = sockets.bind(&mut host, taken.local_addr().unwrap());
    assert_matches!(again, Err(ListenError::Io { kind: io::ErrorKind::AddrInUse, .. }));

    drop(taken);
    wait_for(&mut host, &mut sockets, |_, event| {
        matches!(event, Event::Node(node::Event::Recovered { .. })).then_some(())
    });
    assert_eq!(host.listen_addrs().len(), 2);
}

#[test]
fn a_wait_ends_at_its_timeout_at_an_earlier_wake_and_after_the_shutdown() {
    let (mut host, mut sockets) = start(identity(1)).unwrap();
    let timeout = Duration::from_millis(5);
    let before = sockets.now();
    assert_eq!(sockets.wait(&mut host, Some(timeout)).unwrap(), None);
    assert!(sockets.now() >= before.saturating_add(timeout));

    sockets.waker().wake();
    assert_eq!(sockets.wait(&mut host, None).unwrap(), None);

    let address = sockets.bind(&mut host, "127.0.0.1:0").unwrap().without_peer().unwrap();
    host.shutdown_gracefully(sockets.now(), Duration::from_secs(60));
    wait_for(&mut host, &mut sockets, |_, event| (event == Event::ShutDown).then_some(()));
    assert!(sockets.wait(&mut host, None).is_err());
    assert_eq!(sockets.bind(&mut host, &address), Err(ListenError::ShutDown));
}

#[test]
fn a_host_that_drains_has_freed_its_tcp_port() {
    let (mut host, mut sockets) = start(identity(1)).unwrap();
    let address = sockets.bind(&mut host, "127.0.0.1:0").unwrap().without_peer().unwrap();
    let address = address.socket_addr().unwrap();
    assert!(TcpListener::bind(address).is_err());

    // Keeps the shutdown in its first stage.
    host.set_has_handlers(true);
    host.shutdown_gracefully(sockets.now(), Duration::from_secs(60));
    assert!(!frame(&mut host, &mut sockets).contains(&Event::ShutDown));
    TcpListener::bind(address).unwrap();
}

#[test]
fn a_wake_that_a_pump_has_used_up_still_keeps_the_loop_awake() {
    let (mut host, mut sockets) = start(identity(1)).unwrap();
    while sockets.timeout(&host) == Some(Duration::ZERO) {
        frame(&mut host, &mut sockets);
    }

    sockets.waker().wake();
    frame(&mut host, &mut sockets);
    assert_eq!(sockets.timeout(&host), Some(Duration::ZERO));
    frame(&mut host, &mut sockets);
    assert_ne!(sockets.timeout(&host), Some(Duration::ZERO));
}

#[test]
fn frames_alone_carry_a_stream() {
    let (mut server, mut near) = start_with(identity(1), |builder, now| builder.serve(PROTOCOL).build(now)).unwrap();
    let (mut client, mut far) = start(identity(2)).unwrap();
    let address: Multiaddr = near.bind(&mut server, "ws://127.0.0.1:0").unwrap();
    client.keep(far.now(), address).unwrap();

    let mut received = Vec::new();
    while received != b"hello" {
        assert!(far.now().saturating_duration_since(Instant::EPOCH) < HANGS);
        for event in frame(&mut client, &mut far) {
            if let Event::Node(node::Event::Opened { peer, .. }) = event {
                let stream = client.open(far.now(), &peer, &[PROTOCOL]).unwrap();
                client.write(stream, b"hello").unwrap();
            }
        }
        for event in frame(&mut server, &mut near) {
            if let Event::Accepted { stream, .. } | Event::Readable { stream, .. } = event {
                server.read_available(stream, &mut received).unwrap();
            }
        }
    }
}

#[test]
fn one_frame_takes_the_datagrams_of_many_peers() {
    let (mut host, mut sockets) = start(identity(1)).unwrap();
    let (_, address) = sockets.bind(&mut host, "quic://127.0.0.1:0").unwrap().socket().unwrap();
    while sockets.timeout(&host) == Some(Duration::ZERO) {
        frame(&mut host, &mut sockets);
    }

    let peer = UdpSocket::bind("127.0.0.1:0").unwrap();
    for _ in 0..100 {
        peer.send_to(b"?", address).unwrap();
    }
    frame(&mut host, &mut sockets);
    assert_ne!(sockets.timeout(&host), Some(Duration::ZERO));
}

/// A socket that always has a datagram of this length, and counts its reads.
struct Flood(usize, Arc<AtomicUsize>);

impl runtime::UdpSocket for Flood {
    fn poll_recv(&self, _: &mut Context<'_>, _: &mut [u8]) -> Poll<io::Result<RecvMeta>> {
        self.1.fetch_add(1, Ordering::Relaxed);
        Poll::Ready(Ok(RecvMeta::new(self.local_addr()?, self.0)))
    }

    fn poll_send(&self, _: &mut Context<'_>, transmit: &Transmit<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.try_send(transmit))
    }

    fn try_send(&self, _: &Transmit<'_>) -> io::Result<()> {
        Ok(())
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(([127, 0, 0, 1], 1).into())
    }
}

/// A listener that lacks descriptors for this many attempts.
struct Exhausted(usize);

impl runtime::Acceptor for Exhausted {
    fn poll_accept(&mut self, _: &mut Context<'_>) -> Poll<io::Result<runtime::Socket>> {
        let Some(left) = self.0.checked_sub(1) else { return Poll::Pending };
        self.0 = left;
        Poll::Ready(Err(io::Error::from_raw_os_error(if cfg!(windows) { 10_024 } else { 24 })))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(([127, 0, 0, 1], 1).into())
    }
}

#[test]
fn a_listener_without_descriptors_is_reported_once_and_so_is_its_recovery() {
    let reactor = Reactor::new(mio::Poll::new().unwrap().registry().try_clone().unwrap());
    let mut pump = Pump::new(Arc::new(MioRuntime::new(Arc::new(reactor)).unwrap()));
    pump.add_listener(Box::new(Exhausted(3)));

    let (mut host, _sockets) = start(identity(1)).unwrap();
    let mut scratch = Scratch::default();
    let cx = &mut Context::from_waker(Waker::noop());
    let mut events = Vec::new();
    for second in 0..10 {
        let now = Instant::EPOCH.saturating_add(Duration::from_secs(second));
        while let Poll::Ready(event) = pump.poll_next(cx, &mut host, now, &mut scratch, &mut DefaultHooks) {
            events.push(event);
        }
    }

    let [Event::Node(node::Event::Failing { cause, .. }), Event::Node(node::Event::Recovered { .. })] = &events[..]
    else {
        panic!("{events:?}");
    };
    assert!(cause.contains("ulimit -n"), "{cause}");
}

struct DefaultHooks;

impl Hooks for DefaultHooks {}

#[test]
fn a_pass_ends_at_its_budget_and_the_next_begins_with_the_sockets_that_had_no_turn() {
    for (len, reads_of_turn) in [(1, 1024), (64 * 1024, 16)] {
        let reactor = Reactor::new(mio::Poll::new().unwrap().registry().try_clone().unwrap());
        let mut pump = Pump::new(Arc::new(MioRuntime::new(Arc::new(reactor)).unwrap()));
        let reads: [Arc<AtomicUsize>; 5] = Default::default();
        for count in &reads {
            pump.add_udp(([127, 0, 0, 1], 1).into(), Box::new(Flood(len, count.clone())));
        }

        let (mut host, _sockets) = start(identity(1)).unwrap();
        let mut scratch = Scratch::default();
        let cx = &mut Context::from_waker(Waker::noop());
        for turns in [[1, 1, 1, 1, 0], [1, 1, 1, 1, 1], [2, 2, 2, 2, 1]] {
            assert!(pump.poll_next(cx, &mut host, Instant::EPOCH, &mut scratch, &mut DefaultHooks).is_pending());
            let counts = reads.each_ref().map(|count| count.load(Ordering::Relaxed));
            assert_eq!(counts, turns.map(|turns| turns * reads_of_turn));
        }
    }
}

#[test]
#[ignore = "changes an interface: run it under interop/netns"]
fn in_netns_peers_are_told_of_a_new_address_and_of_its_loss() {
    assert!(std::env::var_os("SEPTA_NETNS").is_some(), "run this test under interop/netns");
    let (mut server, mut sockets) = start(identity(1)).unwrap();
    let port = sockets.bind(&mut server, "tcp://0.0.0.0:0").unwrap().socket_addr().unwrap().port();
    let address = format!("10.1.0.1:{port}/p2p/{}", server.peer_id());
    let waker = sockets.waker();
    let serving = thread::spawn(move || while sockets.wait(&mut server, None).unwrap().is_some() {});

    let (mut client, mut sockets) = start(identity(2)).unwrap();
    client.keep(sockets.now(), address).unwrap();
    let connection = wait_for(&mut client, &mut sockets, |_, event| match event {
        Event::Identified { connection, .. } => Some(connection),
        _ => None,
    });

    // Peers are told an address that no connection uses only if it is public.
    let spare: Multiaddr = format!("/ip4/11.0.0.9/tcp/{port}").parse().unwrap();
    for (change, is_told) in [("add", true), ("del", false)] {
        let ip = std::process::Command::new("ip").args(["address", change, "11.0.0.9/32", "dev", "left"]).status();
        assert!(ip.unwrap().success());
        wait_for(&mut client, &mut sockets, |client, _| {
            (client.remote_info(connection).unwrap().addrs().contains(&spare) == is_told).then_some(())
        });
    }

    waker.wake();
    serving.join().unwrap();
}

const _: fn(&Sockets) -> &(dyn Send + Sync) = |sockets| sockets;
