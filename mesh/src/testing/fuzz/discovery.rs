//! Peer exchange and bootstrap against hostile neighbours and name servers.

use alloc::{
    collections::VecDeque,
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::iter;

use septa_core::{
    Instant, Multiaddr, Role, Seed,
    machine::{Arrival, Protocol, Wish},
    node::{DialFailure, Dialed, Scope},
    testing::{
        fuzz::{Input, any_machine},
        swarm::peer_id,
    },
};

use crate::{
    bootstrap::{self, Bootstrap, Event, LookupId},
    exchange::{self, PeerExchange, fixtures, wire},
};

/// Decodes a request and a response of peer exchange. Asserts that limits hold, and that both survive a round trip.
pub fn exchange_wire(data: &[u8]) {
    if let Ok(protocol) = wire::decode_request(data) {
        assert_eq!(wire::decode_request(&wire::encode_request(protocol.as_ref())), Ok(protocol));
    }
    let Ok(offers) = wire::decode_response(data) else { return };
    assert!(offers.len() <= exchange::MAX_RECORDS);
    assert!(offers.iter().filter_map(wire::Offer::verify).all(|(_, addr)| addr.socket().is_some()));
    assert_eq!(wire::decode_response(&wire::encode_response(offers.iter().copied())).as_ref(), Ok(&offers));
}

/// Runs peer exchange in [`any_machine`], with peers that announce it and have signed records.
pub fn exchange_machine(data: &[u8]) {
    let infos = [1, 2, 3, 4].map(|host| fixtures::info(fixtures::record(host, &[fixtures::addr([10, 0, 0, host])])));
    let machine = PeerExchange::new(exchange::Config::default(), peer_id(9), Seed::from_bytes([1; 32]));
    let stopped = any_machine(data, machine, |machine, now, bytes| {
        for (peer, info) in infos.iter().cycle().skip(bytes.len() / 12).take(4).enumerate() {
            machine.handle_identified(now, &peer_id(peer), info);
        }
    });
    assert_eq!(stopped.machine().poll_timeout(), None, "a question has outlived its peer");
}

/// Runs bootstrap with any TXT records, outcomes of dials and peers that come and go.
///
/// Asserts that a round stays within its limits, that addresses from DNS are dialed with the global scope only, that
/// `Alone` and `Joined` alternate, and that a node without peers never stops trying.
pub fn bootstrap_operations(data: &[u8]) {
    let input = &mut Input::new(data);
    let addrs = [fixtures::addr([10, 0, 0, 1]), "/dnsaddr/list".parse().unwrap()];
    let mut machine = Bootstrap::new(bootstrap::Config::default(), addrs.to_vec(), Seed::from_bytes([1; 32]));
    let (mut now, mut connected, mut is_alone) = (Instant::EPOCH, [false; 6], false);
    let (mut lookups, mut dials) = (VecDeque::<LookupId>::new(), VecDeque::<Multiaddr>::new());
    let (mut lookups_in_round, mut dials_in_round) = (0, 0);
    while !input.is_empty() {
        let (operation, peer) = (input.below(8), input.below(connected.len()));
        match operation {
            0 if connected[peer] => machine.handle_disconnected(now, &peer_id(peer)),
            0 => machine
                .handle_connected(now, &Arrival::new(peer_id(peer), Role::Dialer, addrs[0].clone(), [0; 32], None)),
            1 | 2 => {
                now = now.max(machine.poll_timeout().unwrap_or(now));
                machine.handle_timeout(now);
                assert!(machine.poll_timeout().is_none_or(|next| next > now));
            }
            3 | 4 => {
                for addr in dials.drain(..dials.len().min(peer * 2)) {
                    machine.handle_dialed(now, &Dialed::failure(addr, DialFailure::Refused));
                }
            }
            _ => lookups.pop_front().into_iter().for_each(|id| machine.handle_txt(now, id, Ok(records(input)))),
        }
        connected[peer] ^= operation == 0;
        while let Some(command) = machine.poll_wish() {
            match command {
                Wish::KnownPeers(_) => {
                    (lookups_in_round, dials_in_round) = (0, 0);
                    machine.handle_known_peers(now, &[peer_id(peer)]);
                }
                Wish::Connect(peer) => machine.handle_dial_failed(now, &peer, &[]),
                Wish::Dial { addr, scope } => {
                    assert!(scope == Scope::Global || addr == addrs[0]);
                    dials.push_back(addr);
                    dials_in_round += 1;
                }
                other => panic!("{other:?}"),
            }
        }
        for event in iter::from_fn(|| machine.poll_event()) {
            if let Event::Lookup { id, .. } = event {
                lookups.push_back(id);
                lookups_in_round += 1;
            } else {
                is_alone = !is_alone;
                assert_eq!(event != Event::Joined, is_alone);
            }
        }
        assert!(lookups_in_round <= bootstrap::MAX_NAMES && dials_in_round <= bootstrap::MAX_LISTED + 1);
        assert!(!machine.problem().is_some_and(|problem| problem.to_string().contains(char::is_control)));
        assert!(if connected.contains(&true) {
            !is_alone
        } else {
            machine.poll_timeout().is_some() || !dials.is_empty()
        });
    }
}

fn records(input: &mut Input<'_>) -> Vec<String> {
    let [kind, first, count] = input.array();
    let numbers = (u16::from(first)..).take(count.into());
    match kind % 3 {
        0 => numbers.map(|number| format!("dnsaddr=/dnsaddr/{number}")).collect(),
        1 => numbers.map(|number| format!("dnsaddr=/dns/host/tcp/{number}")).collect(),
        _ => String::from_utf8_lossy(input.bytes(count.into()))
            .split('\n')
            .map(|line| format!("dnsaddr={line}"))
            .collect(),
    }
}
