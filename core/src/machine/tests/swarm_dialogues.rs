//! Dialogues in the message-level harness, compared with those on hosts.

use alloc::{vec, vec::Vec};

use super::world::{SECOND, World, message, probes};
use crate::{
    PeerId, ProtocolId,
    machine::{
        Failure, Limits, Opening,
        Step::{self, Close, Finish, HandOver, Receive, Reset},
    },
    testing::{
        hosts::{LATENCY, peer},
        machines::{PROBE, Probe, Seen, Steps},
        swarm::{Swarm, peer_id},
    },
};

const OTHER: ProtocolId = ProtocolId::from_static("/test/other/1");
const SEND: Step = Step::Send(bytes::Bytes::from_static(b"x"));

fn begin(probe: &mut Probe<Steps>, to: PeerId, seconds: u32) {
    probe.form.openings.push_back(Opening { to, timeout: seconds * SECOND });
}

/// Runs every pair of scripts in both harnesses. The listener allows 2 s, and the dialer `seconds`.
fn compare(proposed: &[ProtocolId], seconds: u32) {
    let scripts: [&[Step]; 13] = [
        &[],
        &[Close],
        &[Reset],
        &[HandOver],
        &[Finish],
        &[SEND, Close],
        &[SEND, Reset],
        &[SEND, Receive, HandOver],
        &[SEND, Finish, Receive, Receive],
        &[SEND, Receive, SEND, Receive],
        &[Receive, SEND, Receive, Reset],
        &[Receive, SEND, Close],
        &[Receive, Finish, SEND],
    ];
    let machines = || probes::<Steps>(2, Limits { inbound_timeout: 2 * SECOND, ..Limits::default() });
    let (mut world, mut swarm) = (World::new(2, machines()).star(), Swarm::of_dialogues(machines(), LATENCY));
    for pair in scripts.into_iter().flat_map(|dialer| scripts.map(|listener| [dialer, listener])) {
        for (node, script) in pair.into_iter().enumerate() {
            world.machine(node).form.script = script.to_vec();
            swarm.machine_mut(node).form.script = script.to_vec();
        }
        for (dialer, to) in [(world.machine(0), peer(1)), (swarm.machine_mut(0), peer_id(1))] {
            dialer.protocols = Some(proposed.to_vec());
            begin(dialer, to, seconds);
        }
        world.run(4 * SECOND);
        swarm.run(4 * SECOND);
        let seen = [0, 1].map(|node| Vec::from_iter(swarm.machine_mut(node).seen.drain(..)));
        assert_eq!(seen, [0, 1].map(|host| world.events(host)), "{pair:?}, {proposed:?}, {seconds} s");
    }
}

#[test]
fn dialogues_end_as_they_do_on_hosts() {
    compare(&[PROBE], 1);
    compare(&[PROBE], 3);
    compare(&[OTHER, PROBE], 1);
    compare(&[OTHER], 1);
}

#[test]
fn dialogues_wait_for_room_and_fail_with_their_dial_or_link() {
    let mut swarm = Swarm::of_dialogues(probes::<Steps>(2, Limits { max_outbound: 1, ..Limits::default() }), LATENCY);
    [9, 1, 1].into_iter().for_each(|to| begin(swarm.machine_mut(0), peer_id(to), 2));
    swarm.run(3 * SECOND);
    swarm.disconnect(0, 1);
    let failed = |failure| Seen::Ended(Err(failure));
    assert_eq!(swarm.machines()[0].seen, [Failure::Unreachable, Failure::TimedOut, Failure::Disconnected].map(failed));
    assert_eq!(swarm.machines()[1].seen, [Failure::Reset, Failure::Disconnected].map(failed));
}

#[test]
fn a_sender_stays_one_window_ahead_of_its_reader() {
    let mut swarm = Swarm::of_dialogues(probes::<Steps>(2, Limits::default()), LATENCY);
    swarm.machine_mut(0).form.script = vec![Step::Send(vec![7; 65_536].into()); 10];
    swarm.machine_mut(1).form.script = vec![Receive; 5];
    begin(swarm.machine_mut(0), peer_id(1), 2);
    swarm.run(SECOND);
    assert_eq!((swarm.delivered(), swarm.machines()[0].form.running.values().flatten().count()), (5, 1));
}

#[test]
fn ten_thousand_nodes_take_turns() {
    let mut swarm = Swarm::of_dialogues(probes::<Steps>(10_000, Limits::default()), LATENCY);
    for node in 0..10_000 {
        swarm.machine_mut(node).form.script = vec![SEND, Receive, SEND, Receive, Close];
        // Both nodes of a pair dial.
        begin(swarm.machine_mut(node), peer_id(9_999 - node), 1);
    }
    swarm.run(SECOND);
    for probe in swarm.machines() {
        let count = |wanted| probe.seen.iter().filter(|seen| **seen == wanted).count();
        assert_eq!([message("x"), Seen::Ended(Ok(()))].map(count), [4, 2]);
    }
}
