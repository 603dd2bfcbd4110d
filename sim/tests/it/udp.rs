//! UDP and TXT records in the simulator.

use std::{
    io::ErrorKind,
    iter,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    task::{Context, Poll, Waker},
    time::Duration,
};

use septa_contract::udp::{bind, recv};
use septa_driver::runtime::{Transmit, UdpBind, UdpSocket};
use septa_sim::{
    LinkOptions, Simulation,
    plan::{Fault, Timed},
};

const GROUP: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(224, 0, 0, 251)), 5353);
const LATENCY: Duration = Duration::from_millis(30);

/// Adds three hosts that are members of the group.
fn members(simulation: &Simulation) -> [Box<dyn UdpSocket>; 3] {
    ["a", "b", "c"].map(|name| {
        let host = simulation.host(name);
        let interface = simulation.block_on(host.interfaces()).unwrap().unwrap().remove(2);
        simulation.block_on(host.bind_udp(UdpBind::multicast(GROUP, interface))).unwrap().unwrap()
    })
}

fn multicast(socket: &dyn UdpSocket, data: &[u8]) {
    socket.try_send(&Transmit::new(GROUP, data)).unwrap();
}

/// The first byte of each datagram that has arrived.
fn arrived(socket: &dyn UdpSocket) -> Vec<u8> {
    let next = || {
        let mut first = [0];
        let polled = socket.poll_recv(&mut Context::from_waker(Waker::noop()), &mut first);
        matches!(polled, Poll::Ready(Ok(_))).then_some(first[0])
    };
    iter::from_fn(next).collect()
}

#[test]
fn unicast_reaches_one_host_after_the_latency() {
    let simulation = Simulation::new(1);
    simulation.set_link(LinkOptions { latency: LATENCY, ..LinkOptions::default() });
    let any = (Ipv4Addr::UNSPECIFIED, 7).into();
    let [a, b, c] = ["a", "b", "c"].map(|name| simulation.block_on(bind(&*simulation.host(name), any)).unwrap().0);
    a.try_send(&Transmit::new((simulation.ip(2), 7).into(), b"x")).unwrap();
    assert_eq!(simulation.block_on(recv(&*b)).unwrap(), (b"x".to_vec(), (simulation.ip(1), 7).into()));
    assert_eq!(Duration::from_nanos(simulation.now().as_nanos()), LATENCY);
    assert_eq!([arrived(&*a), arrived(&*c)], [b""; 2]);
}

#[test]
fn cuts_and_partitions_lose_datagrams_for_good() {
    let simulation = Simulation::new(1);
    let [a, b, c] = members(&simulation);
    simulation.cut_network();
    multicast(&*a, &[1]);
    simulation.heal_network();
    let fault = Fault::Partition { one: 1.try_into().unwrap(), other: 2.try_into().unwrap() };
    simulation.play(&[Timed { at: Duration::ZERO, length: Duration::from_secs(1), fault }]).unwrap();
    simulation.run_for(LATENCY).unwrap();
    multicast(&*a, &[2]);
    simulation.heal();
    multicast(&*a, &[3]);
    assert_eq!([arrived(&*a), arrived(&*b), arrived(&*c)], [&[1, 2, 3][..], &[3], &[2, 3]]);
    assert_eq!(simulation.faults_fired().len(), 1);
}

#[test]
fn a_full_queue_drops_further_datagrams() {
    let simulation = Simulation::new(1);
    let [a, b, _] = members(&simulation);
    for (length, room) in [(1, 1024), (32 * 1024, 64), (1, 1024)] {
        (0..=room).for_each(|_| multicast(&*a, &vec![0; length]));
        assert_eq!(arrived(&*b).len(), room);
    }
}

#[test]
fn the_seed_decides_the_order_and_the_trace_covers_the_bytes() {
    let run = |seed, padding| {
        let simulation = Simulation::new(seed);
        simulation.set_link(LinkOptions { jitter: LATENCY, ..LinkOptions::default() });
        let [a, b, _] = members(&simulation);
        (0..20).for_each(|number| multicast(&*a, &[number, padding]));
        simulation.run_for(LATENCY).unwrap();
        (arrived(&*b), simulation.trace())
    };
    assert_eq!(run(1, 0), run(1, 0));
    assert_ne!(run(1, 0).0, run(2, 0).0);
    assert_ne!(run(1, 0).1, run(1, 1).1);
}

#[test]
fn only_added_txt_records_resolve() {
    let simulation = Simulation::new(1);
    let host = simulation.host("a");
    simulation.add_txt("known.test", vec!["one".into(), "two".into()]);
    let resolve = |name| simulation.block_on(host.resolve_txt(name)).unwrap();
    assert_eq!(resolve("known.test").unwrap(), ["one", "two"]);
    assert_eq!(resolve("other.test").unwrap_err().kind(), ErrorKind::NotFound);
}
