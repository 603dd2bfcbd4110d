//! One node fetches 1 GiB from eight providers, of which four fail it.

use std::ops::Range;

use blake3::hazmat::{Mode, merge_subtrees_non_root};
use septa_core::{SeedStream, testing::swarm::Swarm};
use septa_mesh::hash::{HashList, Kind, Layout};

use super::{
    GIB, MILLI,
    disk::{Disk, Fault},
    fetch, file,
    node::Node,
    run_until, seconds_to_fetch, swarm,
};
use crate::network::{rng, size};

const FETCHER: usize = 0;
const LIAR: usize = 1;
const CORRUPTER: usize = 2;
const STALLER: usize = 3;
const CHANGED: usize = 4;
const HONEST: Range<usize> = 5..9;
const PROVIDERS: Range<usize> = LIAR..HONEST.end;
/// A provider counts as dropped if this many pieces are written while it is asked for none.
const MAX_GAP: usize = 256;

/// The parents of all pairs of hashes. They pass as the list of a file with the same id and half the size.
fn halved(file: &HashList) -> HashList {
    let parents = file.pieces().chunks(2).map(|pair| merge_subtrees_non_root(&pair[0], &pair[1], Mode::Hash));
    let half = HashList::new(Kind::File, Layout::new(file.layout().size() / 2).unwrap(), parents.collect()).unwrap();
    assert_eq!(half.id(), file.id());
    half
}

/// The provider `nearest` answers long before all others. Faults begin after `reads` good pieces.
fn providers(file: &HashList, nearest: usize, reads: usize, rng: &mut SeedStream) -> Swarm<Node> {
    let latency = move |from, to| if from + to == FETCHER + nearest { MILLI } else { 10 * MILLI };
    let mut swarm = swarm(PROVIDERS.end, MILLI, rng).with_latencies(latency);
    PROVIDERS.for_each(|provider| swarm.machine_mut(provider).hold(file));
    swarm.machine_mut(LIAR).hold(&halved(file));
    for (provider, fault) in [
        (LIAR, Fault::Corrupts(0)),
        (CORRUPTER, Fault::Corrupts(reads)),
        (STALLER, Fault::Stalls(reads)),
        (CHANGED, Fault::Changes(reads)),
    ] {
        swarm.machine_mut(provider).disk.fault = Some(fault);
    }
    swarm
}

/// Fetches until the end or a crash, and checks that no honest provider is dropped or reported.
fn attempt(swarm: &mut Swarm<Node>, file: &HashList) {
    PROVIDERS.for_each(|provider| swarm.connect(FETCHER, provider));
    fetch(swarm, FETCHER, file);
    let mut last_asked = [(0, 0); PROVIDERS.end];
    run_until(swarm, |nodes| {
        let fetcher = &nodes[FETCHER];
        for provider in HONEST {
            let (reads, writes) = &mut last_asked[provider];
            if *reads < nodes[provider].disk.reads {
                (*reads, *writes) = (nodes[provider].disk.reads, fetcher.disk.writes);
            }
            assert!(fetcher.disk.writes - *writes < MAX_GAP, "holder {provider} is dropped after {writes} writes");
        }
        fetcher.disk.has_crashed || fetcher.fetched_at.is_some()
    });
    assert!(swarm.machines()[FETCHER].reported.iter().all(|provider| [LIAR, CORRUPTER].contains(provider)));
}

/// The worst figures of several fetches.
#[derive(Default)]
struct Worst {
    seconds: f64,
    /// The percentage of pieces that were sent in vain, including wrong ones and those lost in a crash.
    twice: f64,
}

impl Worst {
    fn add(&mut self, nodes: &[Node], file: &HashList) {
        assert!(nodes[CHANGED].has_lost_its_copy);
        let sent: usize = nodes.iter().map(|node| node.disk.reads).sum();
        self.twice = self.twice.max(100.0 * (sent as f64 / file.pieces().len() as f64 - 1.0));
        self.seconds = self.seconds.max(seconds_to_fetch(&nodes[..=FETCHER], file));
    }

    fn check(&self, case: &str) {
        println!("1 GiB from 8 holders, {case}: at most {:.1} s and {:.2} % twice", self.seconds, self.twice);
        assert!(self.twice <= 5.0);
    }
}

#[test]
fn the_right_pieces_come_whichever_provider_answers_first() {
    let (mut rng, mut worst) = (rng(), Worst::default());
    let file = file(GIB, &mut rng);
    for nearest in LIAR..=HONEST.start {
        for reads in [0, 100] {
            let mut swarm = providers(&file, nearest, reads, &mut rng);
            attempt(&mut swarm, &file);
            assert!(swarm.machines()[FETCHER].disk.refusals > 0);
            worst.add(swarm.machines(), &file);
        }
    }
    worst.check("no crash");
}

#[test]
fn a_fetch_resumes_after_a_crash_at_any_write() {
    let (mut rng, mut worst) = (rng(), Worst::default());
    let file = file(GIB, &mut rng);
    let (last, stride) = (file.pieces().len() - 1, size(401, 1));
    let crashes = Vec::from_iter((0..=last).filter(|&write| write < 4 || write > last - 4 || write % stride == 0));
    for &write in &crashes {
        let mut swarm = providers(&file, LIAR + write % 5, write % 3 * 50, &mut rng);
        swarm.machine_mut(FETCHER).disk.fault = Some(Fault::Crashes(write));
        attempt(&mut swarm, &file);
        let crashed = swarm.restart(FETCHER, Node::new(FETCHER, &mut rng));
        assert!(crashed.fetched_at.is_none(), "the fetch has ended before write {write}");
        swarm.machine_mut(FETCHER).disk.pieces = crashed.disk.pieces;
        attempt(&mut swarm, &file);
        worst.add(swarm.machines(), &file);
    }
    worst.check(&format!("a crash at each of {} writes", crashes.len()));
}

#[test]
fn only_forgers_are_banned_and_only_the_third_time() {
    let mut rng = rng();
    let file = file(GIB / 16, &mut rng);
    let mut swarm = providers(&file, LIAR, 0, &mut rng);
    for banned in [&[][..], &[], &[LIAR, CORRUPTER]] {
        swarm.machine_mut(CHANGED).hold(&file);
        attempt(&mut swarm, &file);
        let fetcher = swarm.machine_mut(FETCHER);
        assert_eq!(fetcher.reported, banned);
        fetcher.machine.remove(&file.id());
        fetcher.disk = Disk::default();
    }
}
