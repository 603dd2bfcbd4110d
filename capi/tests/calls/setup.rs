//! Keys, settings, the order of calls and the guard.

use septa_capi::{ErrorKind::*, Guard, Host, MAX_ANNOUNCED, MAX_PROTOCOLS, MIN_BUFFER};
use septa_core::Identity;

use crate::pair::{assert_fails, host};

#[test]
fn a_stored_key_keeps_the_peer_id() {
    let first = Host::new(None, None).unwrap();
    assert_ne!(Host::new(None, None).unwrap().peer_id(), first.peer_id());
    assert_eq!(Host::new(Some(&first.key()), None).unwrap().peer_id(), first.peer_id());
    assert_eq!(Identity::from_protobuf(&first.key()).unwrap().peer_id(), first.peer_id());
    assert_fails(Host::new(Some(&first.key()[..60]), None), Invalid, "key");
}

#[test]
fn bad_settings_are_named_and_can_be_corrected() {
    let mut host = host(1);
    assert_fails(host.set("max_conections", 1), Unknown, "max_connections");
    assert_fails(host.set("max_window", 1 << 32), Invalid, "too large");
    host.set("max_connections", 0).unwrap();
    assert_fails(host.start(0), Invalid, "max_connections");
    assert_fails(host.poll(0, &mut [0; MIN_BUFFER]), State, "not started");
    host.set("max_connections", 1).unwrap();
    host.start(0).unwrap();
    assert_fails(host.set("max_connections", 2), State, "started already");
    assert_fails(host.start(0), State, "started already");
    assert_fails(host.poll(0, &mut [0; MIN_BUFFER - 1]), Invalid, "buffer");
    assert_fails(host.poll(1 << 63, &mut [0; MIN_BUFFER]), Invalid, "2^63");
    assert_eq!(host.poll((1 << 63) - 1, &mut [0; MIN_BUFFER]), Ok(None));
}

#[test]
fn protocols_and_addresses_are_bounded() {
    let mut host = host(1);
    assert_fails(host.serve("/ipfs/ping/1.0.0"), Invalid, "itself");
    for number in (0..MAX_PROTOCOLS).chain([3]) {
        assert_eq!(host.serve(&format!("/p/{number}")), Ok(number));
    }
    assert_fails(host.serve("/more"), Limit, "128");
    host.announce(["/ip4/192.0.2.1/tcp/1"; MAX_ANNOUNCED]).unwrap();
    assert_fails(host.announce(["/ip4/192.0.2.1/tcp/1"; MAX_ANNOUNCED + 1]), Limit, "32");
}

#[test]
fn the_guard_admits_one_thread_and_none_after_a_panic() {
    let guard = Guard::new(1).unwrap();
    let read = || guard.with(|value| Ok(*value));
    assert_fails(guard.with(|_| std::thread::scope(|scope| scope.spawn(read).join().unwrap())), Busy, "thread");
    assert_eq!(read(), Ok(1));
    assert_fails(guard.with::<()>(|_| panic!("on purpose")), Broken, "bug");
    assert_fails(read(), Broken, "bug");
}
