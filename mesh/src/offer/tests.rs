use alloc::{collections::BTreeSet, string::ToString, vec::Vec};
use core::{iter, time::Duration};

use bytes::Bytes;
use septa_core::{
    Instant, Multiaddr, Role, Seed,
    group::Group,
    machine::{Exchange, Failure, Inquiry, Protocol, Reply, Violation, Wish},
    node::{DialFailure, Dialed},
    testing::swarm::{arrival, peer_id},
};

use super::{
    wire::{Report, Response},
    *,
};
use crate::hash::{ContentId, MAX_SIZE};

const START: Instant = Instant::EPOCH;
const READY: Stage = Stage::Ready { id: ContentId::from_bytes([7; 32]), size: 100 };
const MANIFEST: (ContentId, u64) = (ContentId::from_bytes([8; 32]), 8);

fn offer(name: &str, stage: Stage) -> Bytes {
    Response { offer: Offer { name: name.into(), stage }, manifest: Some(MANIFEST) }.encode()
}

/// A receiver that is connected to the peers 0 and 1.
fn receiver(address: Option<Multiaddr>) -> Receiver {
    let mut receiver = Receiver::new(START, Config::default(), address);
    (0..2).for_each(|peer| receiver.handle_connected(START, &arrival(peer, Role::Dialer, 1)));
    receiver
}

/// Lets time pass in which peer 1 gives this response, and peer 0 is a stranger.
fn run(receiver: &mut Receiver, seconds: u64, response: Result<Bytes, Failure>) -> Option<Result<(), SenderError>> {
    let end = receiver.poll_timeout().unwrap().saturating_add(Duration::from_secs(seconds));
    while let Some(now) = receiver.poll_timeout().filter(|now| *now < end) {
        receiver.handle_timeout(now);
        while let Some(request) = receiver.poll_question(now) {
            let response = if request.to == peer_id(1) { response.clone() } else { Err(Failure::Unsupported) };
            let _ = receiver.handle_answer(now, request.id, response);
        }
    }
    receiver.outcome().cloned()
}

fn sender() -> Sender {
    let mut sender = Sender::new(START, "a");
    sender.set_manifest(MANIFEST.0, MANIFEST.1);
    sender.set_stage(READY);
    sender
}

fn answers(sender: &mut Sender, peer: usize, report: Report) -> bool {
    sender.handle_question(START, &peer_id(peer), Inquiry::numbered(0), report.encode()).unwrap() != Reply::Never
}

#[test]
fn codes_are_read_as_people_type_them() {
    for typed in ["k0f1v-9qmx1", "KOFIU 9QMXL", " k0f1v9qmx1\r\n", "“k0f1v–9qmx1”.", "`k0 f1 v9_qm\u{200b}x1`"] {
        assert_eq!(typed.parse::<Code>().unwrap().to_string(), "k0f1v-9qmx1");
    }
    for (typed, error) in [
        ("", InvalidCode::Length(0)),
        ("k0f1v-9qmx", InvalidCode::Length(9)),
        ("k0f1v-9qmxx1", InvalidCode::Length(11)),
        ("к0f1v-9qmx1", InvalidCode::Character('к')),
        ("10.1.0.2:40011", InvalidCode::Character(':')),
    ] {
        assert_eq!(typed.parse::<Code>(), Err(error));
    }
}

#[test]
fn every_place_of_a_code_takes_every_digit() {
    let mut seen = BTreeSet::new();
    let mut seed = Seed::from_bytes([1; 32]);
    for code in iter::repeat_with(|| Code::generate(seed.child("code"))).take(1000) {
        seen.extend(code.to_string().char_indices());
        assert_eq!(code.to_string().parse(), Ok(code));
    }
    assert_eq!(seen.len(), 10 * 32 + 1);
}

#[test]
fn the_key_is_the_one_that_pythons_hashlib_derives() {
    let key = "93c29def13fc06b07106ce01a1975af84111f51067521eb1d93bec3b731e08c0".parse().unwrap();
    let proof = "k7f3q-9qmx2".parse::<Code>().unwrap().group().prove(&[1; 32], Role::Dialer);
    assert_eq!(Group::new("septa send v1", key).verify(&[1; 32], Role::Listener, &proof), Ok(()));
}

#[test]
fn a_sender_cannot_name_a_path_or_an_impossible_size() {
    let huge = offer("a", Stage::Ready { id: ContentId::of(b""), size: MAX_SIZE + 1 });
    let names = ["", "..", "../a", "/a", "a\\b", "C:a", "a\u{1b}[2J", "nul"].map(|name| offer(name, READY));
    for response in names.into_iter().chain([huge, Bytes::new(), offer("a", READY).slice(..40)]) {
        assert_eq!(run(&mut receiver(None), 1, Ok(response)), Some(Err(SenderError::Invalid)));
    }
}

#[test]
fn any_name_can_be_offered() {
    let long = "x".repeat(300) + ".txt";
    for (name, offered) in
        [("ü 12:30?.png", "ü 12_30_.png"), ("aux.c", "_aux.c"), ("etc.", "etc"), ("", "_"), (&long, &long[49..])]
    {
        assert_eq!(Sender::new(START, name).offer().name, offered);
    }
}

#[test]
fn a_search_ends_after_four_seconds_but_waits_for_the_address() {
    let alone = &mut receiver(None);
    assert_eq!(run(alone, 3, Err(Failure::Reset)), None);
    assert_eq!(run(alone, 1, Err(Failure::Reset)), Some(Err(SenderError::NotFound)));

    let addr: Multiaddr = "/ip4/192.0.2.1/tcp/1".parse().unwrap();
    for (dialed, error) in [
        (Dialed::failure(addr.clone(), DialFailure::TimedOut), SenderError::Unreachable(DialFailure::TimedOut)),
        (Dialed { addr, reached: [peer_id(1)].into(), failed: [].into() }, SenderError::NoOffer(peer_id(1))),
    ] {
        let told = &mut receiver(Some(dialed.addr.clone()));
        assert_eq!(iter::from_fn(|| told.poll_wish()).take(2).count(), 1);
        assert_eq!(run(told, 9, Err(Failure::Unsupported)), None);
        told.handle_dialed(START, &dialed);
        assert_eq!(run(told, 1, Err(Failure::Unsupported)), Some(Err(error)));
    }
}

#[test]
fn only_a_long_silence_loses_the_sender_and_a_jump_of_the_clock_is_none() {
    let receiver = &mut receiver(None);
    for _ in 0..2 {
        assert_eq!((run(receiver, 60, Ok(offer("a", READY))), receiver.is_cut()), (None, false));
        assert_eq!((run(receiver, 28, Err(Failure::Unreachable)), receiver.is_cut()), (None, true));
    }
    receiver.set_progress(1, 0);
    receiver.handle_timeout(START.saturating_add(LIFETIME));
    assert_eq!(run(receiver, 28, Err(Failure::TimedOut)), None);
    receiver.set_progress(2, 1);
    assert_eq!(run(receiver, 3, Err(Failure::TimedOut)), Some(Err(SenderError::Lost)));
}

#[test]
fn the_sender_waits_for_every_connected_receiver_and_dials_a_lost_one_for_a_minute() {
    let sender = &mut sender();
    assert!(answers(sender, 1, Report::Has(u64::MAX)) && answers(sender, 2, Report::Saved));
    assert_eq!((sender.receivers().last(), sender.outcome()), (Some((peer_id(1), 100)), None));
    sender.handle_disconnected(START, &peer_id(1));
    assert_eq!(sender.outcome(), Some(Outcome::Delivered));
    let tick = || {
        sender.handle_timeout(sender.poll_timeout()?);
        sender.poll_wish()
    };
    assert!(iter::from_fn(tick).eq(iter::repeat_n(Wish::Connect(peer_id(1)), 60)));
}

#[test]
fn a_full_or_expired_sender_answers_only_the_receivers_that_it_has() {
    let full = &mut sender();
    assert!((0..MAX_RECEIVERS).all(|peer| answers(full, peer, Report::Has(0))));
    assert!(!answers(full, MAX_RECEIVERS, Report::Has(0)) && answers(full, 0, Report::Has(0)));
    assert_eq!(full.handle_question(START, &peer_id(0), Inquiry::numbered(0), "\0\0".into()), Err(Violation));

    let [busy, idle] = &mut [sender(), sender()];
    assert!(answers(busy, 0, Report::Has(0)));
    let expiry = idle.poll_timeout().unwrap();
    busy.handle_timeout(expiry);
    idle.handle_timeout(expiry);
    assert!(!answers(busy, 1, Report::Has(0)) && answers(busy, 0, Report::Has(0)));
    assert_eq!(
        (expiry, busy.outcome(), idle.outcome()),
        (START.saturating_add(LIFETIME), None, Some(Outcome::Expired))
    );
}

/// Passes the requests of a receiver to a sender, and returns them.
fn talk(receiver: &mut Receiver, sender: &mut Sender) -> Vec<Report> {
    let mut reports = Vec::new();
    while let Some(request) = receiver.poll_question(START) {
        if request.to != peer_id(1) {
            continue;
        }
        let response = sender.handle_question(START, &peer_id(0), Inquiry::numbered(0), request.body.clone());
        let Ok(Reply::Now(response)) = response else { panic!("{response:?}") };
        receiver.handle_answer(START, request.id, Ok(response)).unwrap();
        reports.extend(Report::decode(&request.body));
    }
    reports
}

#[test]
fn a_receiver_learns_of_the_manifest_and_tells_why_it_gives_up() {
    let (receiver, sender) = (&mut receiver(None), &mut sender());
    assert_eq!(talk(receiver, sender), [Report::Has(0)]);
    assert_eq!((receiver.manifest(), receiver.offer().unwrap().1.stage), (Some(MANIFEST), READY));
    receiver.give_up(Reason::DiskFull);
    talk(receiver, sender);
    assert_eq!((receiver.outcome(), sender.poll_notice()), (Some(&Ok(())), Some(Notice::GaveUp(Reason::DiskFull))));
    assert_eq!((sender.receivers().count(), sender.outcome()), (0, None));
}

#[test]
fn an_offer_that_is_ready_without_a_manifest_is_invalid() {
    let response = Response { offer: Offer { name: "a".into(), stage: READY }, manifest: None };
    assert_eq!(run(&mut receiver(None), 1, Ok(response.encode())), Some(Err(SenderError::Invalid)));
}

#[test]
fn a_request_has_the_bit_for_which_a_released_sender_names_its_manifest() {
    assert_eq!(Report::Has(5).encode()[..], [0, 0x80, 0, 0, 0, 0, 0, 0, 5]);
}

#[test]
fn notices_and_the_size_of_a_manifest_are_bounded() {
    let sender = &mut sender();
    (0..=MAX_RECEIVERS).for_each(|_| assert!(answers(sender, 0, Report::GaveUp(Reason::Other))));
    assert_eq!(iter::from_fn(|| sender.poll_notice()).count(), MAX_RECEIVERS);
    let max = crate::folder::Manifest::MAX_LEN as u64;
    let is_read = |size| {
        let response = Response { offer: sender.offer().clone(), manifest: Some((ContentId::of(b""), size)) };
        Response::decode(&response.encode()) == Some(response)
    };
    assert_eq!([max, max + 1].map(is_read), [true, false]);
}

fn at(millis: u64) -> Instant {
    START.saturating_add(Duration::from_millis(millis))
}

#[test]
fn a_sender_gives_its_receivers_time_to_learn_of_the_end() {
    let mut unused = sender();
    unused.end(START, Stage::Changed);
    assert!(unused.has_ended());

    for (stage, is_told, millis) in
        [(Stage::Withdrawn, false, 1000), (Stage::Changed, true, 1000), (Stage::Changed, false, 5000)]
    {
        let mut sender = sender();
        answers(&mut sender, 0, Report::Has(0));
        sender.end(START, stage);
        if is_told {
            answers(&mut sender, 0, Report::Has(0));
        }

        let mut now = START;
        while !sender.has_ended() {
            now = sender.poll_timeout().unwrap();
            sender.handle_timeout(now);
        }
        assert_eq!(now, at(millis));
    }
}

#[test]
fn a_receiver_that_gives_up_waits_a_second_for_a_silent_sender() {
    let mut receiver = receiver(None);
    run(&mut receiver, 1, Ok(offer("a", READY)));

    receiver.give_up(Reason::Interrupted);
    receiver.poll_question(at(2000)).unwrap();
    receiver.handle_timeout(at(2999));
    assert_eq!(receiver.poll_timeout(), Some(at(3000)));
    receiver.handle_timeout(at(3000));
    assert_eq!(receiver.outcome(), Some(&Ok(())));
}

#[test]
fn any_byte_of_the_sender_is_a_sign_of_life() {
    let receiver = &mut receiver(None);
    run(receiver, 1, Ok(offer("a", READY)));
    for second in 1..100 {
        assert_eq!(run(receiver, 1, Err(Failure::TimedOut)), None);
        assert!(!receiver.is_cut());
        assert_eq!(receiver.poll_wish(), Some(Wish::LastHeard(peer_id(1))));
        receiver.handle_last_heard(at(second * 1000), &peer_id(1), Some(at(second * 1000)));
    }
    assert_eq!(run(receiver, 32, Err(Failure::TimedOut)), Some(Err(SenderError::Lost)));
}
