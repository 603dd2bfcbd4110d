//! A machine gets another IP address.

use std::{
    assert_matches, fmt, io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex},
    task::{Context, Poll},
    time::Duration,
};

use futures_util::AsyncReadExt;
use septa_core::{Identity, Multiaddr, connection::CloseReason, protocol::identify::ClaimedRecord};
use septa_driver::{
    Node,
    node::{Event, EventFilter, EventKind},
    runtime::{Acceptor, BoxFuture, InterfaceAddr, Runtime, Socket, SocketReader, SocketWriter},
};

use super::Nodes;
use crate::{
    host::forward,
    world::{ECHO, calm},
};

const OLD: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 9, 0, 1));
const NEW: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 9, 0, 2));

/// A host with one address, which can change. Sockets of an earlier address fall silent, as those of TCP do.
#[derive(Clone)]
struct Moving {
    host: Arc<dyn Runtime>,
    ip: Arc<Mutex<IpAddr>>,
}

/// A part of a socket, with its address. Dropping it tells the peer nothing: the host keeps it.
struct Bound<T> {
    inner: Arc<Mutex<T>>,
    ip: IpAddr,
    host: Moving,
}

impl Moving {
    fn ip(&self) -> IpAddr {
        *self.ip.lock().unwrap()
    }

    fn bind<T>(&self, inner: T) -> Box<Bound<T>> {
        Box::new(Bound { inner: Arc::new(Mutex::new(inner)), ip: self.ip(), host: self.clone() })
    }

    fn wrap(&self, Socket { reader, writer, local, remote }: Socket) -> Socket {
        let (reader, writer, local) = (self.bind(reader), self.bind(writer), (self.ip(), local.port()).into());
        let (kept, minute) = ((reader.inner.clone(), writer.inner.clone()), self.sleep(Duration::from_secs(60)));
        self.spawn("socket", Box::pin(async move { drop((minute.await, kept)) }));
        Socket { reader, writer, local, remote }
    }
}

impl<T> Bound<T> {
    fn poll<U>(&self, f: impl FnOnce(&mut T) -> Poll<U>) -> Poll<U> {
        if self.ip == self.host.ip() { f(&mut self.inner.lock().unwrap()) } else { Poll::Pending }
    }
}

impl fmt::Debug for Moving {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.host.fmt(f)
    }
}

impl Runtime for Moving {
    forward!(now unix_time timer spawn spawn_blocking resolve seed);

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        let this = self.clone();
        Box::pin(async move { this.host.connect(addr).await.map(|socket| this.wrap(socket)) })
    }

    fn listen(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Acceptor>>> {
        let this = self.clone();
        Box::pin(async move { Ok(this.bind(this.host.listen(addr).await?) as Box<dyn Acceptor>) })
    }

    fn interfaces(&self) -> BoxFuture<'static, io::Result<Vec<InterfaceAddr>>> {
        Box::pin(std::future::ready(Ok(vec![InterfaceAddr::new("eth0", 2, self.ip(), 16)])))
    }
}

impl Acceptor for Bound<Box<dyn Acceptor>> {
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Socket>> {
        self.inner.lock().unwrap().poll_accept(cx).map_ok(|socket| self.host.wrap(socket))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.lock().unwrap().local_addr()
    }
}

impl SocketReader for Bound<Box<dyn SocketReader>> {
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        self.poll(|reader| reader.poll_read(cx, buffer))
    }
}

impl SocketWriter for Bound<Box<dyn SocketWriter>> {
    fn poll_write(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.poll(|writer| writer.poll_write(cx, data))
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|writer| writer.poll_shutdown(cx))
    }
}

/// With both orders of the ids, since the larger one decides between two connections, and with either end as dialer.
#[test]
fn both_ends_replace_their_connection_within_seconds_after_one_has_moved() {
    for (seeds, has_dialed) in [([1, 2], true), ([1, 2], false), ([2, 1], true), ([2, 1], false)] {
        let mut nodes = Nodes::new(calm(), 0);
        let moving = Moving { host: nodes.simulation.host("moves"), ip: Arc::new(Mutex::new(OLD)) };
        let node = |seed, host| Node::builder(Identity::from_ed25519_seed([seed; 32])).build(host).unwrap();
        let (alice, bob) = (node(seeds[0], Arc::new(moving.clone())), node(seeds[1], nodes.simulation.host("stays")));
        nodes.nodes = vec![alice.clone(), bob.clone()];
        nodes.serve_echo(&alice);
        nodes.run(async {
            for node in &nodes.nodes {
                node.bind("/ip4/0.0.0.0/tcp/4001").await.unwrap();
            }
            let (dialer, number) = if has_dialed { (&alice, 1) } else { (&bob, 0) };
            dialer.connect_to(&nodes.addr(number).with_peer(nodes.peer(number as usize)).unwrap()).await.unwrap();
            nodes.sleep(Duration::from_secs(2)).await;
            let mut stream = bob.open_stream(&alice.peer_id(), &[ECHO]).await.unwrap();
            stream.send(b"?").await.unwrap();
            stream.read_exact(&mut [0]).await.unwrap();
            let mut events = alice.subscribe(EventFilter::new().kind(EventKind::Closed).kind(EventKind::Opened));

            *moving.ip.lock().unwrap() = NEW;
            let begun = nodes.simulation.now();
            let passed = || nodes.simulation.now().saturating_duration_since(begun);
            let Some(Event::Closed { reason, .. }) = events.next().await else { panic!() };
            let cause = format!("this machine no longer has the address {OLD}");
            assert_eq!(reason, CloseReason::Failed { cause });
            assert_matches!(events.next().await, Some(Event::Opened { .. }));
            assert!(passed() < Duration::from_millis(1200), "{:?}", passed());

            stream.read_exact(&mut [0]).await.unwrap_err();
            assert!(passed() < Duration::from_secs(6), "{:?}", passed());
            let new = Multiaddr::from_socket_addr((NEW, 4001).into());
            let received = bob.connect(alice.peer_id()).await.unwrap().identify().await.unwrap();
            let ClaimedRecord::Valid(record) = &received.peer_record else { panic!() };
            assert_eq!(record.addrs(), std::slice::from_ref(&new));
            let known = bob.known_peer(&alice.peer_id()).unwrap().addrs.into_iter();
            assert_eq!(known.filter(|known| known.addr == new).count(), 1);
        });
    }
}
