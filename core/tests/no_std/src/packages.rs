//! Runs the machines for files and packages.

use alloc::{string::ToString, sync::Arc, vec, vec::Vec};
use core::{hint::black_box, time::Duration};

use septa_core::{Identity, Instant, Seed, crypto::RustCrypto, machine::Exchange};
use septa_mesh::{
    content::{self, Request, Transfers, wire::Query},
    folder::{Entry, EntryKind, Listing},
    hash::{ContentId, HashList, Kind, PIECE_SIZE},
    kad::{self, Kademlia, Key},
    offer::{Code, Sender},
    registry::{self, Artifact, Follower, Package, Record, Version},
};

const NOW: Instant = Instant::EPOCH;

pub(crate) fn run() {
    let id = hashes();
    transfers(id);
    offer();
    catalogue(id);
    dht(id);
}

fn seed(number: u8) -> Seed {
    Seed::from_bytes(black_box([number; 32]))
}

/// The hashes of two pieces fold to the id, and a listing survives its encoding.
fn hashes() -> ContentId {
    let bytes = black_box(vec![7; PIECE_SIZE + 1]);
    let id = HashList::of(Kind::File, &bytes).unwrap().id();
    assert!(id == ContentId::of(&bytes));
    let listing = Listing::new(vec![Entry { path: "src/lib.rs".into(), kind: EntryKind::File, size: 1 }]).unwrap();
    assert!(Listing::decode(&listing.encode()).unwrap().files() == 1);
    id
}

/// A fetch asks the provider that it was given.
fn transfers(id: ContentId) {
    let [local, provider] = [1, 2].map(|number| Identity::generate(seed(number)).peer_id());
    let mut machine = Transfers::new(content::Config::default(), local, seed(3));
    machine.fetch(NOW, id, Request { from: vec![provider], ..Request::default() }).unwrap();
    let request = machine.poll_question(NOW).unwrap();
    assert!(request.to == provider && Query::decode(&request.body).unwrap().content == id);
}

fn offer() {
    assert!(Code::generate(seed(1)).to_string().parse::<Code>().is_ok());
    assert!(Sender::new(NOW, black_box("holiday")).offer().name == "holiday");
}

/// The owner of a registry finds its own release.
fn catalogue(id: ContentId) {
    let (identity, config) = (Arc::new(Identity::generate(seed(1))), registry::Config::default());
    let key = identity.peer_id();
    let mut owner = Follower::new(config, key, identity, Arc::new(RustCrypto), seed(2), Vec::new()).unwrap();
    let package = Package::new("json".parse().unwrap(), Version::new(1, 2, 0));
    let release = Record::Release(package, Artifact { id, size: 1, sha256: [0; 32] });
    for record in [Record::Admit("alice".parse().unwrap(), key), release] {
        owner.append(NOW, Duration::ZERO, &record).unwrap();
    }
    assert!(owner.catalogue().search(black_box("js"))[0].id == id);
}

/// A node without servers accepts a key, and has no peer to tell.
fn dht(id: ContentId) {
    let mut node = Kademlia::new(kad::Config::new("team").unwrap(), Identity::generate(seed(1)).peer_id(), seed(2));
    assert!(node.provide(NOW, Key::content(id.as_bytes())).is_ok());
    assert!(node.poll_question(NOW).is_none());
}
