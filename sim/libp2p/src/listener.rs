//! A listening socket, with the events of libp2p-tcp.

use std::{
    io,
    net::SocketAddr,
    task::{Context, Poll},
};

use futures::{FutureExt, future::BoxFuture};
use septa_driver::runtime::{Acceptor, Runtime, Socket};

pub(crate) enum Event {
    NewAddress(SocketAddr),
    Incoming(io::Result<Socket>),
    Closed,
}

pub(crate) struct Listener {
    /// `None` once it is closed.
    acceptor: Option<Box<dyn Acceptor>>,
    addresses: Vec<SocketAddr>,
    /// The number of addresses for which an event has been returned.
    reported: usize,
}

impl Listener {
    pub(crate) fn bind(runtime: &dyn Runtime, address: SocketAddr) -> io::Result<Self> {
        let acceptor = at_once(runtime.listen(address))?;
        acceptor.share_port()?;
        let local = acceptor.local_addr()?;

        let addresses = if local.ip().is_unspecified() {
            let interfaces = at_once(runtime.interfaces())?;
            let all = interfaces.iter().map(|interface| SocketAddr::new(interface.ip, local.port()));
            all.filter(|address| address.is_ipv4() == local.is_ipv4()).collect()
        } else {
            vec![local]
        };
        Ok(Self { acceptor: Some(acceptor), addresses, reported: 0 })
    }

    pub(crate) fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    pub(crate) fn close(&mut self) {
        self.acceptor = None;
        self.addresses.clear();
    }

    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Event> {
        let Some(acceptor) = &mut self.acceptor else { return Poll::Ready(Event::Closed) };
        if let Some(address) = self.addresses.get(self.reported) {
            self.reported += 1;
            return Poll::Ready(Event::NewAddress(*address));
        }
        acceptor.poll_accept(cx).map(Event::Incoming)
    }
}

/// `Swarm::listen_on` is synchronous, and must return the error of a port that is in use.
fn at_once<T>(future: BoxFuture<'_, T>) -> T {
    future.now_or_never().expect("the simulator binds ports and lists interfaces without waiting")
}
