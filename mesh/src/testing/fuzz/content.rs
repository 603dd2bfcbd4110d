//! The content protocol against hostile peers and a slow disk.

use alloc::{collections::BTreeSet, vec::Vec};
use core::{iter, time::Duration};

use septa_core::{
    Instant, Role, Seed,
    machine::{Exchange, Failure, Protocol, Question},
    testing::{
        fuzz::{Input, any_machine},
        swarm::{arrival, peer_id},
    },
};

use crate::{
    content::{
        Action, Config, Event, Job, Outcome, Request, Transfers,
        wire::{Header, MAX_REFERRALS, Map, Part, Proof, Query, Status},
    },
    hash::{HashList, Kind, Layout, PIECE_SIZE},
};

/// Decodes a request and a response. Asserts that limits hold, and that both survive a round trip.
pub fn content_wire(data: &[u8]) {
    if let Ok(query) = Query::decode(data) {
        assert_eq!(Query::decode(&query.encode()), Ok(query));
    }
    let Ok((header, _)) = Header::decode(data) else { return };
    assert!(header.peers.len() <= MAX_REFERRALS);
    assert_eq!(Header::decode(&header.encode()), Ok((header, &[][..])));
}

/// Runs the machine in [`any_machine`], while the application holds, fetches and removes content.
pub fn content_machine(data: &[u8]) {
    any_machine(data, machine(), |machine, now, bytes| {
        let input = &mut Input::new(bytes);
        let list = list(Kind::File, 1 + input.byte() % 2);
        match input.below(4) {
            0 => _ = machine.fetch(now, list.id(), Request::default()),
            1 => machine.hold(list),
            2 => machine.remove(&list.id()),
            _ => machine.ask_copies(&list.id()),
        }
        while let Some(job) = machine.poll_disk() {
            let outcome = match job.action {
                Action::Read { header } if !input.bool() => Outcome::Read(header.into()),
                _ => Outcome::Wrong,
            };
            machine.handle_disk(now, job.id, outcome);
        }
    });
}

/// Gives a fetch well-formed responses of any kind, in any order, and then one honest provider.
///
/// Asserts that it ends with every piece written exactly once, whatever came before.
pub fn content_operations(data: &[u8]) {
    let input = &mut Input::new(data);
    let list = list(if input.bool() { Kind::Folder } else { Kind::File }, 1 + input.byte() % 12);
    let (machine, mut now) = (&mut machine(), Instant::EPOCH);
    let options = Request { resume: input.bool(), idle_timeout: Duration::MAX, ..Request::default() };
    machine.fetch(now, list.id(), options).unwrap();
    (0..4).for_each(|peer| machine.handle_connected(now, &arrival(peer, Role::Dialer, 0)));
    let (mut requests, mut jobs, mut written) = (Vec::new(), Vec::new(), BTreeSet::new());
    for step in 0..data.len() + 1000 {
        if step == data.len() {
            machine.add_provider(now, &list.id(), peer_id(5), &[]);
        }
        requests.extend(iter::from_fn(|| machine.poll_question(now)));
        jobs.extend(iter::from_fn(|| machine.poll_disk()));
        match if input.is_empty() { step % 3 } else { input.below(3) } {
            0 if !requests.is_empty() => {
                let request = requests.remove(input.below(requests.len()));
                machine.handle_answer(now, request.id, response(&list, &request, input).map(Into::into)).unwrap();
            }
            1 if !jobs.is_empty() => {
                let Job { id, piece, action } = jobs.remove(input.below(jobs.len()));
                let fits = if let Action::Write(bytes) = action { bytes[..] == piece.hash } else { input.bool() };
                let is_good = fits && piece.layout == list.layout();
                assert!(!is_good || written.insert(piece.number), "a piece is written twice");
                machine.handle_disk(now, id, if is_good { Outcome::Good } else { Outcome::Wrong });
            }
            _ => {
                now = now.saturating_add(Duration::from_millis(300));
                machine.handle_timeout(now);
            }
        }
        if iter::from_fn(|| machine.poll_event()).any(|event| event == Event::Fetched(list.clone())) {
            break;
        }
    }
    assert!(machine.holds(&list.id()) && written.len() == list.pieces().len(), "the fetch is stuck");
}

/// The hash of a piece stands for its bytes. The response is honest once the input has ended.
fn response(list: &HashList, request: &Question, input: &mut Input<'_>) -> Result<Vec<u8>, Failure> {
    let mut data = match Query::decode(&request.body).unwrap().part {
        Part::Have(_) => &[][..],
        Part::Top | Part::Hashes(_) => list.top().as_flattened(),
        Part::Piece(number) => list.pieces().get(number as usize).map_or(&[][..], |hash| hash),
    };
    let status = if data.is_empty() { Status::NoData } else { Status::Data };
    let proof = Some(Proof::new(&list.id(), &request.to, &peer_id(9)));
    let mut header = Header { status, layout: Some(list.layout()), proof, ..Header::default() };
    match input.below(16) {
        1 => return Err([Failure::TimedOut, Failure::Reset, Failure::Unreachable][input.below(3)]),
        2 => header.status = [Status::Gone, Status::Data, Status::NoData, Status::Busy][input.below(4)],
        3 => header.layout = Layout::new(input.u64() >> input.below(64)),
        4 => header.layout = Layout::new(list.layout().size() - 1),
        5 => header.map.insert(Map::default()).insert(input.below(16) as u32),
        6 => data = &[7; 32],
        7 => header.proof = None,
        _ => {}
    }
    Ok([&header.encode(), data].concat())
}

fn machine() -> Transfers {
    let config = Config { max_bytes_in_flight: 4 * PIECE_SIZE, max_peers_per_fetch: 3, ..Config::default() };
    Transfers::new(config, peer_id(9), Seed::from_bytes([1; 32]))
}

fn list(kind: Kind, pieces: u8) -> HashList {
    let layout = Layout::new(u64::from(pieces) * PIECE_SIZE as u64).unwrap();
    HashList::new(kind, layout, (0..pieces).map(|piece| [piece; 32]).collect()).unwrap()
}
