//! Packets for the mDNS machine.

use alloc::collections::BTreeSet;
use core::{net::IpAddr, time::Duration};

use septa_core::{Instant, PeerId, Seed};

use crate::mdns::{Config, Event, Interface, MAX_ADDRS, Mdns, TTL};

const MAX_PEERS: usize = 3;

/// Delivers one packet from senders on and off the link. Addresses must stay on the link, be bounded and expire.
pub fn mdns(data: &[u8]) {
    let ip = |text: &str| text.parse::<IpAddr>().unwrap();
    let [v4, v6] =
        [("10.1.0.1", 24), ("fd01::1", 16)].map(|(own, prefix_len)| Interface { index: 1, ip: ip(own), prefix_len });
    let is_on_link = |addr| match addr {
        IpAddr::V4(addr) => matches!(addr.octets(), [10, 1, 0, 2 | 3]),
        IpAddr::V6(addr) => addr.segments()[0] == 0xfd01,
    };
    let config = Config { max_peers: MAX_PEERS, ..Config::default() };
    let mut machine = Mdns::new(config, PeerId::from_bytes(&[0, 1, 0]).unwrap(), Seed::from_bytes([0; 32]));
    let (mut now, mut book) = (Instant::EPOCH, BTreeSet::new());
    machine.handle_interfaces(now, &[v4, v6], &[(v4.ip, 1).into()]);

    let second = Duration::from_secs(1);
    for (interface, sender, pause) in [
        (v4, "10.1.0.2", second),
        (v4, "10.1.0.3", second),
        (v6, "fe80::2", second),
        (v4, "10.9.0.2", second),
        (v6, "fd01::2", TTL),
    ] {
        machine.handle_packet(now, interface, ip(sender), data);
        now = now.saturating_add(pause);
        while machine.poll_packet(now).is_some() {}
        while let Some(event) = machine.poll_event(now) {
            match event {
                Event::Found { peer, addr } => {
                    assert!(is_on_link(addr.socket().unwrap().1.ip()), "{addr}");
                    assert!(book.insert(addr.with_peer(peer).unwrap()) && book.len() <= MAX_PEERS * MAX_ADDRS);
                }
                Event::Expired { peer, addr } => assert!(book.remove(&addr.with_peer(peer).unwrap())),
            }
        }
        while let Some(addr) = machine.poll_dial(now, |_| false) {
            assert!(book.contains(&addr), "{addr}");
            machine.handle_dialed(now, &addr);
        }
        assert!(machine.poll_timeout() > Some(now), "the caller would spin");
    }
    assert!(book.is_empty(), "{book:?}");
}
