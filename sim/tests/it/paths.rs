//! The faults of a host's path, as its sockets see them.

use std::{
    future::poll_fn,
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use septa_driver::runtime::{Acceptor, RecvMeta, Runtime, Socket, Transmit, UdpBind, UdpSocket};
use septa_sim::{
    Failed, Menu, NatOptions, Run, Scenario, Simulation,
    plan::{FaultKind, Plan},
    play,
};

const SECOND: Duration = Duration::from_secs(1);
const ANY: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 7);

/// Where the client is.
#[derive(Clone, Copy, PartialEq)]
enum Place {
    Private,
    Public,
    Home,
}

const PLACES: [Place; 3] = [Place::Private, Place::Public, Place::Home];

/// Host 1 is the client, and host 2 the server.
struct World {
    simulation: Simulation,
    client: Arc<dyn Runtime>,
    client_udp: Box<dyn UdpSocket>,
    server: SocketAddr,
    server_host: Arc<dyn Runtime>,
    server_udp: Box<dyn UdpSocket>,
    acceptor: Box<dyn Acceptor>,
}

impl World {
    fn new(place: Place) -> Self {
        let simulation = Simulation::new(1);
        let client = simulation.host("client");
        let server = simulation.host("server");
        let ip = if place == Place::Private { simulation.ip(2) } else { simulation.make_public(2) };
        match place {
            Place::Private => {}
            Place::Public => _ = simulation.make_public(1),
            Place::Home => _ = simulation.add_router(NatOptions::default(), &[1]),
        }

        let client_udp = simulation.block_on(client.bind_udp(UdpBind::unicast(ANY))).unwrap().unwrap();
        let server_udp = simulation.block_on(server.bind_udp(UdpBind::unicast(ANY))).unwrap().unwrap();
        let acceptor = simulation.block_on(server.listen(ANY)).unwrap().unwrap();
        Self {
            simulation,
            client,
            client_udp,
            server: (ip, ANY.port()).into(),
            server_host: server,
            server_udp,
            acceptor,
        }
    }

    fn begin(&self, fault: &str) {
        let plan: Plan = format!("at 0s for 600s {fault}").parse().unwrap();
        self.simulation.play(&plan.faults).unwrap();
        self.simulation.run_for(Duration::from_millis(1)).unwrap();
    }

    fn soon<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        self.simulation.block_on(self.client.timeout(2 * SECOND, future)).unwrap().ok()
    }

    /// Returns the sockets of the client and the server.
    fn connect(&mut self) -> Option<[Socket; 2]> {
        let near = self.soon(self.client.connect(self.server))?.unwrap();
        let far = self.simulation.block_on(poll_fn(|cx| self.acceptor.poll_accept(cx))).unwrap().unwrap();
        Some([near, far])
    }

    /// Writes once, and returns how many bytes arrive.
    fn carry(&self, [near, far]: &mut [Socket; 2], len: usize) -> Option<usize> {
        self.soon(poll_fn(|cx| near.writer.poll_write(cx, &vec![0; len])))?.unwrap();
        self.soon(poll_fn(|cx| far.reader.poll_read(cx, &mut vec![0; len]))).map(Result::unwrap)
    }

    fn receive(&self, socket: &dyn UdpSocket) -> Option<RecvMeta> {
        self.soon(poll_fn(|cx| socket.poll_recv(cx, &mut [0]))).map(Result::unwrap)
    }

    /// Sends a datagram of 1,000 bytes to the server, and returns the source that it sees.
    fn send(&self, from: Option<IpAddr>) -> io::Result<Option<SocketAddr>> {
        let mut transmit = Transmit::new(self.server, &[0; 1000]);
        transmit.from = from;
        self.client_udp.try_send(&transmit)?;
        Ok(self.receive(&*self.server_udp).map(|meta| meta.from))
    }

    fn source(&self) -> Option<SocketAddr> {
        self.send(None).unwrap()
    }

    /// Sends a datagram to the client, and returns the IP at which it arrives.
    fn reply(&self, to: SocketAddr) -> Option<IpAddr> {
        self.server_udp.try_send(&Transmit::new(to, b"x")).unwrap();
        self.receive(&*self.client_udp)?.to
    }

    fn lists(&self, ip: IpAddr) -> bool {
        self.soon(self.client.interfaces()).unwrap().unwrap().iter().any(|own| own.ip == ip)
    }

    fn fired(&self) -> Vec<FaultKind> {
        self.simulation.faults_fired().into_keys().collect()
    }
}

#[test]
fn a_block_stops_one_transport_until_it_ends() {
    for place in PLACES {
        for kind in [FaultKind::BlockUdp, FaultKind::BlockTcp] {
            let mut world = World::new(place);
            let mut sockets = world.connect().unwrap();
            world.begin(&format!("{kind} 1"));

            let has_tcp = kind == FaultKind::BlockUdp;
            assert_eq!(world.carry(&mut sockets, 1).is_some(), has_tcp);
            assert_eq!(world.connect().is_some(), has_tcp);
            assert_eq!(world.source().is_none(), has_tcp);
            assert_eq!(world.fired(), [kind]);

            world.simulation.heal();
            assert_eq!(world.carry(&mut sockets, 1), Some(1));
            assert!(world.source().is_some());
        }
    }
}

#[test]
fn a_new_ip_silences_connections_and_replaces_the_source() {
    for place in PLACES {
        let mut world = World::new(place);
        let mut before = world.connect().unwrap();
        let own = before[0].local.ip();
        let old = world.source().unwrap();
        assert!(world.lists(own));
        world.begin("new-ip 1");

        let new = world.source().unwrap();
        let mut during = world.connect().unwrap();
        assert_ne!(new.ip(), old.ip());
        assert_eq!(during[1].remote.ip(), new.ip());
        assert_eq!(world.reply(old), None);
        assert_eq!(world.reply(new), Some(during[0].local.ip()));
        assert_eq!(world.carry(&mut before, 1), None);
        assert_eq!(world.carry(&mut during, 1), Some(1));

        // A host behind a router notices nothing.
        assert_eq!(world.lists(own), place == Place::Home);
        assert_eq!(world.send(Some(own)).is_ok(), place == Place::Home);

        world.simulation.heal();
        assert_eq!(world.source(), Some(old));
        assert_eq!(world.carry(&mut during, 1), None);
    }
}

#[test]
fn a_dial_to_a_replaced_ip_hangs() {
    for place in PLACES {
        let mut world = World::new(place);
        world.begin("new-ip 2");
        assert!(world.connect().is_none());

        world.simulation.heal();
        assert!(world.connect().is_some());
    }
}

#[test]
fn a_host_can_bind_its_replaced_ip_and_is_reached_once_that_returns() {
    for place in PLACES {
        let mut world = World::new(place);
        world.server.set_port(8);
        world.begin("new-ip 2");
        world.acceptor = world.soon(world.server_host.listen(world.server)).unwrap().unwrap();
        world.server_udp = world.soon(world.server_host.bind_udp(UdpBind::unicast(world.server))).unwrap().unwrap();
        assert_eq!(world.source(), None);

        world.simulation.heal();
        assert!(world.connect().is_some());
        assert!(world.source().is_some());
    }
}

#[test]
fn an_extra_ip_is_the_default_source_and_both_stay_valid() {
    for place in PLACES {
        let mut world = World::new(place);
        let mut before = world.connect().unwrap();
        let own = before[0].local.ip();
        let old = world.source().unwrap();
        let mut changed = world.client.interfaces_changed();
        assert_eq!(world.soon(&mut changed), None);
        world.begin("extra-ip 1");
        assert_eq!(world.soon(changed), Some(()));

        let new = world.source().unwrap();
        let extra = world.connect().unwrap()[0].local.ip();
        assert!(new != old && extra != own);
        assert!(world.lists(own) && world.lists(extra));
        assert_eq!([world.reply(old), world.reply(new)], [Some(own), Some(extra)]);
        assert_eq!(world.send(Some(own)).unwrap(), Some(old));
        assert_eq!(world.carry(&mut before, 1), Some(1));

        world.simulation.heal();
        assert_eq!(world.source(), Some(old));
        assert_eq!(world.send(Some(extra)).unwrap(), Some(new));
    }
}

#[test]
fn a_router_restart_forgets_the_flows() {
    for place in PLACES {
        let mut world = World::new(place);
        let mut before = world.connect().unwrap();
        let source = world.source().unwrap();
        world.begin("router-restart 1");

        let mut after = world.connect().unwrap();
        assert_eq!(world.carry(&mut before, 1), None);
        assert_eq!(world.carry(&mut after, 1), Some(1));
        assert_eq!(world.reply(source).is_none(), place == Place::Home);
        assert_eq!(world.fired(), [FaultKind::RouterRestart]);
    }
}

#[test]
fn a_slow_link_delivers_packet_by_packet() {
    let mut world = World::new(Place::Private);
    let mut before = world.connect().unwrap();
    world.begin("slow-link 1 bandwidth=1000");
    let mut during = world.connect().unwrap();

    let start = world.simulation.now();
    assert_eq!(world.carry(&mut before, 50_000), Some(1448));
    assert_eq!(world.carry(&mut during, 50_000), Some(1448));
    assert!(world.source().is_some());
    assert_eq!(world.simulation.now().saturating_duration_since(start).as_millis(), 2 * 1448 + 1000);

    world.simulation.heal();
    assert_eq!(world.carry(&mut before, 50_000), Some(50_000));
}

/// Sends a datagram during the faults, which must have arrived a second after them.
struct QueuedDatagram;

impl Scenario for QueuedDatagram {
    fn name(&self) -> &str {
        "queued-datagram"
    }

    fn nodes(&self) -> u32 {
        2
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let simulation = &run.simulation;
        let client = simulation.host("client");
        let server = simulation.host("server");
        let sender = simulation.block_on(client.bind_udp(UdpBind::unicast(ANY)))?.unwrap();
        let receiver = simulation.block_on(server.bind_udp(UdpBind::unicast(ANY)))?.unwrap();

        let to = SocketAddr::new(simulation.ip(2), ANY.port());
        simulation.spawn("sender", async move {
            client.sleep(SECOND).await;
            sender.try_send(&Transmit::new(to, &[0; 1000])).unwrap();
        });
        run.chaos()?;

        let arrival = server.timeout(SECOND, poll_fn(|cx| receiver.poll_recv(cx, &mut [0])));
        let outcome = simulation.block_on(arrival)?;
        assert!(outcome.is_ok());
        Ok(())
    }
}

#[test]
fn a_slow_link_does_not_outlast_the_healing() {
    let plan = "heal 2s\nat 0s for 600s slow-link 1 bandwidth=10".parse().unwrap();
    assert_eq!(play(&QueuedDatagram, &plan).result, Ok(()));
}

#[test]
fn a_menu_draws_each_kind_and_its_plans_can_be_read() {
    let menu = Menu { faults: FaultKind::paths(), ..Menu::standard(3) };
    let mut undrawn = FaultKind::paths();
    for seed in 0..20 {
        let plan = menu.draw(seed);
        undrawn.retain(|kind| plan.faults.iter().all(|timed| timed.fault.kind() != *kind));
        assert_eq!(plan.to_string().parse(), Ok(plan));
    }
    assert_eq!(undrawn, []);

    for bandwidth in [0, u64::MAX] {
        assert!(format!("at 0s for 1s slow-link 1 bandwidth={bandwidth}").parse::<Plan>().is_err());
    }
}
