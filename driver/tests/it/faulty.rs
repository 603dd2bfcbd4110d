//! A host whose operating system refuses, in its own words.

use std::{
    collections::VecDeque,
    fmt, io,
    net::SocketAddr,
    sync::{Arc, Mutex},
    task::{Context, Poll},
};

use septa_driver::runtime::{Acceptor, BoxFuture, Runtime, Socket, SocketReader, SocketWriter};

use crate::host::forward;

/// What fails next, each once and in this order.
#[derive(Default)]
pub(crate) struct Faults {
    pub(crate) connects: Mutex<VecDeque<io::Error>>,
    pub(crate) accepts: Mutex<VecDeque<io::Error>>,
    pub(crate) listens: Mutex<VecDeque<io::Error>>,
    pub(crate) resolves: Mutex<VecDeque<io::Error>>,
    /// Reads of every connection.
    pub(crate) reads: Mutex<VecDeque<io::Error>>,
    /// Writes of every connection.
    pub(crate) writes: Mutex<VecDeque<io::Error>>,
    /// The next accept panics.
    pub(crate) panics: Mutex<bool>,
}

/// Adds an error to a list of [`Faults`].
pub(crate) fn fail(list: &Mutex<VecDeque<io::Error>>, error: io::Error) {
    list.lock().unwrap().push_back(error);
}

fn next(list: &Mutex<VecDeque<io::Error>>) -> Result<(), io::Error> {
    list.lock().unwrap().pop_front().map_or(Ok(()), Err)
}

pub(crate) struct Faulty {
    pub(crate) host: Arc<dyn Runtime>,
    pub(crate) faults: Arc<Faults>,
}

impl Faulty {
    pub(crate) fn around(host: &Arc<dyn Runtime>) -> (Arc<dyn Runtime>, Arc<Faults>) {
        let faults = Arc::new(Faults::default());
        (Arc::new(Self { host: host.clone(), faults: faults.clone() }), faults)
    }
}

impl fmt::Debug for Faulty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.host.fmt(f)
    }
}

impl Runtime for Faulty {
    forward!(now unix_time timer spawn spawn_blocking seed resolve_txt udp);

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        let (connecting, faults) = (self.host.connect(addr), self.faults.clone());
        Box::pin(async move {
            next(&faults.connects)?;
            Ok(faulty(connecting.await?, &faults))
        })
    }

    fn listen(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Acceptor>>> {
        let (listening, faults) = (self.host.listen(addr), self.faults.clone());
        Box::pin(async move {
            next(&faults.listens)?;
            let acceptor = FaultyAcceptor { acceptor: listening.await?, faults };
            Ok(Box::new(acceptor) as Box<dyn Acceptor>)
        })
    }

    fn resolve(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        let (resolving, faults) = (self.host.resolve(host, port), self.faults.clone());
        Box::pin(async move {
            next(&faults.resolves)?;
            resolving.await
        })
    }
}

struct FaultyAcceptor {
    acceptor: Box<dyn Acceptor>,
    faults: Arc<Faults>,
}

impl Acceptor for FaultyAcceptor {
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Socket>> {
        assert!(!std::mem::take(&mut *self.faults.panics.lock().unwrap()), "sabotage");
        next(&self.faults.accepts)?;
        self.acceptor.poll_accept(cx).map_ok(|socket| faulty(socket, &self.faults))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.acceptor.local_addr()
    }
}

fn faulty(socket: Socket, faults: &Arc<Faults>) -> Socket {
    let (reader, writer) = (socket.reader, socket.writer);
    let reader = Box::new(FaultyReader { reader, faults: faults.clone() });
    Socket { reader, writer: Box::new(FaultyWriter { writer, faults: faults.clone() }), ..socket }
}

struct FaultyReader {
    reader: Box<dyn SocketReader>,
    faults: Arc<Faults>,
}

impl SocketReader for FaultyReader {
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        next(&self.faults.reads)?;
        self.reader.poll_read(cx, buffer)
    }
}

struct FaultyWriter {
    writer: Box<dyn SocketWriter>,
    faults: Arc<Faults>,
}

impl SocketWriter for FaultyWriter {
    fn poll_write(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        next(&self.faults.writes)?;
        self.writer.poll_write(cx, data)
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer.poll_shutdown(cx)
    }
}
