//! When a fetch gives up, and the cause that it names.

use super::*;

fn cause(rig: &mut Rig, seconds: u32, mut peers: impl FnMut(usize, Part) -> Option<Response>) -> FetchError {
    rig.run((seconds - 1) * SECOND, &mut peers);
    assert_eq!(rig.results(), []);
    rig.run(SECOND, peers);
    let [Event::Failed(_, cause)] = rig.results()[..] else { panic!("the fetch has not failed") };
    assert!(rig.machine.contents.is_empty() && rig.machine.poll_timeout().is_none());
    cause
}

fn halfway(list: &HashList) -> Rig {
    let mut rig = Rig::fetching(1, list);
    rig.deliver(list, 10);
    rig
}

#[test]
fn each_failure_has_its_cause() {
    let (list, provider) = (&file(40), peer_id(0));
    let unreachable = |_, _| Some(Err(Failure::Unreachable));
    assert_eq!(cause(&mut Rig::fetching(0, list), 10, unreachable), FetchError::NoPeers);
    assert_eq!(cause(&mut Rig::fetching(3, list), 10, |_, _| gone()), FetchError::NotFound);
    assert_eq!(cause(&mut halfway(list), 11, unreachable), FetchError::ProviderLeft(provider));
    assert_eq!(cause(&mut halfway(list), 11, |_, _| gone()), FetchError::Withdrawn(provider));
    assert_eq!(cause(&mut halfway(list), 11, |_, _| Some(Ok(Bytes::new()))), FetchError::Corrupt(provider));
    assert_eq!(cause(&mut halfway(list), 122, |_, _| response(&header(list, Status::Busy), &[])), FetchError::Stalled);
    let rig = &mut Rig::new(0);
    rig.fetch(list, Request { from: vec![provider], idle_timeout: 3 * SECOND, ..Request::default() });
    assert_eq!(cause(rig, 3, unreachable), FetchError::Unanswered(provider, Failure::Unreachable));
}

#[test]
fn content_above_the_allowed_size_is_not_asked_for() {
    let (list, rig) = (file(2), &mut Rig::new(1));
    let size = list.layout().size();
    rig.fetch(&list, Request { max_size: size - 1, ..Request::default() });
    assert_eq!(cause(rig, 10, |_, part| honest(&list, part)), FetchError::TooLarge { size, max: size - 1 });
    assert_eq!(rig.asked.len(), 1);
    rig.fetch(&list, Request { max_size: size, ..Request::default() });
    rig.deliver(&list, 4);
    assert_eq!(rig.results(), [Event::Fetched(list)]);
}

#[test]
fn a_full_disk_ends_the_fetch_once_and_blames_no_peer() {
    let list = file(40);
    let rig = &mut halfway(&list);
    rig.disk = |_| Some(Outcome::Failed);
    rig.deliver(&list, 100);
    assert_eq!((rig.results(), rig.commands()), (vec![Event::Failed(list.id(), FetchError::Disk)], vec![]));
    assert_eq!(rig.machine.in_flight, 0);
}

#[test]
fn a_fetch_outlasts_a_cut_and_a_jump_of_the_clock() {
    let list = file(40);
    let rig = &mut halfway(&list);
    rig.machine.handle_disconnected(rig.now, &peer_id(0));
    for jump in [0, 365 * 86_400] {
        rig.now = rig.now.saturating_add(jump * SECOND);
        rig.run(4 * SECOND, |_, _| Some(Err(Failure::Unreachable)));
    }
    rig.asked.clear();
    rig.run(SECOND, |_, part| honest(&list, part));
    assert_eq!((rig.asked_pieces().len(), rig.results()), (32, vec![Event::Fetched(list)]));
}

#[test]
fn a_neighbour_that_gets_the_content_later_is_found() {
    let list = file(2);
    let rig = &mut Rig::fetching(1, &list);
    rig.run(5 * SECOND, |_, _| gone());
    rig.run(SECOND, |_, part| honest(&list, part));
    assert_eq!(rig.results(), [Event::Fetched(list)]);
}

#[test]
fn jobs_of_a_cancelled_fetch_do_not_count_for_the_next() {
    let list = file(40);
    let rig = &mut halfway(&list);
    rig.disk = |_| None;
    rig.deliver(&list, 5);
    rig.machine.remove(&list.id());
    rig.fetch(&list, Request::default());
    rig.deliver(&list, 100);
    rig.disk = sound_disk;
    rig.deliver(&list, 0);
    assert_eq!(rig.machine.progress(&list.id()).unwrap().done, PIECE_SIZE as u64);
    rig.deliver(&list, 100);
    assert_eq!((rig.results(), rig.machine.in_flight), (vec![Event::Fetched(list)], 0));
}
