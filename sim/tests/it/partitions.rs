//! Faults among more than two hosts, and pauses.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_sim::{
    LinkOptions, Simulation,
    plan::{FaultKind, Plan},
};

/// Five hosts with a connection for each direction. From 1 s on, the faults are played and each host sends a byte
/// to each other. Returns how many milliseconds each took.
fn delays(latency: u64, plan: &str) -> (BTreeMap<(u32, u32), u64>, Vec<FaultKind>) {
    let simulation = Simulation::new(1);
    simulation.set_link(LinkOptions { latency: Duration::from_millis(latency), ..LinkOptions::default() });
    let hosts = Vec::from_iter((0..5).map(|_| simulation.host("host")));
    let delays = Arc::new(Mutex::new(BTreeMap::new()));
    for (from, to) in (1..=5).flat_map(|from| (1..=5).map(move |to| (from, to))).filter(|(from, to)| from != to) {
        let (sender, receiver) = (hosts[from as usize - 1].clone(), hosts[to as usize - 1].clone());
        let (addr, delays, start) =
            ((simulation.ip(to), from as u16).into(), delays.clone(), Duration::from_millis(1001));
        hosts[to as usize - 1].spawn(
            "receiver",
            Box::pin(async move {
                let mut acceptor = receiver.listen(addr).await.unwrap();
                let mut socket = poll_fn(|cx| acceptor.poll_accept(cx)).await.unwrap();
                assert_eq!(poll_fn(|cx| socket.reader.poll_read(cx, &mut [0])).await.unwrap(), 1);
                delays.lock().unwrap().insert((from, to), receiver.now().as_nanos() / 1_000_000 - 1001);
            }),
        );
        hosts[from as usize - 1].spawn(
            "sender",
            Box::pin(async move {
                let wait = sender.sleep(start);
                let mut socket = sender.connect(addr).await.unwrap();
                wait.await;
                poll_fn(|cx| socket.writer.poll_write(cx, b"x")).await.unwrap();
            }),
        );
    }
    simulation.run_for(Duration::from_secs(1)).unwrap();
    simulation.play(&plan.parse::<Plan>().unwrap().faults).unwrap();
    simulation.run_for(Duration::from_secs(60)).unwrap();
    let delays = delays.lock().unwrap().clone();
    assert_eq!(delays.len(), 20);
    (delays, simulation.faults_fired().into_keys().collect())
}

/// The directions that waited for the end of a fault of 5 s, as `12` for `1>2`.
fn held(fault: &str) -> (Vec<u32>, Vec<FaultKind>) {
    let (delays, fired) = delays(0, &format!("at 0s for 5s {fault}"));
    assert!(delays.values().all(|delay| [0, 4999].contains(delay)), "{delays:?}");
    (delays.into_iter().filter(|(_, delay)| *delay > 0).map(|((from, to), _)| from * 10 + to).collect(), fired)
}

#[test]
fn a_partition_holds_up_exactly_the_directions_that_it_names() {
    for (fault, directions) in [
        ("isolate 2", &[12, 21, 23, 24, 25, 32, 42, 52][..]),
        ("split 1,2|3,4,5", &[13, 14, 15, 23, 24, 25, 31, 32, 41, 42, 51, 52]),
        ("split 1, 2 | 4-5", &[14, 15, 24, 25, 41, 42, 51, 52]),
        ("split 3>1,5", &[31, 35]),
        ("split 1|2|3", &[12, 13, 21, 23, 31, 32]),
    ] {
        assert_eq!(held(fault), (directions.to_vec(), vec![FaultKind::Partition]), "{fault}");
    }
}

#[test]
fn a_paused_host_neither_sends_nor_receives_and_its_clock_goes_on() {
    assert_eq!(held("pause 4"), (vec![14, 24, 34, 41, 42, 43, 45, 54], vec![FaultKind::Pause]));
    let (overlapping, _) = delays(0, "at 0s for 5s pause 4\nat 2s for 7s pause 4");
    assert_eq!(overlapping[&(1, 4)], 8999);
}

#[test]
fn an_aimed_fault_begins_with_the_traffic_of_its_host_and_lasts_from_then() {
    let (delays, fired) = delays(10, "at 0s for 5s isolate 2 after=1");
    assert_eq!((delays[&(2, 1)], delays[&(1, 3)], fired), (5000, 10, vec![FaultKind::Partition]));
    // Each host reads and writes eight times.
    assert_eq!(held("pause 2 after=9"), (Vec::new(), Vec::new()));
}

#[test]
fn uneven_links_differ_but_none_is_slower_than_the_plan_says() {
    let (uneven, fired) = delays(200, "at 0s for 5s uneven-links");
    let distinct = std::collections::BTreeSet::from_iter(uneven.values());
    assert!(distinct.len() >= 10 && distinct.iter().all(|delay| (3..=200).contains(*delay)), "{uneven:?}");
    assert_eq!(fired, [FaultKind::UnevenLinks]);
    assert!(delays(200, "at 0s for 1us uneven-links").0.values().all(|delay| *delay == 200));
}

#[test]
fn a_split_is_written_as_it_is_read_and_a_wrong_one_is_explained() {
    let read = |fault: &str| format!("at 0s for 1s {fault}").parse::<Plan>();
    for fault in
        ["isolate 2", "split 1,2|3,4,5", "split 1-250,300>251-299", "pause 1", "uneven-links", "crash 2 same after=3"]
    {
        assert!(read(fault).unwrap().to_string().ends_with(&format!(" {fault}\n")), "{fault}");
    }
    let list = |first: u32, count| Vec::from_iter((first..).step_by(2).take(count).map(|it| it.to_string())).join(",");
    let scattered = read(&format!("split {}|{}", list(1, 20), list(2, 20))).unwrap();
    assert_eq!((scattered.faults.len(), scattered.to_string().parse()), (9, Ok(scattered)));
    assert!(read(&format!("split {}|2", list(1, 63 * 8))).is_ok());
    for (fault, why) in [
        (&*format!("split {}|2", list(1, 63 * 8 + 1)), "too many parts"),
        ("split 1,2", "does not have the form"),
        ("split 1,2|2,3", "host 2 is on two sides"),
        ("split 1|", "not a host number"),
        ("split 1|2-4000000000", "not a range of hosts"),
    ] {
        assert!(read(fault).unwrap_err().why.contains(why), "{fault}");
    }
    let simulation = Simulation::new(1);
    let _host = simulation.host("alone");
    assert!(simulation.play(&read("split 1|2").unwrap().faults).is_err());
}

#[test]
fn a_timeout_counts_by_the_clock_of_its_host() {
    let simulation = Simulation::new(1);
    let (host, second) = (simulation.host("host"), Duration::from_secs(1));
    assert!(simulation.block_on(host.timeout(2 * second, host.sleep(second))).unwrap().is_ok());
    assert_eq!(simulation.block_on(host.timeout(Duration::ZERO, async { 7 })).unwrap(), Ok(7));
    assert!(simulation.block_on(host.timeout(second, std::future::pending::<()>())).unwrap().is_err());
    assert_eq!(simulation.now().as_nanos(), 2_000_000_000);
}
