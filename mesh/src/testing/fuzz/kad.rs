//! Kademlia against hostile peers.

use alloc::{vec, vec::Vec};

use septa_core::{
    Multiaddr, Seed,
    machine::Inquiry,
    node::Scope,
    protobuf::Writer,
    testing::{
        fuzz::{MAX_INPUT, any_machine},
        swarm::peer_id,
    },
};

use crate::kad::{Config, Contact, K, Kademlia, Key, Target, wire};

/// Decodes a message. Asserts that limits and scopes hold, and that its peers survive being passed on.
pub fn kad_wire(data: &[u8]) {
    decode_at_limit(data);
    for scope in [Scope::Machine, Scope::Global] {
        let Ok(message) = wire::decode(data, scope) else { return };
        assert!(message.closer.len() <= wire::MAX_CLOSER && message.providers.len() <= wire::MAX_PROVIDERS);
        for Contact { addrs, .. } in message.closer.iter().chain(&message.providers) {
            assert!(addrs.len() <= 16 && addrs.iter().all(|addr| addr.socket().is_none() || scope.allows(addr)));
        }
        let [closer, providers] = [&message.closer, &message.providers].map(|all| Vec::from_iter(all.iter().take(K)));
        let encoded = wire::encode(message.kind, &[], &closer, &providers, scope);
        let again = wire::decode(&encoded, scope).unwrap();
        assert!(encoded.len() <= wire::MAX_SENT_LEN && again.kind == message.kind);
        for (sent, received) in [(closer, again.closer), (providers, again.providers)] {
            assert!(sent.iter().map(|contact| contact.id).eq(received.iter().map(|contact| contact.id)));
        }
    }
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

/// Runs a server with small limits in [`any_machine`], while the application asks and provides.
pub fn kad_operations(data: &[u8]) {
    let defaults = Config::new("fuzz").unwrap();
    let config = Config { max_queries: 3, max_questions: 6, max_own_keys: 2, max_records: 5, ..defaults };
    let mut queries = Vec::new();
    any_machine(data, Kademlia::new(config, peer_id(9), Seed::from_bytes([1; 32])), |machine, now, bytes| {
        let [operation, number, ..] = *bytes else { return };
        let (key, peer) = (Key::sha256(&[number / 64]), peer_id(usize::from(number % 10)));
        match operation % 8 {
            0 => queries.extend(machine.find(now, Target::Peer(peer), 1)),
            1 => queries.extend(machine.find(now, Target::Holders(key), number.into())),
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
