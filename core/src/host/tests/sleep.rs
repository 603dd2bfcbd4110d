//! A host whose machine has slept, and a loop that wants to.

use core::time::Duration;

use super::delivery::{SECOND, dialed, open};
use crate::{
    channel::ChannelOptions,
    connection,
    host::{Host, Running},
    node::{self, Intent},
    requests::{Event, RequestOptions, Requests},
    testing::{
        hosts::{Net, addr, peer},
        machines::Courier,
    },
};

const HOUR: Duration = Duration::from_secs(3600);

fn requests(net: &mut Net) -> [Running<Requests>; 2] {
    let named = |host| Requests::named(peer(host), "ask", RequestOptions::default()).unwrap();
    [0, 1].map(|host| net.hosts[host].run(net.now, named(host)).unwrap())
}

/// Whether host 1 answers a request of host 0 within `limit`.
fn is_answered(net: &mut Net, [client, server]: [Running<Requests>; 2], limit: Duration) -> bool {
    net.hosts[0][client].request(net.now, peer(1), "hello", limit).unwrap();
    net.run(limit, |net| {
        if let Some(request) = net.hosts[1][server].next_request() {
            net.hosts[1][server].respond(request.id, "yes").unwrap();
        }
        matches!(net.hosts[0].next_event(client), Some(Event::Response { result: Ok(_), .. }))
    })
}

#[test]
fn the_first_request_takes_a_new_connection_if_the_old_one_is_silent() {
    for has_several_sockets in [true, false] {
        for has_clock_jumped in [true, false] {
            let mut net = dialed(1, &connection::Config::default());
            net.hosts[0].set_several_sockets(has_several_sockets);
            let requests = requests(&mut net);
            assert!(is_answered(&mut net, requests, SECOND));
            net.wait(8 * SECOND);

            net.silence_sockets();
            if has_clock_jumped {
                net.stall(0, HOUR);
            } else {
                net.hosts[0].handle_wake(net.now);
            }
            assert!(is_answered(&mut net, requests, 5 * SECOND), "{has_several_sockets} {has_clock_jumped}");
        }
    }
}

#[test]
fn a_needless_wake_keeps_the_connection() {
    let mut net = dialed(1, &connection::Config::default());
    let requests = requests(&mut net);
    let before = net.hosts[0].connection_to(&peer(1));

    net.hosts[0].handle_wake(net.now);
    assert!(is_answered(&mut net, requests, SECOND / 2));
    net.wait(10 * SECOND);
    assert_eq!(net.hosts[0].connection_to(&peer(1)), before);
}

#[test]
fn a_wake_ends_the_backoff() {
    let mut net = super::net(2, 1, &node::Config::default(), &connection::Config::default());
    net.hosts[1].node_mut().ban(net.now, peer(0).into(), Some(600 * SECOND)).unwrap();
    net.hosts[0].node_mut().add_peer(net.now, peer(1), &[addr(1)], Intent::Persistent).unwrap();
    net.wait(300 * SECOND);
    net.hosts[1].node_mut().unban(net.now, peer(0).into());

    net.hosts[0].handle_wake(net.now);
    net.wait(SECOND / 2);
    assert!(net.hosts[0].connection_to(&peer(1)).is_some());
}

#[test]
fn reading_nothing_after_the_last_poll_lets_the_loop_sleep() {
    let mut net = dialed(1, &connection::Config::default());
    let chat = open(&mut net, 0, ChannelOptions::default());
    let [requests, _] = requests(&mut net);
    let courier = net.hosts[0].run(net.now, Courier::default()).unwrap();
    net.wait(SECOND);
    let now = net.now;
    let is_due = |host: &Host| host.poll_timeout().is_some_and(|at| at <= now);

    let host = &mut net.hosts[0];
    assert!(host[chat].recv().is_none() && host[requests].next_request().is_none());
    assert!(host.take(courier, |_| None::<()>).is_none());
    assert!(!is_due(host));

    let commands: [&dyn Fn(&mut Host); 4] = [
        &|host| _ = host[chat].try_send(peer(1), "hi").unwrap(),
        &|host| _ = host[requests].request(now, peer(1), "hi", SECOND).unwrap(),
        &|host| _ = host.take(courier, |_| Some(())),
        &|host| host[chat].close(),
    ];
    for command in commands {
        net.wait(Duration::ZERO);
        assert!(!is_due(&net.hosts[0]));
        command(&mut net.hosts[0]);
        assert!(is_due(&net.hosts[0]));
    }
}
