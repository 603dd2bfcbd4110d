//! A node behind nginx. Each case runs under `netns`, where a client has the IP that it dials.

use std::{
    assert_matches, fs,
    net::{IpAddr, Ipv4Addr},
};

use septa_core::{
    Multiaddr, ProtocolId,
    connection::DenyReason::{self, Banned, Limit},
    node::{Config, Prefix},
    websocket,
};
use septa_driver::{
    Connection, Node,
    node::{Event, EventFilter, EventKind, Subscription},
};
use septa_interop::{ECHO, exchange};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
    process::{Child, Command},
    time::timeout,
};

use crate::{
    netns::{isolated, server},
    peer::{ANSWER, Peer, Program},
    transport::{certificate, over, transport},
};

const PROXY: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const LEFT: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 1, 0, 1));
const RIGHT: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 2, 0, 1));

/// nginx on the ports 80 and 443, and on port 4001 a node that takes one connection from each IP.
struct Site {
    node: Node,
    denials: Subscription,
    _nginx: (Child, TempDir),
}

impl Site {
    async fn start() -> Self {
        let builder = Node::builder(septa_driver::adapter::new_identity().unwrap())
            .config(Config { max_per_prefix: 1, ..Config::default() })
            .websocket(websocket::Config::default().trusted_proxies([Prefix::host(PROXY)]));
        let (node, folder) = (septa_tokio::build_node(builder).unwrap(), TempDir::new().unwrap());
        node.bind("/ip4/0.0.0.0/tcp/4001/ws").await.unwrap();
        fs::write(folder.path().join("nginx.conf"), include_str!("nginx.conf")).unwrap();
        fs::copy(certificate(), folder.path().join("certificate.pem")).unwrap();
        let nginx = server(Command::new("nginx").args(["-c", "nginx.conf", "-p"]).arg(folder.path()), 443).await;
        Self { denials: node.subscribe(EventFilter::new().kind(EventKind::Denied)), node, _nginx: (nginx, folder) }
    }

    /// Lets a new peer connect from `ip`, and checks that the node knows it by that.
    async fn visit(&self, program: Program, seed: u8, ip: IpAddr, port: u16) -> Result<(Peer, Connection), String> {
        // In other modes, Go dials only loopback.
        let mut peer = Peer::start_on(program, "ed25519", seed, 0, "nat no-punch").await;
        peer.try_ask(&format!("dial /ip4/{ip}/{}/p2p/{}", transport(port), self.node.peer_id())).await?;
        peer.ask(&format!("ping {}", self.node.peer_id())).await;
        let connection = self.node.connection(&peer.id().parse().unwrap()).unwrap();
        assert_eq!(ip_of(&connection.remote_addr()), ip);
        Ok((peer, connection))
    }

    async fn next_denial(&mut self) -> (IpAddr, DenyReason) {
        match timeout(ANSWER, self.denials.next()).await {
            Ok(Some(Event::Denied { remote, reason, .. })) => (ip_of(&remote), reason),
            other => panic!("{other:?}"),
        }
    }
}

fn ip_of(addr: &Multiaddr) -> IpAddr {
    addr.socket().unwrap().1.ip()
}

async fn limits_and_bans(port: u16) {
    let mut site = Site::start().await;
    let (_go, left) = site.visit(Program::Go, 1, LEFT, port).await.unwrap();
    site.visit(Program::Go, 2, LEFT, port).await.unwrap_err();
    assert_eq!(site.next_denial().await, (LEFT, Limit));

    site.node.ban(Prefix::host(PROXY), None).unwrap();
    let (_septa, right) = site.visit(Program::Septa, 3, RIGHT, port).await.unwrap();
    echo(&left).await;

    site.node.ban(Prefix::host(LEFT), None).unwrap();
    timeout(ANSWER, left.closed()).await.expect("the ban leaves the connection open");
    site.visit(Program::Go, 4, LEFT, port).await.unwrap_err();
    assert_eq!(site.next_denial().await, (LEFT, Banned));
    echo(&right).await;
}

async fn echo(connection: &Connection) {
    let stream = connection.open_stream(&[ProtocolId::new(ECHO.as_ref()).unwrap()]).await.unwrap();
    assert_eq!(timeout(ANSWER, exchange::request(&ECHO, stream, 300_000)).await.unwrap().unwrap(), 300_000);
}

/// Asks for a WebSocket from `ip`, in the name of `claimed`. Returns the socket if it is granted.
async fn upgrade(ip: IpAddr, port: u16, claimed: IpAddr) -> Option<BufReader<TcpStream>> {
    let request = format!(
        "GET / HTTP/1.1\r\nHost: {ip}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nX-Forwarded-For: {claimed}\r\n\r\n"
    );
    let (mut socket, mut status) = (BufReader::new(TcpStream::connect((ip, port)).await.ok()?), String::new());
    socket.write_all(request.as_bytes()).await.ok()?;
    timeout(ANSWER, socket.read_line(&mut status)).await.unwrap().ok()?;
    status.starts_with("HTTP/1.1 101").then_some(socket)
}

async fn forged_headers(port: u16) {
    let mut site = Site::start().await;
    site.node.ban(Prefix::host(LEFT), None).unwrap();
    let mut failures = site.node.subscribe(EventFilter::new().kind(EventKind::HandshakeFailed));
    let mut socket = upgrade(RIGHT, port, LEFT).await.expect("the ban of the claimed IP was applied");
    for (ip, reason) in [(RIGHT, Limit), (LEFT, Banned)] {
        for claimed in [PROXY, [10, 3, 0, 1].into()] {
            assert!(upgrade(ip, port, claimed).await.is_none(), "{ip} as {claimed}");
            assert_eq!(site.next_denial().await, (ip, reason));
        }
    }
    // A malformed frame is blamed on its sender.
    socket.write_all(&[0xff; 16]).await.unwrap();
    let failure = timeout(ANSWER, failures.next()).await.unwrap().unwrap();
    assert_matches!(&failure, Event::HandshakeFailed { remote, .. } if ip_of(remote) == RIGHT);
}

over! { WebSocket:
    a_header_forged_through_the_proxy_changes_nothing: isolated(forged_headers(80)),
    a_header_from_an_untrusted_address_changes_nothing: isolated(forged_headers(4001)),
}

mod go {
    use super::{isolated, limits_and_bans, over};

    over! { WebSocket: limits_and_bans_apply_to_the_client: isolated(limits_and_bans(80)), }
    over! { SecureWebSocket: limits_and_bans_apply_if_the_proxy_ends_tls: isolated(limits_and_bans(443)), }
}
