//! The application gets nothing more from a banned peer, also without a poll in between.

use alloc::vec::Vec;
use core::{assert_matches, iter::from_fn};

use super::{Crowd, KINDS, Kind, SECOND, Settings, TIMEOUT};
use crate::{
    channel::{Channel, ChannelOptions, Received},
    node::{BanSubject, Misbehaviour, Prefix},
    testing::hosts::peer,
};

/// The ways to shut client 1 out.
const BANS: [fn(&mut Crowd); 4] = [
    |crowd| crowd.net.hosts[0].node_mut().ban(crowd.net.now, peer(1).into(), None).unwrap(),
    |crowd| crowd.net.hosts[0].node_mut().set_allow_list(crowd.net.now, [peer(2)]),
    |crowd| crowd.net.hosts[0].node_mut().report(crowd.net.now, peer(1), Misbehaviour::ForgedData),
    |crowd| {
        let network = BanSubject::Prefix(Prefix::host([10, 0, 0, 2].into()));
        crowd.net.hosts[0].node_mut().ban(crowd.net.now, network, None).unwrap();
    },
];

#[test]
fn its_queued_messages_are_dropped_and_not_acknowledged() {
    for ban in BANS {
        let mut crowd = Crowd::connected(Kind::Named, 2, Settings::default());
        let now = crowd.net.now;
        let channels = [0, 1, 2].map(|host| {
            let channel = Channel::named(peer(host), "commands", ChannelOptions::default()).unwrap();
            crowd.net.hosts[host].run(now, channel).unwrap()
        });
        for client in [1, 2, 1, 2] {
            crowd.net.hosts[client][channels[client]].try_send(peer(0), "command").unwrap();
        }
        crowd.net.wait(SECOND);

        ban(&mut crowd);
        let senders = from_fn(|| match crowd.net.hosts[0][channels[0]].recv()? {
            Received::Message { peer, .. } => Some(peer),
            _ => None,
        });
        assert_eq!(Vec::from_iter(senders), [peer(2); 2]);

        crowd.net.wait(SECOND);
        let sender = &mut crowd.net.hosts[1][channels[1]];
        let kept = sender.stats(&peer(0)).map_or(0, |stats| stats.messages + stats.unacknowledged as usize);
        assert_eq!(kept + from_fn(|| sender.take_returned()).count(), 2);
    }
}

#[test]
fn its_queued_requests_are_not_handled_and_a_taken_one_is_answered() {
    for (kind, ban) in KINDS.into_iter().flat_map(|kind| BANS.map(|ban| (kind, ban))) {
        let mut crowd = Crowd::connected(kind, 2, Settings::default());
        for client in [1, 1, 2] {
            crowd.call(client, b"job", TIMEOUT);
            crowd.net.wait(SECOND / 10);
        }
        let taken = crowd.server().next_request().unwrap();

        ban(&mut crowd);
        crowd.server().respond(taken.id, b"you are out").unwrap();
        assert_eq!(Vec::from_iter(crowd.take().iter().map(|request| request.peer)), [peer(2)]);

        crowd.net.wait(TIMEOUT);
        let results = crowd.results(1);
        assert_matches!(&results[..], [Ok(()), Err(error)] if error.is_unhandled(), "{kind:?}: {results:?}");
    }
}
