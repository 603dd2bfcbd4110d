//! The interface of async runtimes and their networks.

mod file_system;
mod udp;

use std::{
    fmt,
    future::poll_fn,
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

pub use file_system::{FileHandle, FileStat, FileSystem, FileWrite};
use septa_core::{
    Instant, Seed,
    connection::Congestion,
    crypto::{Provider, RustCrypto},
};
pub use septa_nat::port_map::DefaultRoute;
pub use udp::{InterfaceAddr, RecvMeta, Transmit, UdpBind, UdpSocket};

/// A boxed future that can move between threads.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A clock, a spawner, a network and a source of seeds.
///
/// It is held as `Arc<dyn Runtime>`, so that one set of driver types serves every runtime and the simulator. Wake-ups
/// follow the rules of [`Future::poll`]: a `poll_*` method that returns pending has stored the waker of its last
/// caller.
///
/// A runtime that wraps another must also forward the methods that have a default.
#[doc(alias = "Executor")]
pub trait Runtime: Send + Sync + fmt::Debug + 'static {
    /// Time since an epoch of the runtime's choice. Should be monotonic.
    fn now(&self) -> Instant;

    /// Time since 1970.
    ///
    /// It orders signed records across restarts of a node with the same identity. It also tells how much time has
    /// passed for stored bans and the address book. It can be wrong and jump: then bans may last too long or too short,
    /// and a TLS certificate may count as not valid yet. A gain of more than 10 s on [`now`](Self::now) counts as a sleep
    /// of the machine, after which the node checks its connections.
    fn unix_time(&self) -> Duration;

    /// Creates a timer that is not set.
    fn timer(&self) -> Box<dyn Timer>;

    /// Waits for `duration`.
    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        let mut timer = self.timer();
        timer.reset(Some(self.now().saturating_add(duration)));
        Box::pin(async move { poll_fn(|cx| timer.poll_expired(cx)).await })
    }

    /// Spawns `task`, which runs to its end. `name` describes it to people.
    fn spawn(&self, name: &str, task: BoxFuture<'static, ()>);

    /// Whether tasks are dropped because a simulated machine has stopped. False by default.
    ///
    /// Otherwise a node whose tasks are dropped writes what its connections take, and prints what is lost.
    fn has_crashed(&self) -> bool {
        false
    }

    /// Runs blocking `work` where it delays no task. It is dropped if the runtime ends first.
    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>);

    /// Connects over TCP with `TCP_NODELAY`, so that small writes are not delayed. Dropping the future gives up.
    fn connect(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Socket>>;

    /// Works like [`connect`](Self::connect), from the address `local`, for hole punching.
    ///
    /// Several such sockets can have one port, and so can a listener that [shares](Acceptor::share_port) it. The
    /// default is [`Unsupported`](io::ErrorKind::Unsupported).
    fn connect_from(&self, local: SocketAddr, remote: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        let _ = (local, remote);
        unsupported("this runtime cannot connect from a chosen port")
    }

    /// Listens for TCP connections. Port 0 selects a free port.
    ///
    /// A listener on an IPv6 address does not accept IPv4 connections, so that `[::]` and `0.0.0.0` can share a port.
    fn listen(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Acceptor>>>;

    /// Resolves `host` to addresses with `port`, in the order in which they should be tried.
    fn resolve(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>>;

    /// Looks up the TXT records of `name`, and returns each with its strings joined.
    ///
    /// An unknown name is [`NotFound`](io::ErrorKind::NotFound). The default is
    /// [`Unsupported`](io::ErrorKind::Unsupported).
    fn resolve_txt(&self, name: &str) -> BoxFuture<'static, io::Result<Vec<String>>> {
        let _ = name;
        unsupported("this runtime cannot look up TXT records")
    }

    /// Binds a UDP socket. The default is [`Unsupported`](io::ErrorKind::Unsupported).
    fn bind_udp(&self, bind: UdpBind) -> BoxFuture<'static, io::Result<Box<dyn UdpSocket>>> {
        let _ = bind;
        unsupported("this runtime has no UDP")
    }

    /// Lists the addresses of the network interfaces that are up, loopback included.
    ///
    /// Link-local IPv6 addresses may be left out. The default is [`Unsupported`](io::ErrorKind::Unsupported).
    fn interfaces(&self) -> BoxFuture<'static, io::Result<Vec<InterfaceAddr>>> {
        unsupported("this runtime cannot list network interfaces")
    }

    /// Waits until the [interfaces](Self::interfaces) may have changed. The default waits for a second.
    ///
    /// A node lists them after each wait, to notice a lost address, and checks whether the machine has slept. A runtime
    /// that has neither can wait forever. Any other must end the wait once a second for a few seconds after a change.
    fn interfaces_changed(&self) -> BoxFuture<'static, ()> {
        self.sleep(Duration::from_secs(1))
    }

    /// Looks up the IPv4 route to the Internet, for port mapping.
    ///
    /// The default is [`Unsupported`](io::ErrorKind::Unsupported).
    fn default_route(&self) -> BoxFuture<'static, io::Result<DefaultRoute>> {
        unsupported("this runtime cannot look up routes")
    }

    /// The files behind a [`Disk`](crate::Disk). The default, `None`, stands for those of the machine.
    fn file_system(&self) -> Option<Arc<dyn FileSystem>> {
        None
    }

    /// Returns an unpredictable seed, a different one each time. A simulator derives them from its root seed.
    fn seed(&self) -> Seed;

    /// The cryptography of endpoints whose builder sets none. Pure Rust by default; a runtime can override it.
    fn provider(&self) -> Arc<dyn Provider> {
        Arc::new(RustCrypto)
    }

    /// Whether the processor has AES instructions, so that TLS should prefer AES-GCM to ChaCha20-Poly1305.
    ///
    /// False by default. On a real machine, return the result of [`crate::adapter::has_aes_instructions`].
    fn has_aes_instructions(&self) -> bool {
        false
    }
}

impl dyn Runtime {
    /// Runs `future` for at most `duration` from this call, by this runtime's clock.
    ///
    /// # Errors
    /// The time has passed. The future is dropped.
    pub fn timeout<F: Future>(
        &self,
        duration: Duration,
        future: F,
    ) -> impl Future<Output = Result<F::Output, Elapsed>> + use<F> {
        let mut sleep = self.sleep(duration);
        async move {
            let mut future = std::pin::pin!(future);
            // The future goes first, so that a late poll of a finished one is no timeout.
            poll_fn(|cx| match future.as_mut().poll(cx) {
                Poll::Ready(output) => Poll::Ready(Ok(output)),
                Poll::Pending => sleep.as_mut().poll(cx).map(|()| Err(Elapsed)),
            })
            .await
        }
    }
}

/// The error of a runtime's `timeout`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("timed out")]
#[non_exhaustive]
pub struct Elapsed;

fn unsupported<T>(why: &'static str) -> BoxFuture<'static, io::Result<T>> {
    Box::pin(async move { Err(io::Error::new(io::ErrorKind::Unsupported, why)) })
}

/// A timer that can be set repeatedly.
pub trait Timer: Send {
    /// Sets the timer to `deadline`, or disarms it.
    fn reset(&mut self, deadline: Option<Instant>);

    /// Ready from the deadline until the next [`reset`](Self::reset); never ready if not set.
    ///
    /// It becomes ready when [`Runtime::now`] has reached the deadline, not before. After it was pending, it wakes the
    /// task at the deadline without another poll, unless it is reset or another task polls it. So it must not return
    /// pending because the task has used up its budget.
    fn poll_expired(&mut self, cx: &mut Context<'_>) -> Poll<()>;
}

/// An established TCP connection. Two threads can use its two directions at the same time.
///
/// Dropping both halves closes it.
pub struct Socket {
    /// The data from the peer.
    pub reader: Box<dyn SocketReader>,
    /// The data to the peer.
    pub writer: Box<dyn SocketWriter>,
    /// The address and port of this end.
    pub local: SocketAddr,
    /// The address and port of the peer.
    pub remote: SocketAddr,
}

impl Socket {
    /// Converts an IPv4-mapped IPv6 address of the peer to plain IPv4. Sockets for both families return such addresses.
    pub(crate) fn with_canonical_remote(mut self) -> Self {
        self.remote.set_ip(self.remote.ip().to_canonical());
        self
    }
}

/// The input half of a [`Socket`].
pub trait SocketReader: Send {
    /// Reads at least one byte into `buffer`, unless that is empty; 0 is the end of the input.
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>>;

    /// Reads input that has arrived although [`poll_read`](Self::poll_read) is pending. Returns 0 if there is none.
    ///
    /// The driver calls this after a write has failed, to get the peer's last message. Only a runtime that waits for
    /// a readiness event before it tries to read needs it. The default returns 0.
    fn read_arrived(&mut self, _buffer: &mut [u8]) -> usize {
        0
    }
}

/// The output half of a [`Socket`].
pub trait SocketWriter: Send {
    /// Writes some of `data` and returns the number of bytes.
    fn poll_write(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>>;

    /// Works like [`poll_write`](Self::poll_write), for data that [`poll_shutdown`](Self::poll_shutdown) follows.
    ///
    /// The socket may hold the data back until then, to send it in one segment with the end. By default it does not.
    fn poll_write_last(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write(cx, data)
    }

    /// Sends the data that the socket has buffered, as a stream of TLS does. It is called after each piece of output.
    ///
    /// The default does nothing.
    fn poll_flush(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Makes writes wait while the socket holds `limit` bytes that it has not sent, as `TCP_NOTSENT_LOWAT` does.
    ///
    /// The default is [`Unsupported`](io::ErrorKind::Unsupported). The connection then limits its data in flight itself.
    fn set_unsent_limit(&mut self, _limit: u32) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Shuts down the output; input can still arrive.
    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// Chooses the socket's congestion control, as [`crate::adapter::set_congestion`] does.
    ///
    /// # Errors
    /// The socket keeps its algorithm, and stays usable. The default is [`Unsupported`](io::ErrorKind::Unsupported).
    fn set_congestion(&mut self, _congestion: Congestion) -> io::Result<()> {
        Err(congestion_unsupported())
    }
}

/// A listening TCP socket. Dropping it stops listening.
pub trait Acceptor: Send {
    /// Polls for the next connection, which has `TCP_NODELAY` set, so that small writes are not delayed.
    ///
    /// It can be polled again after an error.
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Socket>>;

    /// The address that it listens on, with the actual port.
    fn local_addr(&self) -> io::Result<SocketAddr>;

    /// Lets [`Runtime::connect_from`] use its port. The default is [`Unsupported`](io::ErrorKind::Unsupported).
    fn share_port(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl fmt::Debug for Socket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Socket").field("local", &self.local).field("remote", &self.remote).finish_non_exhaustive()
    }
}

pub(crate) fn congestion_unsupported() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "this runtime cannot choose it; implement SocketWriter::set_congestion")
}
