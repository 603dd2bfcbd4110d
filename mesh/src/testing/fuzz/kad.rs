//! Kademlia against hostile peers.

use alloc::{vec, vec::Vec};
use core::time::Duration;

use septa_core::{
    Instant, Multiaddr, Seed,
    machine::{Inquiry, Reply},
    node::Scope,
    protobuf::Writer,
    testing::{
        fuzz::{MAX_INPUT, any_machine},
        swarm::peer_id,
    },
};

use crate::kad::{Config, Contact, K, Kademlia, Key, QueryId, Record, Target, Validator, Values, wire};

const LIFETIME: Duration = Duration::from_secs(60);

/// Decodes a message. Asserts that limits and scopes hold, and that its peers survive being passed on.
pub fn kad_wire(data: &[u8]) {
    decode_at_limit(data);
    pass_on_record(data, &[]);
    for scope in [Scope::Machine, Scope::Global] {
        let Ok(message) = wire::decode(data, scope) else { return };
        assert!(message.closer.len() <= wire::MAX_CLOSER && message.providers.len() <= wire::MAX_PROVIDERS);
        for Contact { addrs, .. } in message.closer.iter().chain(&message.providers) {
            assert!(addrs.len() <= 16 && addrs.iter().all(|addr| addr.socket().is_none() || scope.allows(addr)));
        }
        let [closer, providers] = [&message.closer, &message.providers].map(|all| Vec::from_iter(all.iter().take(K)));
        pass_on_record(message.record.unwrap_or_default(), &closer);
        let encoded = wire::encode(message.kind, &[], &closer, &providers, scope);
        let again = wire::decode(&encoded, scope).unwrap();
        assert!(encoded.len() <= wire::MAX_SENT_LEN && again.kind == message.kind);
        for (sent, received) in [(closer, again.closer), (providers, again.providers)] {
            assert!(sent.iter().map(|contact| contact.id).eq(received.iter().map(|contact| contact.id)));
        }
    }
}

/// Asserts that a record survives a response, and that peers never make that too long for rust-libp2p.
fn pass_on_record(data: &[u8], closer: &[&Contact]) {
    let now = Instant::EPOCH;
    let Some(record) = Record::decode(data, now, LIFETIME) else { return };
    assert!(record.expires > now && record.expires <= now.saturating_add(LIFETIME));

    let [bare, full] = [&[], closer].map(|peers| wire::encode_value(&record.encode(now), peers, Scope::Machine));
    assert_eq!(bare.len() <= wire::RUST_PACKET_LEN, full.len() <= wire::RUST_PACKET_LEN);
    let sent = wire::decode(&full, Scope::Machine).unwrap().record.unwrap();
    assert_eq!(Record::decode(sent, now, Duration::MAX), Some(record));
}

/// Decodes `data` as the end of a message that is cut at the limit. Only there is an incomplete field no violation.
fn decode_at_limit(data: &[u8]) {
    const UNKNOWN_FIELD: u32 = 15;
    /// The tag of that field, and a length of three bytes.
    const HEAD_LEN: usize = 4;

    let data = &data[..data.len().min(MAX_INPUT)];
    let mut long = Vec::with_capacity(wire::MAX_RECEIVED_LEN);
    Writer::new(&mut long).bytes(UNKNOWN_FIELD, &vec![0; wire::MAX_RECEIVED_LEN - HEAD_LEN - data.len()]);
    long.extend_from_slice(data);

    let cut = wire::decode(&long, Scope::Machine).expect("a message at the limit");
    assert!(cut.closer.len() <= wire::MAX_CLOSER && cut.providers.len() <= wire::MAX_PROVIDERS);
    match wire::decode(data, Scope::Machine) {
        Ok(whole) => assert_eq!(cut, whole),
        Err(_) => assert!(cut.is_truncated),
    }
}

/// Runs a server with small limits in [`any_machine`], while the application asks, provides and puts.
pub fn kad_operations(data: &[u8]) {
    let defaults = Config::new("fuzz").unwrap();
    let config = Config { max_queries: 3, max_questions: 6, max_own_keys: 2, max_records: 5, ..defaults };
    let mut queries = Vec::new();
    let validator =
        Validator::new(|_, value| is_valid(value)).selector(|_, first, second| first.len().cmp(&second.len()));
    let values = Values::default().fallback(validator).copies(2).lifetime(LIFETIME).max_bytes(3500);
    let machine = Kademlia::new(config, peer_id(9), Seed::from_bytes([1; 32])).with_values(values);
    any_machine(data, machine, |machine, now, bytes| {
        let [operation, number, ..] = *bytes else { return };
        let (key, peer) = (Key::sha256(&[number / 64]), peer_id(usize::from(number % 10)));
        match operation % 8 {
            _ if operation >= 128 => use_values(machine, now, operation, number, &mut queries),
            0 => queries.extend(machine.find(now, Target::Peer(peer), 1)),
            1 => queries.extend(machine.find(now, Target::Providers(key), number.into())),
            2 => queries.extend(machine.find(now, Target::Closest(key), number.into())),
            3 => queries.extend(machine.provide(now, key)),
            4 => machine.withdraw(&key),
            5 => queries.pop().into_iter().for_each(|query| machine.cancel(query)),
            6 => machine.set_addrs(now, &[Multiaddr::from_socket_addr(([10, 0, 0, number], 1).into())]),
            _ => {
                // A fuzzer rarely finds an announcement that names its own sender.
                let provider = Contact { id: peer, addrs: Vec::new() };
                let request = wire::encode(wire::Kind::AddProvider, key.as_bytes(), &[], &[&provider], Scope::Machine);
                machine.answer(now, peer, Inquiry::numbered(0), &request).unwrap();
            }
        }
        assert!(machine.records() <= 5);
        assert!(machine.peers().all(|known| (0..4).any(|real| known.id == peer_id(real))), "hearsay is in the table");
    });
}

fn is_valid(value: &[u8]) -> bool {
    value.first().is_none_or(|byte| byte % 4 != 0)
}

/// Asserts that no invalid value is stored or returned, and that a server has each value that it has just confirmed.
fn use_values(machine: &mut Kademlia, now: Instant, operation: u8, number: u8, queries: &mut Vec<QueryId>) {
    // One byte, so that the fuzzer finds responses with this key.
    let key = Key::new(&[number / 64]).unwrap();
    let peer = peer_id(usize::from(number % 5));
    let value = vec![number; usize::from(number % 3)];
    let quorum = usize::from(operation / 8 % 4);
    match operation % 8 {
        0 | 1 => queries.extend(machine.put(now, key, value, quorum)),
        2 => queries.extend(machine.put_to(now, key, value, &[peer], quorum)),
        3 | 4 => queries.extend(machine.get(now, key, quorum.checked_sub(1))),
        5 => machine.unpublish(&key),
        _ => {
            let mut ask = |request: &[u8]| machine.answer(now, peer, Inquiry::numbered(0), request).unwrap();
            let record = Record::new(key.clone(), value, Instant::NEVER);
            if ask(&wire::encode_put(key.as_bytes(), &record.encode(now))) != Reply::Never {
                let Reply::Now(response) = ask(&wire::encode_bare(wire::Kind::GetValue, key.as_bytes())) else {
                    panic!("a get is refused");
                };
                let stored = wire::decode(&response, Scope::Machine).unwrap().record.unwrap();
                assert_eq!(Record::decode(stored, now, LIFETIME).unwrap().value, record.value);
                assert!(is_valid(&record.value));
            }
        }
    }

    for query in queries {
        let servers = machine.take_put(*query);
        assert_ne!(servers, Some(Ok(0)));
        if let Some(Ok(Some(record))) = machine.take_get(*query) {
            assert!(is_valid(&record.value));
        }
    }
}
