//! The fuzzer finds planted bugs, and passes their fixed twins. `--nocapture` shows each report.
#![allow(
    clippy::arithmetic_side_effects,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "tests"
)]

mod machines;

use std::{
    env, fs,
    panic::{self, AssertUnwindSafe},
    process::{self, Command},
    time::Duration,
};

use machines::{Bug, Client, Desk, SAMPLES, Server};
use septa_core::{
    Seed,
    channel::{Channel, ChannelOptions, Received},
    machine::Protocol,
    requests::{RequestOptions, Requests},
    testing::{
        fuzz::{Fuzzer, any_machine},
        swarm::peer_id,
    },
};

fn failure(work: impl FnOnce()) -> Option<String> {
    panic::catch_unwind(AssertUnwindSafe(work)).err().map(|panic| *panic.downcast().unwrap())
}

#[track_caller]
fn finds<M: Protocol + 'static>(fuzzer: Fuzzer<M>, expected: &str) -> String {
    let report = failure(|| fuzzer.check(0..1000)).unwrap_or_else(|| panic!("missed: {expected}"));
    assert!(report.contains(expected) && report.contains("the smallest failing run"), "{report}");
    report
}

fn server(bug: Bug) -> Fuzzer<Server> {
    Fuzzer::new(move || Server::new(bug)).samples(SAMPLES)
}

fn client<const PREFIXED: bool>(bug: Bug, to: usize) -> Fuzzer<Client<PREFIXED>> {
    Fuzzer::new(move || Client::new(bug)).command(move |client, _, _| client.ask(to))
}

fn desk(bug: Bug) -> Fuzzer<Desk> {
    Fuzzer::new(move || Desk::new(bug))
}

fn count(work: &mut dyn FnMut()) -> (i64, u64) {
    let counts = allocation_counter::measure(work);
    (counts.bytes_current, counts.bytes_max)
}

fn inputs() -> impl Iterator<Item = [u8; 512]> {
    let mut random = Seed::from_bytes([1; 32]).public_stream();
    (0..200).map(move |_| {
        let mut data = [0; 512];
        random.fill(&mut data);
        data
    })
}

#[test]
fn samples_lead_past_the_magic_bytes_and_a_failure_is_shrunk() {
    let report = finds(server(Bug::KindIsIndex), "machines.rs");
    assert!(report.contains("no such kind") && report.contains("with 1 of") && report.contains("SEPTA_SEED="));
    finds(server(Bug::LengthTrusted), "out of range");
    let report = finds(server(Bug::UnwrapAfterLogout), "no name");
    let sent = Vec::from_iter(report.lines().filter_map(|line| Some(line.split_once(": b")?.1)));
    assert_eq!(sent, [r#""SEPT\x00""#, r#""SEPT\x05""#, r#""SEPT\x01\x00\x00""#]);
}

#[test]
fn a_dictionary_is_enough_and_a_fuzzer_that_gets_nowhere_says_so() {
    let bare = || Fuzzer::new(|| Server::new(Bug::KindIsIndex));
    finds(bare().dictionary(["SEPT"]), "no such kind");
    assert!(failure(|| bare().check(0..50)).unwrap().contains("messages were refused"));
}

#[test]
fn counters_overflow() {
    finds(server(Bug::SumOverflows), "overflow");
    finds(server(Bug::ByteCounter), "sends that again");
    finds(Fuzzer::new(|| Server::new(Bug::ShortCounter)).samples([SAMPLES[3]]), "(65535 times)");
}

#[test]
fn endless_output_and_spinning_are_noticed() {
    finds(server(Bug::EndlessOutput), "the machine writes without end");
    finds(server(Bug::EndlessEvents), "events come without end");
    finds(server(Bug::EndlessPollPeer), "poll_peer never returns None");
    finds(server(Bug::EndlessPollWish), "poll_wish never returns None");
    finds(server(Bug::StuckDeadline), "its deadline stays in the past");
    finds(client::<true>(Bug::RetryAtOnce, 0), "retries without waiting");
    finds(server(Bug::EchoLoop).partner(server(Bug::EchoLoop)), "answer each other without end");
}

#[test]
fn leaks_are_found_by_size_and_by_heap() {
    for (bug, how) in [
        (Bug::PeerNeverFreed, "new peers"),
        (Bug::UnboundedQueue, "no peer reads"),
        (Bug::SeenNeverPruned, "a counter"),
    ] {
        assert!(finds(server(bug).size(Server::size).capacity(2000), "grows without bound").contains(how));
        assert!(finds(server(bug).heap(count).capacity(2000), "the heap grew").contains(how));
    }
    finds(server(Bug::HugeAllocation).heap(count), "one step allocates too much");
    finds(server(Bug::None).size(Server::size).capacity(500), "grows without bound");
}

#[test]
fn the_fixed_server_passes_although_its_tables_fill_up() {
    server(Bug::None).size(Server::size).heap(count).check(0..200);
    server(Bug::None).partner(server(Bug::None)).heap(count).check(0..100);
}

#[test]
fn the_other_fixed_twins_pass() {
    client::<true>(Bug::None, 0).partner(desk(Bug::None)).heap(count).check(0..100);
    desk(Bug::None).partner(client::<true>(Bug::None, 9)).check(0..100);
    client::<false>(Bug::None, 1).check(0..100);
}

#[test]
fn replies_are_made_from_what_the_machine_has_sent() {
    finds(client::<true>(Bug::UnknownReply, 1), "unknown id");
    finds(client::<false>(Bug::UnknownReply, 1), "unknown id");
    finds(desk(Bug::AfterChallenge).samples([b"TICKET12345678"]), "the challenge is met");
}

#[test]
fn a_client_and_a_server_of_different_forms_talk() {
    finds(desk(Bug::RepeatedRequest).partner(client::<true>(Bug::None, 9)), "issued twice");
    finds(desk(Bug::None).partner(client::<true>(Bug::UnknownReply, 9)), "unknown id");
}

#[test]
fn each_fault_strikes_between_two_channels() {
    // Only the partner is checked, which no hostile peer reaches. The machine sends it 0, 1, 2 and so on.
    let with_rule = |is_bad: fn(&[u8]) -> bool| {
        let open = |id| Channel::one_way(peer_id(id), "/numbers".parse().unwrap(), ChannelOptions::default()).unwrap();
        let channel = || Fuzzer::new(move || open(9));
        let (mut next, mut got) = (0, Vec::new());
        let receiver = Fuzzer::new(move || open(0));
        let receiver = receiver.on_event(move |channel, _, _| {
            while let Some(received) = channel.recv() {
                if let Received::Message { body, .. } = received {
                    got.push(body.first().copied().filter(|byte| *body == [*byte; 8]).unwrap_or(255));
                    assert!(!is_bad(&got), "a bad order");
                }
            }
        });
        let sender = channel().command(move |channel, _, _| {
            let _ = channel.try_send(peer_id(0), vec![next; 8]);
            next += 1;
        });
        sender.partner(receiver)
    };
    finds(with_rule(|got| got == [0, 1, 3]), "the network");
    finds(with_rule(|got| got == [0, 0, 1]), "the network repeats");
    finds(with_rule(|got| got == [1, 0]), "the network delivers late");
    finds(with_rule(|got| got == [0, 1, 0, 2]), "the network replays");
    finds(with_rule(|got| got == [255]), "the network changes");
}

#[test]
fn a_handler_runs_alone_and_on_real_requests() {
    let handle = |balance: &mut u8, message: &[u8], is_fixed: bool| match message {
        [b'+', b'=', amount] => balance.checked_add(*amount).map(|sum| *balance = sum).is_some(),
        [b'-', b'=', amount] if *balance > 0 => {
            assert!(is_fixed || *amount <= *balance, "overdrawn");
            balance.checked_sub(*amount).map(|rest| *balance = rest).is_some()
        }
        _ => false,
    };
    let samples = [b"+=\x05", b"-=\x05"];
    let alone = |is_fixed| Fuzzer::handler(|| 0, move |state, _, body| handle(state, &body, is_fixed)).samples(samples);
    finds(alone(false), "overdrawn");
    alone(true).check(0..50);
    finds(alone(true).invariant(|balance| assert!(**balance < 200, "too rich")), "too rich");

    let requests = |id| Fuzzer::new(move || Requests::named(peer_id(id), "bank", RequestOptions::default()).unwrap());
    let mut balance = 0;
    let bank = requests(9).samples(samples).on_event(move |requests, _, _| {
        while let Some(request) = requests.next_request() {
            let _ = requests.respond(request.id, vec![handle(&mut balance, &request.body, false).into()]);
        }
    });
    let customer =
        requests(0).command(|requests, now, body| _ = requests.request(now, peer_id(9), body, Duration::from_secs(5)));
    finds(bank.partner(customer), "overdrawn");
}

#[test]
fn a_parser_is_reached_behind_a_length_and_a_checksum() {
    fn sum(bytes: &[u8]) -> [u8; 4] {
        bytes.iter().fold(7u32, |sum, byte| sum.wrapping_mul(31).wrapping_add((*byte).into())).to_be_bytes()
    }
    let parser = |max_len| {
        let parse = move |message: &[u8]| {
            let Some((body @ [b'P', high, low, name @ ..], checksum)) = message.split_last_chunk() else {
                return false;
            };
            let is_valid = sum(body) == *checksum && usize::from(u16::from_be_bytes([*high, *low])) == name.len();
            assert!(!is_valid || name.len() <= max_len, "the name does not fit");
            is_valid
        };
        Fuzzer::parser(parse).samples([[&b"P\0\x03Ada"[..], &sum(b"P\0\x03Ada")].concat()]).repair(|message| {
            if let Some((body, checksum)) = message.split_last_chunk_mut() {
                *checksum = sum(body);
            }
        })
    };
    finds(parser(64), "the name does not fit");
    parser(usize::MAX).check(0..50);
}

#[test]
fn an_artifact_is_replayed() {
    let fuzzer = server(Bug::LengthTrusted);
    let input = inputs().find(|data| failure(|| fuzzer.run(data)).is_some()).unwrap();
    let file = format!("{}/artifact-{}", env!("CARGO_TARGET_TMPDIR"), process::id());
    fs::write(&file, input).unwrap();
    assert!(failure(|| fuzzer.replay(&file)).unwrap().starts_with(&format!("{file} fails: a panic at")));
    server(Bug::None).replay(&file);
    fs::remove_file(&file).unwrap();
    assert!(failure(|| fuzzer.replay(&file)).unwrap().contains("cannot read"));
}

#[test]
fn any_machine_notices_endless_output_and_lists_the_run() {
    let run = |bug| inputs().find_map(|data| failure(|| drop(any_machine(&data, Server::new(bug), |_, _, _| {}))));
    let report = run(Bug::EndlessOutput).unwrap();
    assert!(report.starts_with("the machine writes without end") && report.contains("s  peer "), "{report}");
    assert_eq!(run(Bug::None), None);
}

/// These failures end the process, so the test runs itself again for each.
#[test]
fn a_hang_and_a_failure_under_an_aborting_hook_are_reported_once() {
    match env::var("PLANTED").as_deref() {
        Ok("hang") => return server(Bug::EndlessLoop).timeout(Duration::from_secs(2)).check(0..1000),
        Ok(_) => {
            // As libFuzzer's does.
            panic::set_hook(Box::new(|panic| {
                eprintln!("{panic}");
                process::exit(77)
            }));
            return inputs().for_each(|data| server(Bug::KindIsIndex).run(&data));
        }
        Err(_) => {}
    }
    for (planted, expected) in [("hang", "a call has not returned"), ("panic", "no such kind")] {
        let mut test = Command::new(env::current_exe().unwrap());
        let output = test.args(["a_hang_and", "--nocapture"]).env("PLANTED", planted).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && printed.contains(" sends on stream "), "{printed}");
        assert_eq!(printed.matches(expected).count(), 1, "{printed}");
    }
}

/// The warnings bypass the capture of `cargo test`, so the test runs itself again for each.
#[test]
fn a_check_that_passes_warns_if_it_lacks_valid_samples() {
    let lenient = || Fuzzer::parser(|message| !message.starts_with(b"\x04"));
    match env::var("SAMPLE").as_deref() {
        Ok("") => return lenient().check(0..50),
        Ok(sample) => return lenient().samples([sample]).check(0..50),
        Err(_) => {}
    }
    for (sample, expected) in [("", Some("no `samples`")), ("\x04ping", Some("every sample")), ("ping", None)] {
        let output = Command::new(env::current_exe().unwrap()).arg("warns_if").env("SAMPLE", sample).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && printed.contains("warning") == expected.is_some(), "{printed}");
        assert!(printed.contains(expected.unwrap_or_default()), "{printed}");
    }
}
