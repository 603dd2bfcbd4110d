//! Content on a `Host`, as an embedder runs it: with real connections, and a store of its own.

use std::time::Duration;

use septa_core::{
    Seed, connection,
    host::Running,
    node,
    testing::{
        hosts::{Net, peer},
        providers,
    },
};
use septa_mesh::{
    content::{Action, Config, Event, Job, Outcome, Request, Transfers},
    hash::{HashList, Kind},
};

/// The machine of one host, with a store that holds one file in memory.
struct End {
    host: usize,
    machine: Running<Transfers>,
    file: Vec<u8>,
}

impl End {
    fn new(net: &mut Net, host: usize, file: Vec<u8>) -> Self {
        let transfers = Transfers::new(Config::default(), peer(host), Seed::from_bytes([1; 32]));
        let machine = net.hosts[host].run(net.now, transfers).unwrap();
        Self { host, machine, file }
    }

    fn run_jobs(&mut self, net: &mut Net) {
        let transfers = &mut net.hosts[self.host][self.machine];
        while let Some(Job { id, piece, action }) = transfers.poll_disk() {
            let start = usize::try_from(piece.layout.offset(piece.number)).unwrap();
            let end = start + piece.layout.piece_len(piece.number);
            let outcome = match action {
                Action::Read { header } => Outcome::Read([&header, &self.file[start..end]].concat().into()),
                Action::Write(bytes) if piece.verify(&bytes) => {
                    self.file.resize(self.file.len().max(end), 0);
                    self.file[start..end].copy_from_slice(&bytes);
                    Outcome::Good
                }
                Action::Write(_) | Action::Check => Outcome::Wrong,
            };
            transfers.handle_disk(net.now, id, outcome);
        }
    }
}

#[test]
fn a_host_fetches_a_file_and_its_provider_counts_the_copy() {
    let file = Vec::from_iter((0..=250).cycle().take(600_000));
    let list = HashList::of(Kind::File, &file).unwrap();
    let id = list.id();
    assert!(list.layout().pieces() > 1);

    let mut net = Net::new(2, 1, &node::Config::default(), &connection::Config::default(), &providers()[0]);
    let mut provider = End::new(&mut net, 0, file);
    let mut fetcher = End::new(&mut net, 1, Vec::new());
    net.hosts[0][provider.machine].hold(list.clone());
    net.keep(1, 0);
    net.wait(Duration::from_secs(1));

    net.hosts[1][fetcher.machine].fetch(net.now, id, Request::default()).unwrap();
    for _ in 0..20 {
        net.hosts[0][provider.machine].count_copies(net.now, &id);
        net.wait(Duration::from_millis(50));
        provider.run_jobs(&mut net);
        fetcher.run_jobs(&mut net);
    }

    assert_eq!(net.hosts[1].next_event(fetcher.machine), Some(Event::Fetched(list)));
    assert!(fetcher.file == provider.file);
    assert_eq!(net.hosts[0][provider.machine].copies(&id), 1);
}
