//! One machine, with peers and a disk that the test plays. The hash of a piece stands for its bytes.

mod blame;
mod blinding;
mod failures;
mod fetching;
mod limits;
mod serving;
mod wire;

use alloc::{vec, vec::Vec};
use core::{iter, time::Duration};

use septa_core::{
    Role,
    machine::{Exchange, Failure, Protocol, Reply},
    testing::swarm::{arrival, node_of, peer_id},
};

use super::{
    wire::{Header, Map, Part, Proof, Query, Status},
    *,
};
use crate::hash::{Kind, Layout, PIECE_SIZE};

const SECOND: Duration = Duration::from_secs(1);

type Response = Result<Bytes, Failure>;

fn content(kind: Kind, pieces: u32) -> HashList {
    let hashes = (0..pieces).map(|piece| *ContentId::of(&piece.to_be_bytes()).as_bytes()).collect();
    HashList::new(kind, Layout::new(u64::from(pieces) * PIECE_SIZE as u64).unwrap(), hashes).unwrap()
}

fn file(pieces: u32) -> HashList {
    content(Kind::File, pieces)
}

fn header(list: &HashList, status: Status) -> Header {
    Header { status, layout: Some(list.layout()), ..Header::default() }
}

fn response(header: &Header, data: &[u8]) -> Option<Response> {
    Some(Ok([&header.encode(), data].concat().into()))
}

fn gone() -> Option<Response> {
    response(&Header::default(), &[])
}

fn honest(list: &HashList, part: Part) -> Option<Response> {
    let data = match part {
        Part::Have(_) => return response(&header(list, Status::NoData), &[]),
        Part::Top => list.top().as_flattened(),
        Part::Hashes(page) => list.page(page).as_flattened(),
        Part::Piece(piece) => &list.pieces()[piece as usize],
    };
    response(&header(list, Status::Data), data)
}

/// Proves the size, and then leaves requests for pieces open.
fn stalling(list: &HashList, part: Part) -> Option<Response> {
    honest(list, part).filter(|_| !matches!(part, Part::Piece(piece) if piece != list.layout().last_piece()))
}

/// Makes a response come from a peer that knows the id.
fn with_proof(machine: &Transfers, request: u64, response: Bytes) -> Bytes {
    let (Some((_, open)), Ok((header, data))) = (machine.open.get(&request), Header::decode(&response)) else {
        return response;
    };
    let proof = Some(Proof::new(&open.query.content, &open.peer, &machine.local));
    [&Header { proof, ..header }.encode(), data].concat().into()
}

struct Rig {
    machine: Transfers,
    now: Instant,
    /// Every request so far.
    asked: Vec<(usize, Query)>,
    open: Vec<(u64, usize, Part)>,
    /// `None` leaves the job in `jobs`.
    disk: fn(&Job) -> Option<Outcome>,
    jobs: Vec<Job>,
    inquiries: u64,
}

fn sound_disk(job: &Job) -> Option<Outcome> {
    Some(match &job.action {
        Action::Read { header } => Outcome::Read([&header[..], &job.piece.hash].concat().into()),
        Action::Write(bytes) if bytes[..] == job.piece.hash => Outcome::Good,
        _ => Outcome::Wrong,
    })
}

impl Rig {
    fn new(neighbours: usize) -> Self {
        let machine = Transfers::new(Config::default(), peer_id(99_999), Seed::from_bytes([1; 32]));
        let (asked, open, jobs) = Default::default();
        let mut rig = Self { machine, now: Instant::EPOCH, asked, open, disk: sound_disk, jobs, inquiries: 0 };
        (0..neighbours).for_each(|peer| rig.connect(peer));
        rig
    }

    fn fetching(neighbours: usize, list: &HashList) -> Self {
        let mut rig = Self::new(neighbours);
        rig.fetch(list, Request::default());
        rig
    }

    fn holding(neighbours: usize, list: &HashList) -> Self {
        let mut rig = Self::new(neighbours);
        rig.machine.hold(list.clone());
        rig
    }

    fn connect(&mut self, peer: usize) {
        self.machine.handle_connected(self.now, &arrival(peer, Role::Listener, 0));
    }

    fn fetch(&mut self, list: &HashList, request: Request) {
        self.machine.fetch(self.now, list.id(), request).unwrap();
    }

    /// Runs jobs and answers requests until nothing happens any more. `None` leaves a request open.
    fn settle(&mut self, mut peers: impl FnMut(usize, Part) -> Option<Response>) {
        for _ in 0..10_000 {
            let Self { machine, now, asked, open, disk, jobs, .. } = self;
            while let Some(request) = machine.poll_question(*now) {
                let (peer, query) = (node_of(&request.to).unwrap(), Query::decode(&request.body).unwrap());
                asked.push((peer, query));
                open.push((request.id, peer, query.part));
            }
            jobs.extend(iter::from_fn(|| machine.poll_disk()));
            let before = open.len() + jobs.len();
            jobs.retain(|job| disk(job).map(|outcome| machine.handle_disk(*now, job.id, outcome)).is_none());
            open.retain(|&(id, peer, part)| {
                let Some(response) = peers(peer, part) else { return true };
                let response = response.map(|bytes| with_proof(machine, id, bytes));
                let _ = machine.handle_answer(*now, id, response);
                false
            });
            if open.len() + jobs.len() == before {
                return;
            }
        }
        panic!("the machine asks without a pause");
    }

    fn run(&mut self, time: Duration, mut peers: impl FnMut(usize, Part) -> Option<Response>) {
        let end = self.now.saturating_add(time);
        self.settle(&mut peers);
        while let Some(next) = self.machine.poll_timeout().filter(|next| *next <= end) {
            self.now = self.now.max(next);
            self.machine.handle_timeout(self.now);
            self.settle(&mut peers);
        }
        self.now = end;
    }

    /// Answers `count` requests honestly, and leaves the rest open.
    fn deliver(&mut self, list: &HashList, count: usize) {
        let mut left = 0..count;
        self.settle(|_, part| left.next().and_then(|_| honest(list, part)));
    }

    /// The events, apart from requests for providers.
    fn results(&mut self) -> Vec<Event> {
        iter::from_fn(|| self.machine.poll_event())
            .filter(|event| !matches!(event, Event::ProvidersWanted(_)))
            .collect()
    }

    fn commands(&mut self) -> Vec<Wish> {
        iter::from_fn(|| self.machine.poll_wish()).collect()
    }

    fn asked_pieces(&self) -> Vec<u32> {
        self.asked
            .iter()
            .filter_map(|(_, query)| if let Part::Piece(n) = query.part { Some(n) } else { None })
            .collect()
    }

    /// Asks the machine. Returns the response if it comes at once. Requests are numbered from 1.
    fn ask(&mut self, peer: usize, query: Query) -> Option<Header> {
        self.inquiries += 1;
        let reply =
            self.machine.handle_question(self.now, &peer_id(peer), Inquiry::numbered(self.inquiries), query.encode());
        if let Reply::Now(response) = reply.unwrap() { Some(Header::decode(&response).unwrap().0) } else { None }
    }

    /// Runs the disk, and takes the deferred responses.
    fn replies(&mut self) -> Vec<(Inquiry, Status, Vec<u8>)> {
        self.settle(|_, _| None);
        let decode = |(request_id, reply)| {
            let Reply::Now(response) = reply else { panic!("no answer") };
            Header::decode(&response).map(|(header, data)| (request_id, header.status, data.to_vec())).unwrap()
        };
        iter::from_fn(|| self.machine.poll_reply()).map(decode).collect()
    }
}

fn query(list: &HashList, part: Part) -> Query {
    Query { content: list.id(), part, wants_peers: true, insists: true, proof: None }
}
