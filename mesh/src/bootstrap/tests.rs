//! The order of sources, the limits of `/dnsaddr`, and the pace of retries.

use alloc::{format, string::ToString, vec};
use core::iter;

use septa_core::{
    Role,
    node::DialFailure,
    testing::{identity, swarm::peer_id},
};

use super::*;

/// A node on which every dial fails at once, or none ever ends.
struct Node {
    machine: Bootstrap,
    now: Instant,
    book: Vec<PeerId>,
    is_hanging: bool,
    zone: fn(&str) -> Option<Vec<String>>,
    /// Dials, lookups and reports, each with its second.
    log: Vec<(u64, String)>,
}

impl Node {
    fn new(addrs: &[&str], zone: fn(&str) -> Option<Vec<String>>) -> Self {
        let addrs = addrs.iter().map(|addr| addr.parse().unwrap()).collect();
        let machine = Bootstrap::new(Config::default(), addrs, Seed::from_bytes([1; 32]));
        Self { machine, now: Instant::EPOCH, book: vec![], is_hanging: false, zone, log: vec![] }
    }

    fn run(&mut self, seconds: u64) -> &mut Self {
        let end = self.now.saturating_add(Duration::from_secs(seconds));
        while let Some(due) = self.machine.poll_timeout().filter(|due| *due <= end) {
            self.now = self.now.max(due);
            self.machine.handle_timeout(self.now);
            while let Some(line) = self.grant().or_else(|| self.take_event()) {
                self.log.push((self.now.as_nanos() / 1_000_000_000, line));
            }
        }
        self.now = end;
        self
    }

    fn grant(&mut self) -> Option<String> {
        let command = self.machine.poll_wish()?;
        match &command {
            Wish::KnownPeers(_) => self.machine.handle_known_peers(self.now, &self.book),
            _ if self.is_hanging => {}
            Wish::Connect(peer) => self.machine.handle_dial_failed(self.now, peer, &[]),
            Wish::Dial { addr, .. } => {
                self.machine.handle_dialed(self.now, &Dialed::failure(addr.clone(), DialFailure::Refused))
            }
            other => panic!("{other:?}"),
        }
        Some(if let Wish::Dial { addr, .. } = command { addr.to_string() } else { format!("{command:?}") })
    }

    fn take_event(&mut self) -> Option<String> {
        Some(match self.machine.poll_event()? {
            Event::Lookup { id, name } => {
                (self.zone)(&name).into_iter().for_each(|records| self.machine.handle_txt(self.now, id, Ok(records)));
                name
            }
            Event::Alone(problem) => problem.to_string(),
            Event::Joined => "joined".into(),
        })
    }

    fn connect(&mut self, peer: usize) {
        self.machine
            .handle_connected(self.now, &Arrival::new(peer_id(peer), Role::Dialer, IP.parse().unwrap(), [0; 32], None));
    }

    fn times(&self, start: &str) -> Vec<u64> {
        self.log.iter().filter(|(_, line)| line.starts_with(start)).map(|(second, _)| *second).collect()
    }
}

const IP: &str = "/ip4/192.0.2.1/tcp/1";

fn hosts(_: &str) -> Option<Vec<String>> {
    Some((0..3000).map(|port| format!("dnsaddr=/dns/host/tcp/{port}")).collect())
}

#[test]
fn the_book_comes_first_then_addresses_then_names_and_silent_peers_delay_each_by_a_second() {
    let mut node =
        Node { book: (0..100).map(peer_id).collect(), is_hanging: true, ..Node::new(&["/dnsaddr/a", IP], hosts) };
    node.run(60);
    let times = ["Connect", IP, "_dnsaddr.a", "/dns/"].map(|start| node.times(start));
    assert_eq!(times, [vec![0; MAX_DIALS], vec![1], vec![2], vec![2; MAX_DIALS - 1]]);
}

#[test]
fn with_enough_peers_the_given_addresses_get_one_try_and_a_lost_peer_is_redialed_quickly() {
    let mut node = Node { book: vec![peer_id(9)], ..Node::new(&[IP], hosts) };
    (0..4).for_each(|peer| node.connect(peer));
    assert_eq!((node.run(1000).times(IP), node.times("Connect")), (vec![0], vec![]));
    node.machine.handle_disconnected(node.now, &peer_id(0));
    let redial = format!("{:?}", Wish::Connect(peer_id(0)));
    assert_eq!([node.run(8).times(&redial).len(), node.run(20).times(&redial).len()], [6, 6]);
    assert_eq!((node.times(IP).len(), node.machine.problem()), (1 + 5, None));
}

#[test]
fn a_peer_that_comes_and_goes_does_not_defeat_the_backoff() {
    let mut node = Node::new(&[IP], hosts);
    for _ in 0..25 {
        node.connect(0);
        node.machine.handle_disconnected(node.now, &peer_id(0));
        node.run(2);
    }
    assert_eq!(node.times(IP).len(), 6);
}

#[test]
fn a_hostile_name_server_meets_each_limit() {
    fn names(name: &str, count: usize) -> Option<Vec<String>> {
        Some((0..count).map(|number| format!("dnsaddr=/dnsaddr/{number}{name}")).collect())
    }
    let count = |zone, start| Node::new(&["/dnsaddr/a"], zone).run(0).times(start).len();
    assert_eq!(count(|name| names(name, 1), "_dnsaddr"), 4);
    assert_eq!(count(|name| names(name, 100), "_dnsaddr"), 64);
    assert_eq!(count(|_| Some(vec!["dnsaddr=/dnsaddr/A".into()]), "_dnsaddr"), 1);
    assert_eq!(count(hosts, "/dns/"), MAX_LISTED);
    assert_eq!(Node::new(&["/dnsaddr/a"], hosts).run(0).machine.problem().unwrap().causes().len(), MAX_CAUSES);
    let silent = "no peer can be reached: /dnsaddr/a: the name server did not answer in time";
    assert_eq!(Node::new(&["/dnsaddr/a"], |_| None).run(100).times(silent), [5 + 3]);
}

#[test]
fn a_peer_id_selects_among_the_records_at_every_level() {
    let mut node = Node::new(&[&format!("/dnsaddr/a/p2p/{}", identity(1).peer_id())], |name| {
        let [wanted, other] = [1, 2].map(|number| format!("/p2p/{}", identity(number).peer_id()));
        let addrs = match name {
            "_dnsaddr.a" => vec!["/dnsaddr/b".into(), format!("/dnsaddr/c{other}")],
            _ => {
                vec![IP.into(), format!("{IP}{other}"), format!("{IP}{wanted}"), format!("/dns/\u{202e}/tcp/1{wanted}")]
            }
        };
        Some(addrs.iter().map(|addr| format!("dnsaddr={addr}")).chain(iter::once("v=spf1".into())).collect())
    });
    let lines: Vec<&str> = node.run(0).log.iter().skip(1).map(|(_, line)| &**line).collect();
    assert_eq!(lines, ["_dnsaddr.a", "_dnsaddr.b", &format!("{IP}/p2p/{}", identity(1).peer_id())]);
}
