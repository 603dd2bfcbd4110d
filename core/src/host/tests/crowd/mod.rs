//! Many clients of one server, which is host 0.

mod admission;
mod bans;
mod overload;
mod sharing;

use alloc::vec::Vec;
use core::{iter::from_fn, time::Duration};

use super::delivery::SECOND;
use crate::{
    connection,
    host::Running,
    node,
    requests::{Event, OutboundId, Request, RequestError, RequestOptions, Requests},
    testing::hosts::{Net, peer},
};

const PROTOCOL: &str = "/job/1";
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Named,
    Typed,
}

const KINDS: [Kind; 2] = [Kind::Named, Kind::Typed];

#[derive(Default)]
struct Settings {
    node: node::Config,
    connection: connection::Config,
    requests: RequestOptions,
}

struct Crowd {
    net: Net,
    /// The requests of each host.
    requests: Vec<Running<Requests>>,
}

impl Crowd {
    /// The clients, which are the hosts from 1 on, do not know the server yet.
    fn apart(kind: Kind, clients: usize, settings: Settings) -> Self {
        let mut net = super::net(clients + 1, 1, &settings.node, &settings.connection);
        let mut requests = Vec::new();
        for host in 0..=clients {
            let options = settings.requests.clone();
            let machine = match kind {
                Kind::Named => Requests::named(peer(host), "job", options),
                Kind::Typed => Requests::typed_with(peer(host), PROTOCOL, options),
            };
            requests.push(net.hosts[host].run(net.now, machine.unwrap()).unwrap());
        }
        Self { net, requests }
    }

    fn connected(kind: Kind, clients: usize, settings: Settings) -> Self {
        let mut crowd = Self::apart(kind, clients, settings);
        for client in 1..=clients {
            crowd.net.keep(client, 0);
        }
        crowd.net.wait(SECOND);
        crowd
    }

    fn server(&mut self) -> &mut Requests {
        &mut self.net.hosts[0][self.requests[0]]
    }

    fn call(&mut self, client: usize, body: &[u8], timeout: Duration) -> OutboundId {
        self.net.hosts[client][self.requests[client]].request(self.net.now, peer(0), body, timeout).unwrap()
    }

    /// Takes all requests that the server's limits allow.
    fn take(&mut self) -> Vec<Request> {
        from_fn(|| self.server().next_request()).collect()
    }

    /// Answers each request at once, for this long.
    fn serve(&mut self, time: Duration) {
        let server = self.requests[0];
        self.net.run(time, |net| {
            while let Some(request) = net.hosts[0][server].next_request() {
                net.hosts[0][server].respond(request.id, b"done").unwrap();
            }
            false
        });
    }

    /// Takes the results of a client's calls.
    fn results(&mut self, client: usize) -> Vec<Result<(), RequestError>> {
        let events = from_fn(|| self.net.hosts[client].next_event(self.requests[client]));
        let results = events.filter_map(|event| match event {
            Event::Response { result, .. } => Some(result.map(drop)),
            _ => None,
        });
        results.collect()
    }
}
