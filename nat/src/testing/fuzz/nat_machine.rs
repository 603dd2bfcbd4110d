//! The whole machine against hostile peers.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::{mem, net::SocketAddr, time::Duration};

use bytes::Bytes;
use septa_core::{
    Instant, Multiaddr, ProtocolId, Role, Seed,
    machine::{Failure, Protocol, Wish},
    node::{AttemptId, Circuit, CircuitLimit, Dialed, MAX_PUNCH_ADDRS, Path, Scope},
    protocol::identify::Info,
    testing::{
        fuzz::{Input, any_machine},
        swarm::{node_of, peer_id},
    },
};

use crate::{
    Config, DialBackOutcome, Event, Nat, RelayConfig,
    autonat::{self, DIAL_BACK, DIAL_REQUEST},
    dcutr::{self, DCUTR},
    is_public,
    relay::{
        HOP, STOP,
        wire::{Answer, Hop, Peer, Reservation, Status, Stop},
    },
    testing::{
        harness::{Harness, START, State},
        remote::{HOME, OUTSIDE, PORT, Remote, attempts, public_addr, relay_addr},
    },
};

const PEERS: usize = 5;
/// Stands in for the carrier's limit on the streams of peers.
const MAX_STREAMS: usize = 32;

/// Runs a machine with all of its parts: in [`any_machine`], or against peers that usually send well-formed messages.
///
/// Asserts that it comes to rest, that each dial ends once, and that one event names each stream that is handed over.
/// A relayed peer makes it dial at most 8 addresses, all in its scope. No private address is announced as public.
pub fn nat_machine(data: &[u8]) {
    let input = &mut Input::new(data);
    let (mode, attempts) = (input.byte(), attempts(4));
    let relay = RelayConfig { max_reservations: 2, max_circuits: 2, ..RelayConfig::default() };
    let config = Config {
        relays: Some([1, 2].map(relay_addr).into()),
        serve_relay: (mode & 4 == 0).then_some(relay),
        hole_punching: mode & 8 == 0,
        ..Config::default()
    };
    if mode % 4 == 3 {
        let nat = Nat::new(config, peer_id(9), Seed::from_bytes([1; 32]), Instant::EPOCH, START).unwrap();
        any_machine(input.rest(), nat, |nat, now, bytes| {
            let input = &mut Input::new(bytes);
            match attempts[input.below(4)] {
                attempt if nat.is_dialing(attempt) => nat.cancel(now, attempt),
                attempt => dial(nat, now, attempt, input),
            }
        });
        return;
    }
    let node = Harness::new(config, &[([0; 4], PORT).into()]);
    let mut run =
        Run { node, attempts, dialing: BTreeSet::new(), relayed: BTreeMap::new(), tasks: Vec::new(), nonce: 0 };
    while !input.is_empty() {
        run.operate(input);
        run.check();
    }
    run.node.connected.clone().into_iter().for_each(|peer| run.node.disconnect(peer));
    run.check();
    assert!(run.node.unclaimed.is_empty(), "a stream has leaked");
    assert_eq!(run.node.nat.relay_addrs(), [], "a reservation outlives its connection");
}

/// Work that the machine has given its driver.
enum Task {
    Dial(Multiaddr),
    Event(Event),
}

struct Run {
    node: Harness,
    attempts: Vec<AttemptId>,
    dialing: BTreeSet<AttemptId>,
    /// The scope of each relayed peer, and the addresses that it has made the node dial.
    relayed: BTreeMap<usize, (Scope, BTreeSet<SocketAddr>)>,
    tasks: Vec<Task>,
    /// Of the last request that a server has answered.
    nonce: u64,
}

impl Run {
    fn operate(&mut self, input: &mut Input<'_>) {
        let (operation, peer) = (input.below(16), 1 + input.below(PEERS));
        let node = &mut self.node;
        match operation {
            0 => {
                // The call of `handle_timeout` can be late.
                node.now = node.now.saturating_add(Duration::from_millis(input.size() as u64 * 8));
                node.call(|_, _| ());
            }
            1 => {
                let listeners = addrs(input);
                node.call(|nat, now| nat.set_listeners(now, &listeners));
            }
            2 => match self.attempts[input.below(4)] {
                attempt if self.dialing.insert(attempt) => node.call(|nat, now| dial(nat, now, attempt, input)),
                attempt => {
                    self.dialing.remove(&attempt);
                    node.call(|nat, now| nat.cancel(now, attempt));
                }
            },
            3 => self.finish_task(input),
            4..=10 => self.use_stream(input),
            _ if !node.connected.contains(&peer) => self.connect(peer, input),
            11 => {
                node.disconnect(peer);
                self.relayed.remove(&peer);
            }
            12 => node.identify(&Remote { info: Some(info(input)), ..Remote::dialed(peer) }),
            _ if node.streams.len() >= MAX_STREAMS => {}
            _ => _ = node.open(peer, choose(input, node.nat.served())),
        }
    }

    fn connect(&mut self, peer: usize, input: &mut Input<'_>) {
        let mut remote = Remote {
            role: choose(input, &[Role::Dialer, Role::Listener]),
            addr: choose(input, &[public_addr(peer), public_addr(peer), public_addr(1), HOME]),
            local: choose(input, &[HOME, HOME, OUTSIDE, (HOME.ip(), 50_000).into()]),
            info: (input.below(4) > 0).then(|| info(input)),
            ..Remote::dialed(peer)
        };
        if peer > 1 && input.bool() {
            let scope = choose(input, &[Scope::Global, Scope::Network]);
            remote.path = Path::Relayed(Circuit { relay: peer_id(1), limit: None, is_restricted: false, scope });
            self.relayed.insert(peer, (scope, BTreeSet::new()));
        }
        self.node.connect(&remote);
    }

    fn finish_task(&mut self, input: &mut Input<'_>) {
        use DialBackOutcome::{Answered, NotDialed, Unanswered, Unreachable};
        if self.tasks.is_empty() {
            return;
        }
        let task = self.tasks.swap_remove(input.below(self.tasks.len()));
        self.node.call(|nat, now| match task {
            Task::Dial(addr) => {
                let reached = addr.peer_id().filter(|_| input.bool()).into_iter().collect();
                nat.handle_dialed(now, &Dialed { addr, reached, failed: Vec::new() });
            }
            Task::Event(Event::Splice { id, .. }) => nat.handle_spliced(now, id),
            Task::Event(Event::DialBack(dial)) => {
                nat.handle_dialed_back(now, dial.id, choose(input, &[Answered, NotDialed, Unanswered, Unreachable]));
            }
            Task::Event(event) => panic!("{event:?} is no task"),
        });
    }

    fn use_stream(&mut self, input: &mut Input<'_>) {
        let Some((&id, stream)) = self.node.streams.iter().nth(input.below(self.node.streams.len())) else { return };
        if let Some(Ok(autonat::wire::Message::Request { nonce, .. })) =
            stream.sent.first().map(|sent| autonat::wire::Message::decode(sent))
        {
            self.nonce = nonce;
        }
        match input.below(12) {
            0 => self.node.fail(id, choose(input, &[Failure::Reset, Failure::Closed, Failure::Unsupported])),
            1 => self.node.set_full(id, !stream.is_full),
            _ if stream.state != State::Receiving => {}
            2 => {
                let len = input.below(32);
                self.node.send(id, Bytes::copy_from_slice(input.bytes(len)));
            }
            _ => self.node.send(id, message(&stream.protocol, self.nonce, input)),
        }
    }

    fn check(&mut self) {
        for command in mem::take(&mut self.node.commands) {
            match command {
                Wish::Punch(punch) => self.check_dial(node_of(&punch.peer).unwrap(), punch.addrs),
                // The dials of relays have a narrower scope.
                Wish::Dial { addr, scope: Scope::Global } => {
                    self.check_dial(node_of(&addr.peer_id().unwrap()).unwrap(), addr.socket_addr());
                }
                Wish::Dial { addr, .. } => self.tasks.push(Task::Dial(addr)),
                _ => {}
            }
        }
        for event in mem::take(&mut self.node.events) {
            match &event {
                Event::Dialed { attempt, .. } | Event::DialFailed { attempt, .. } => {
                    assert!(self.dialing.remove(attempt), "a dial has ended twice");
                }
                Event::DialBack(dial) => assert!(is_public(dial.addr.ip())),
                _ => {}
            }
            if let Event::Splice { .. } | Event::DialBack(_) = event {
                self.tasks.push(Task::Event(event));
            }
        }
        let node = &mut self.node;
        assert!(self.attempts.iter().all(|attempt| node.nat.is_dialing(*attempt) == self.dialing.contains(attempt)));
        let direct = node.announced.public.iter().filter(|addr| !addr.is_circuit());
        assert!(direct.map(|addr| addr.socket_addr().unwrap().ip()).all(is_public));
        node.opened.clear();
        node.streams.retain(|_, stream| stream.is_open());
        node.streams.values_mut().for_each(|stream| stream.sent.truncate(1));
    }

    fn check_dial(&mut self, peer: usize, addrs: impl IntoIterator<Item = SocketAddr>) {
        let (scope, dialed) = self.relayed.get_mut(&peer).expect("only a relayed peer is dialed");
        dialed.extend(addrs);
        assert!(dialed.len() <= MAX_PUNCH_ADDRS);
        assert!(dialed.iter().all(|addr| scope.allows(&Multiaddr::from_socket_addr(*addr))));
    }
}

fn choose<T: Clone>(input: &mut Input<'_>, choices: &[T]) -> T {
    choices[input.below(choices.len())].clone()
}

fn dial(nat: &mut Nat, now: Instant, attempt: AttemptId, input: &mut Input<'_>) {
    let circuit = relay_addr(1 + input.below(3)).to_circuit().unwrap();
    nat.dial(now, attempt, &circuit, peer_id(4), Scope::Network, input.bool());
}

fn addr(input: &mut Input<'_>) -> SocketAddr {
    let number = input.byte();
    match number % 8 {
        0 | 1 => OUTSIDE,
        2 => (OUTSIDE.ip(), number.into()).into(),
        3 => (HOME.ip(), PORT + u16::from(number / 8)).into(),
        4 => (input.array::<4>(), PORT).into(),
        5 => ([input.u16(), input.u16(), 0, 0, 0, input.u16(), input.u16(), 1], PORT).into(),
        _ => public_addr(usize::from(number / 8)),
    }
}

fn addrs(input: &mut Input<'_>) -> Vec<SocketAddr> {
    (0..input.below(6)).map(|_| addr(input)).collect()
}

fn multiaddrs(input: &mut Input<'_>) -> Vec<Multiaddr> {
    addrs(input).into_iter().map(Multiaddr::from_socket_addr).collect()
}

fn info(input: &mut Input<'_>) -> Info {
    Info {
        protocols: [HOP, DIAL_REQUEST, DCUTR].into_iter().filter(|_| input.bool()).collect(),
        observed_addr: Some(Multiaddr::from_socket_addr(addr(input))),
        listen_addrs: multiaddrs(input),
        ..Info::default()
    }
}

/// A well-formed message of the protocol, which need not be the expected one.
fn message(protocol: &ProtocolId, nonce: u64, input: &mut Input<'_>) -> Bytes {
    use autonat::wire::{DIAL_ERROR, Message, OK};
    let (kind, id) = (input.below(4), peer_id(1 + input.below(PEERS)));
    let status = if kind == 3 { Status::RESERVATION_REFUSED } else { Status::OK };
    let limit = input.bool().then_some(CircuitLimit { duration: None, bytes: Some(1) });
    match kind {
        0 if *protocol == HOP => Hop::Reserve.encode(),
        1 if *protocol == HOP => Hop::Connect(id).encode(),
        _ if *protocol == HOP => {
            let (expire, addrs) = (START.as_secs() + input.size() as u64, multiaddrs(input));
            let peer = Some(Peer { id, addrs: addrs.clone() });
            Hop::Status(Answer { status, peer, reservation: Some(Reservation { expire, addrs }), limit }).encode()
        }
        0 | 1 if *protocol == STOP => Stop::Connect(Peer { id, addrs: multiaddrs(input) }, limit).encode(),
        _ if *protocol == STOP => Stop::Status(status).encode(),
        0 if *protocol == DCUTR => dcutr::wire::Message::Sync.encode(),
        _ if *protocol == DCUTR => dcutr::wire::Message::Connect(addrs(input)).encode(),
        _ if *protocol == autonat::v1::PROTOCOL => autonat::v1::request(&multiaddrs(input)),
        _ if *protocol == DIAL_BACK => autonat::wire::encode_dial_back(nonce),
        0 => Message::Request { addrs: addrs(input).into_iter().map(Some).collect(), nonce }.encode(),
        1 => Message::Response { status: OK, index: 0, dial_status: choose(input, &[OK, DIAL_ERROR]) }.encode(),
        2 => Message::DataRequest { index: 0, bytes: input.size() as u64 }.encode(),
        _ => Message::Data(input.size().min(8000)).encode(),
    }
}
