//! What a shutdown or a disconnect does with the output of machines.

use alloc::{vec, vec::Vec};
use core::{assert_matches, iter::from_fn, time::Duration};

use super::sockets::connected;
use crate::{
    ProtocolId, connection,
    host::{Event, Running, StreamId},
    machine::{Limits, Question, Runnable},
    node::{self, DialError, UndeliveredCause},
    requests::{RequestOptions, Requests},
    testing::{
        hosts::{Net, peer},
        machines::{Messages, Probe, Questions, Seen},
    },
};

const SECOND: Duration = Duration::from_secs(1);
/// More messages than a stream and its window take.
const COUNT: usize = 16;

fn probes<F: Default + Send + Sync + 'static, K>() -> (Net, [Running<Probe<F>>; 2])
where
    Probe<F>: Runnable<K, Event = Seen>,
{
    let mut net = connected(&connection::Config::default());
    let probes = [0, 1].map(|host| net.hosts[host].run(net.now, Probe::<F>::default()).unwrap());
    net.wait(SECOND);
    (net, probes)
}

/// The first host has a backlog for the returned machine of the second, which reads only if `reads`.
fn with_backlog(reads: bool) -> (Net, Running<Probe<Messages>>) {
    let (mut net, [near, far]) = probes::<Messages, _>();
    net.hosts[1][far].form.set_full(!reads);
    for _ in 0..COUNT {
        net.hosts[0][near].form.broadcast(vec![7; 60_000]);
    }
    (net, far)
}

fn received(net: &mut Net, far: Running<Probe<Messages>>) -> usize {
    net.wait(SECOND);
    from_fn(|| net.hosts[1].next_event(far)).filter(|seen| matches!(seen, Seen::Message(_))).count()
}

fn ends_within(net: &mut Net, time: Duration) -> bool {
    net.run(time, |net| net.events[0].contains(&Event::ShutDown))
}

/// The causes that the first host has reported for its machine before its end.
fn losses(net: &Net) -> Vec<UndeliveredCause> {
    let cause = |event: &Event| match event {
        Event::Node(node::Event::Undelivered(report)) if report.protocol.is_some() => Some(report.cause),
        _ => None,
    };
    net.events[0].iter().take_while(|event| **event != Event::ShutDown).filter_map(cause).collect()
}

#[test]
fn a_shutdown_waits_for_a_reader_that_pauses() {
    let (mut net, far) = with_backlog(false);
    net.hosts[0].shutdown_gracefully(net.now, 60 * SECOND);
    assert!(!ends_within(&mut net, 30 * SECOND));
    assert_eq!(net.hosts[0].node_mut().connect(net.now, peer(2)), Err(DialError::ShuttingDown));

    net.hosts[1][far].form.set_full(false);
    assert!(ends_within(&mut net, 2 * SECOND));
    assert_eq!((received(&mut net, far), losses(&net)), (COUNT, vec![]));
}

#[test]
fn a_deadline_reports_the_rest_before_the_end() {
    let (mut net, _) = with_backlog(false);
    net.hosts[0].shutdown_gracefully(net.now, 3 * SECOND);
    assert!(ends_within(&mut net, 4 * SECOND));
    assert_eq!(losses(&net).first(), Some(&UndeliveredCause::Stopped));
}

#[test]
fn a_ping_is_awaited_or_reported() {
    for (deadline, expected) in [(SECOND, None), (Duration::from_micros(1), Some(UndeliveredCause::StillCalling))] {
        let mut net = connected(&connection::Config::default());
        net.hosts[0].ping(net.now, &peer(1)).unwrap();
        net.hosts[0].shutdown_gracefully(net.now, deadline);
        assert!(ends_within(&mut net, SECOND / 2));

        let has_echo = net.events[0].iter().any(|event| matches!(event, Event::Pinged { outcome: Ok(_), .. }));
        assert_eq!((has_echo, losses(&net)), (expected.is_none(), Vec::from_iter(expected)));
    }
}

#[test]
fn a_disconnect_sends_the_backlog_first() {
    let (mut net, far) = with_backlog(true);
    net.hosts[0].node_mut().disconnect(net.now, peer(1));
    assert_eq!((received(&mut net, far), losses(&net)), (COUNT, vec![]));
    assert!(net.hosts[0].node().is_idle());
}

#[test]
fn the_response_of_an_exchange_outlasts_a_shutdown_or_a_disconnect() {
    for disconnects in [false, true] {
        let (mut net, [near, far]) = probes::<Questions, _>();
        let request = Question { id: 1, to: peer(0), body: "?".into(), timeout: 30 * SECOND };
        net.hosts[1][far].form.unasked.push_back(request);
        net.wait(SECOND);

        // The peer reads nothing until its events are taken.
        net.hosts[1][far].seen.extend(vec![Seen::Abandoned; Limits::default().max_events]);
        let form = &mut net.hosts[0][near].form;
        *form.deferred.values_mut().next().unwrap() = vec![7; 1_000_000].into();
        form.replies = true;
        if disconnects {
            net.hosts[0].node_mut().disconnect(net.now, peer(1));
        } else {
            net.hosts[0].shutdown_gracefully(net.now, 60 * SECOND);
        }
        net.wait(5 * SECOND);
        while net.hosts[1].next_event(far).is_some() {}
        net.wait(2 * SECOND);
        assert_matches!(net.hosts[1].next_event(far), Some(Seen::Answer(1, Ok(_))), "disconnects: {disconnects}");
        assert_eq!(losses(&net), []);
    }
}

/// Returns the two ends of a stream that the second host has opened. The first has read all, and awaits more.
fn with_upload() -> (Net, StreamId, StreamId) {
    const UPLOAD: ProtocolId = ProtocolId::from_static("/upload/1");
    let mut net = connected(&connection::Config { protocols: [UPLOAD].into_iter().collect(), ..Default::default() });
    let far = net.hosts[1].open(net.now, &peer(0), &[UPLOAD]).unwrap();
    net.wait(SECOND);
    let near = StreamId { connection: net.hosts[0].connection_to(&peer(1)).unwrap(), ..far };
    assert_eq!(net.hosts[0].read_available(near, &mut Vec::new()), Ok(false));
    (net, near, far)
}

#[test]
fn an_upload_that_pauses_is_awaited_or_reported() {
    for is_answered in [true, false] {
        let (mut net, near, far) = with_upload();

        net.hosts[1].write(far, "x").unwrap();
        net.wait(SECOND);
        assert_eq!(net.hosts[0].read_available(near, &mut Vec::new()), Ok(false));

        net.hosts[0].shutdown_gracefully(net.now, 30 * SECOND);
        assert!(!ends_within(&mut net, 20 * SECOND));
        if is_answered {
            net.hosts[0].write(near, "done").unwrap();
            net.hosts[0].stream(near).unwrap().finish().unwrap();
            net.hosts[0].stream(near).unwrap().release();
        }

        assert!(ends_within(&mut net, 11 * SECOND));
        let is_reported = net.events[0].iter().any(|event| matches!(event, Event::Node(node::Event::Undelivered(_))));
        assert_eq!(is_reported, !is_answered);
    }
}

#[test]
fn a_stream_that_is_not_answered_by_the_deadline_is_reported() {
    let (mut net, _, far) = with_upload();
    net.hosts[1].stream(far).unwrap().finish().unwrap();
    net.wait(10 * SECOND);
    net.hosts[0].shutdown_gracefully(net.now, 20 * SECOND);
    assert!(!ends_within(&mut net, 19 * SECOND));
    assert!(ends_within(&mut net, 21 * SECOND));
    assert!(net.events[0].iter().any(|event| matches!(event, Event::Node(node::Event::Undelivered(_)))));
}

#[test]
fn a_request_that_is_never_answered_is_reported_at_the_deadline() {
    let mut net = connected(&connection::Config::default());
    let [near, far] = [0, 1].map(|host| {
        let requests = Requests::named(peer(host), "jobs", RequestOptions::default()).unwrap();
        net.hosts[host].run(net.now, requests).unwrap()
    });
    net.hosts[1][far].request(net.now, peer(0), "job", Duration::MAX).unwrap();
    net.wait(SECOND);
    assert!(net.hosts[0][near].next_request().is_some());

    net.hosts[0].shutdown_gracefully(net.now, 10 * SECOND);
    assert!(ends_within(&mut net, 11 * SECOND));
    assert_eq!(losses(&net), [UndeliveredCause::Unanswered]);
}

#[test]
fn a_shutdown_waits_for_a_later_reply_or_reports_it() {
    for replies in [true, false] {
        let (mut net, [near, far]) = probes::<Questions, _>();
        let request = Question { id: 1, to: peer(0), body: "?".into(), timeout: 30 * SECOND };
        net.hosts[1][far].form.unasked.push_back(request);
        net.wait(SECOND);

        net.hosts[0].shutdown_gracefully(net.now, 5 * SECOND);
        net.wait(3 * SECOND);
        net.hosts[0][near].form.replies = replies;
        assert!(ends_within(&mut net, 3 * SECOND));

        let is_answered = from_fn(|| net.hosts[1].next_event(far)).any(|seen| matches!(seen, Seen::Answer(1, Ok(_))));
        assert_eq!((is_answered, losses(&net).is_empty()), (replies, replies));
    }
}

#[test]
fn queued_refusals_after_an_unconfirmed_response_are_no_loss() {
    for is_excused in [false, true] {
        let (mut net, near, far) = with_upload();
        net.hosts[0].write(near, "response").unwrap();
        net.wait(SECOND);
        if is_excused {
            net.hosts[0].stream(near).unwrap().set_tracking(crate::connection::Tracking::Refusals);
        }
        // More than the window, so that a part stays queued.
        net.hosts[0].write(near, vec![0; 300_000]).unwrap();
        net.hosts[0].stream(near).unwrap().finish().unwrap();

        net.hosts[1].stream(far).unwrap().reset(7);
        net.wait(SECOND);
        let is_reported = net.events[0].iter().any(|event| matches!(event, Event::Node(node::Event::Undelivered(_))));
        assert_eq!(is_reported, !is_excused);
    }
}

#[test]
fn data_that_crosses_the_release_of_its_stream_is_reported() {
    for rest in ["", "rest"] {
        let (mut net, receiver, sender) = with_upload();
        net.hosts[0].stream(receiver).unwrap().release();

        net.hosts[1].write(sender, rest).unwrap();
        net.hosts[1].stream(sender).unwrap().finish().unwrap();
        net.hosts[1].stream(sender).unwrap().release();
        net.wait(SECOND);
        let is_reported = net.events[1].iter().any(|event| matches!(event, Event::Node(node::Event::Undelivered(_))));
        assert_eq!(is_reported, !rest.is_empty());
    }
}

/// Returns the first host's end of an upload that the second has finished and released.
fn with_whole_upload(is_read: bool) -> (Net, StreamId) {
    let (mut net, receiver, sender) = with_upload();
    net.hosts[1].write(sender, "upload").unwrap();
    net.hosts[1].stream(sender).unwrap().finish().unwrap();
    net.hosts[1].stream(sender).unwrap().release();
    net.wait(SECOND);
    if is_read {
        assert_eq!(net.hosts[0].read_available(receiver, &mut Vec::new()), Ok(true));
    }
    (net, receiver)
}

#[test]
fn a_close_tells_the_sender_of_an_unread_upload() {
    for is_read in [false, true] {
        let (mut net, receiver) = with_whole_upload(is_read);
        net.hosts[0]
            .connection(receiver.connection)
            .unwrap()
            .close(net.now, crate::connection::codes::connection::SHUTDOWN);
        net.wait(5 * SECOND);
        let is_reported = net.events[1].iter().any(|event| matches!(event, Event::Node(node::Event::Undelivered(_))));
        assert_eq!(is_reported, !is_read);
    }
}

#[test]
fn the_release_of_an_unread_upload_is_reported_after_its_connection_has_closed() {
    for is_read in [false, true] {
        let (mut net, receiver) = with_whole_upload(is_read);
        net.hosts[1].shutdown_gracefully(net.now, 60 * SECOND);
        net.wait(60 * SECOND);

        net.hosts[0].stream(receiver).unwrap().release();
        net.wait(SECOND);
        let is_reported = net.events[0].iter().any(|event| matches!(event, Event::Node(node::Event::Unread { .. })));
        assert_eq!(is_reported, !is_read);
    }
}
