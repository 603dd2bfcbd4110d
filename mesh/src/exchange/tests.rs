//! The addresses that are passed on and dialed, with neighbours that lie.

use alloc::{format, vec};
use core::iter;

use septa_core::{
    Role, SignedPeerRecord,
    node::DialFailure,
    testing::{
        identity,
        machines::{Probe, Questions},
        swarm::{Swarm, peer_id},
    },
};

use super::{
    fixtures::{addr, info, record},
    wire::Offer,
    *,
};

const PUBLIC: [u8; 4] = [203, 0, 113, 1];

fn at(seconds: u64) -> Instant {
    Instant::EPOCH.saturating_add(Duration::from_secs(seconds))
}

fn peer(number: u8) -> PeerId {
    identity(number).peer_id()
}

fn machine() -> PeerExchange {
    PeerExchange::new(Config::default(), peer(0), Seed::from_bytes([1; 32]))
}

/// Takes a request id from a swarm, because only carriers create them.
fn request_id() -> Inquiry {
    let mut swarm = Swarm::of_exchanges([Probe::<Questions>::default(), Probe::default()], Duration::from_millis(1));
    let request = Question { id: 0, to: peer_id(1), body: "?".into(), timeout: Duration::from_secs(2) };
    swarm.machine_mut(0).form.unasked.push_back(request);
    swarm.run(Duration::from_secs(1));
    *swarm.machines()[1].form.deferred.keys().next().unwrap()
}

impl PeerExchange {
    fn connect(&mut self, number: u8, role: Role, ip: [u8; 4], signed: &[Multiaddr]) {
        self.handle_connected(
            at(0),
            &Arrival::new(peer(number), role, addr(ip), [0; 32], Some(info(record(number, signed)))),
        );
    }

    fn asked_by(&mut self, second: u64, number: u8) -> Reply {
        self.handle_question(at(second), &peer(number), request_id(), Bytes::new()).unwrap()
    }

    fn requests(&mut self, second: u64) -> Vec<Question> {
        self.handle_timeout(at(second));
        iter::from_fn(|| self.poll_question(at(second))).collect()
    }

    fn dials(&mut self) -> Vec<Multiaddr> {
        let dial = |command| if let Wish::Dial { addr, .. } = command { Some(addr) } else { None };
        iter::from_fn(|| self.poll_wish()).filter_map(dial).collect()
    }
}

fn offered(reply: Reply) -> BTreeSet<PeerId> {
    let Reply::Now(response) = reply else { panic!("{reply:?}") };
    assert!(response.len() <= MAX_ANSWER_LEN);
    wire::decode_response(&response).unwrap().iter().map(|offer| offer.verify().unwrap().0).collect()
}

fn response(records: &[SignedPeerRecord]) -> Bytes {
    wire::encode_response(
        records.iter().map(|record| Offer { record: record.envelope(), addr: record.addrs()[0].as_bytes() }),
    )
}

/// The number of dials that a response of a neighbour at `ip` causes.
fn dials_after(ip: [u8; 4], response: Bytes) -> Result<usize, Violation> {
    let mut machine = machine();
    machine.connect(1, Role::Dialer, ip, &[]);
    let id = machine.requests(0)[0].id;
    machine.handle_answer(at(0), id, Ok(response)).map(|()| machine.dials().len())
}

#[test]
fn a_response_causes_two_dials_one_for_each_public_network_and_none_of_narrower_scope() {
    let sixteen = |ip: fn(u8) -> [u8; 4]| {
        response(&(2..18).map(|number| record(number, &[addr(ip(number))])).collect::<Vec<_>>())
    };
    for (response, expected) in [
        (sixteen(|number| [198, number, 0, 1]), [2, 2]),
        (sixteen(|number| [198, 18, number, 1]), [1, 1]),
        (sixteen(|number| [10, 0, 0, number]), [0, 2]),
        (sixteen(|number| [100, 64, 0, number]), [0, 2]),
        (sixteen(|number| [127, 0, 0, number]), [0, 0]),
    ] {
        assert_eq!([PUBLIC, [10, 0, 0, 1]].map(|ip| dials_after(ip, response.clone()).unwrap()), expected);
    }
}

#[test]
fn forged_unsigned_named_and_known_peers_are_not_dialed_and_excess_is_a_violation() {
    let single = |record: &[u8], ip| wire::encode_response([Offer { record, addr: addr(ip).as_bytes() }]);
    let good = record(2, &[addr(PUBLIC)]);
    let mut forged = good.envelope().to_vec();
    *forged.last_mut().unwrap() ^= 1;
    for (response, expected) in [
        (single(good.envelope(), PUBLIC).repeat(16).into(), Ok(1)),
        (single(good.envelope(), PUBLIC).repeat(17).into(), Err(Violation)),
        (single(good.envelope(), [192, 0, 2, 1]), Ok(0)),
        (single(&forged, PUBLIC), Ok(0)),
        (response(&[record(2, &["/dns/a.example/tcp/1".parse().unwrap()])]), Ok(0)),
        (response(&[0, 1].map(|known| record(known, &[addr(PUBLIC)]))), Ok(0)),
        (single(&[0; MAX_RECORD_LEN], PUBLIC), Ok(0)),
        (single(&[0; MAX_RECORD_LEN + 1], PUBLIC), Err(Violation)),
    ] {
        assert_eq!(dials_after(PUBLIC, response), expected);
    }
}

#[test]
fn two_neighbours_are_asked_every_thirty_seconds_while_peers_are_missing() {
    let mut machine = machine();
    (1..8).for_each(|number| machine.connect(number, Role::Dialer, PUBLIC, &[]));
    for (second, expected) in [(0, 2), (29, 0), (30, 2)] {
        let requests = machine.requests(second);
        assert_eq!(requests.len(), expected);
        requests.iter().for_each(|request| machine.handle_answer(at(second), request.id, Err(Failure::Reset)).unwrap());
    }
    machine.connect(8, Role::Dialer, PUBLIC, &[]);
    assert_eq!(machine.poll_timeout(), None);
}

#[test]
fn only_addresses_that_were_signed_and_reached_are_passed_on() {
    let (mut machine, private, victim) = (machine(), [10, 0, 0, 1], addr([192, 0, 2, 1]));
    machine.connect(1, Role::Listener, PUBLIC, core::slice::from_ref(&victim));
    machine.connect(2, Role::Dialer, PUBLIC, &[victim]);
    machine.connect(3, Role::Dialer, private, &[addr(private)]);
    (4..6).for_each(|number| machine.connect(number, Role::Listener, PUBLIC, &[addr(PUBLIC)]));
    assert_eq!((offered(machine.asked_by(0, 1)), machine.dials()), ([].into(), vec![]));
    assert_eq!([1, 4, 5].map(|number| machine.asked_by(0, number)), [Reply::Never, Reply::Later, Reply::Later]);
    let [open, closed] = machine.dials().try_into().unwrap();
    machine.handle_dialed(at(0), &Dialed { addr: open, reached: vec![peer(4)], failed: vec![] });
    machine.handle_dialed(at(0), &Dialed::failure(closed, DialFailure::Refused));
    assert_eq!([(); 2].map(|()| offered(machine.poll_reply().unwrap().1).len()), [0, 1]);
    assert_eq!([1, 5].map(|number| offered(machine.asked_by(1, number))), [[peer(4)].into(), [peer(4)].into()]);
    for (second, protocol, expected) in [(2, PROTOCOL, 1), (3, ProtocolId::from_static("/other"), 0)] {
        let reply = machine.handle_question(at(second), &peer(1), request_id(), wire::encode_request(Some(&protocol)));
        assert_eq!(offered(reply.unwrap()).len(), expected);
    }
}

#[test]
fn responses_stay_within_their_limits() {
    for (padding, expected) in [(0, 16), (35, 8)] {
        let (mut machine, mut signed) = (machine(), vec![addr(PUBLIC)]);
        signed.resize(1 + padding, format!("/dns/{}", "a".repeat(200)).parse().unwrap());
        (1..20).for_each(|number| machine.connect(number, Role::Dialer, PUBLIC, &signed));
        assert_eq!(offered(machine.asked_by(0, 1)).len(), expected);
    }
}

#[test]
fn a_crowd_behind_firewalls_gets_few_dial_backs_and_all_responses() {
    let mut machine = machine();
    for number in 1..=20 {
        machine.connect(number, Role::Listener, PUBLIC, &[addr(PUBLIC)]);
        assert_eq!(machine.asked_by(0, number), Reply::Later);
    }
    assert_eq!((machine.dials().len(), machine.poll_timeout()), (MAX_DIAL_BACKS, Some(at(2))));
    machine.handle_timeout(at(2));
    assert_eq!(iter::from_fn(|| machine.poll_reply()).count(), 20);
}

#[test]
fn a_node_whose_only_neighbour_offers_nothing_says_so() {
    let mut machine = machine();
    machine.connect(1, Role::Dialer, PUBLIC, &[]);
    let id = machine.requests(0)[0].id;
    machine.handle_answer(at(0), id, Ok(Bytes::new())).unwrap();
    assert_eq!(machine.problem(), Some(&Problem::NoOffers));
}
