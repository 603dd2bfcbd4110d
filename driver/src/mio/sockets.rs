//! The three ways to run a host: waiting here, waiting elsewhere, and not waiting.

#[cfg(unix)]
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::{
    fmt, io,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll, Waker},
    time::Duration,
};

use mio::Events;
#[cfg(unix)]
use mio::unix::SourceFd;
use septa_core::{
    Host, Instant, Multiaddr, ToMultiaddr,
    host::{Event, Running},
};
use septa_nat::Nat;
use septa_tls::Tls;

use super::{
    binding::Listeners,
    reactor::{Reactor, WAKER},
    runtime::MioRuntime,
    signal::{Interrupt, Signal},
};
use crate::{EventLoop, ListenError, Runtime, adapter::MonotonicClock};

/// Maximum number of readiness events that one pass takes from the system. The others wait for the next.
const MAX_EVENTS: usize = 1024;
/// After this long without a call, input comes before output. A frame of a game takes less.
const MIN_PAUSE: Duration = Duration::from_millis(100);

/// The sockets, name lookups and timers of one [`Host`]. [`start`](super::start) creates both.
///
/// Pass only that host to its methods. Dropping it closes the sockets without telling the peers: to end gracefully, call
/// [`Host::shutdown_gracefully`] and go on until [`Event::ShutDown`].
pub struct Sockets {
    poll: mio::Poll,
    events: Events,
    clock: MonotonicClock,
    reactor: Arc<Reactor>,
    /// Never contended. It makes this type `Sync`, as the resources of a game engine must be.
    event_loop: Mutex<EventLoop>,
    listeners: Listeners,
    signal: Arc<Signal>,
    /// Wakes `signal`.
    task: Waker,
    interrupt: Arc<Interrupt>,
    /// Whether the last pass has ended after a call of the application's waker.
    was_woken: bool,
    is_in_pass: bool,
    has_ended: bool,
}

impl Sockets {
    /// Creates the sockets of `host`. QUIC uses `tls`, which has the host's identity.
    #[doc(hidden)]
    pub fn attach(host: &mut Host, clock: MonotonicClock, tls: Arc<Tls>) -> io::Result<Self> {
        let poll = mio::Poll::new()?;
        let signal = Arc::new(Signal::new(mio::Waker::new(poll.registry(), WAKER)?));
        let reactor = Arc::new(Reactor::new(poll.registry().try_clone()?));
        let runtime = Arc::new(MioRuntime::new(reactor.clone())?);

        let mut event_loop = EventLoop::new(runtime.clone());
        #[cfg(feature = "gossip")]
        event_loop.serve_discovery();
        let listeners = Listeners::new(&mut event_loop, host, tls, runtime.seed())?;
        host.share_ports();

        Ok(Self {
            poll,
            events: Events::with_capacity(MAX_EVENTS),
            clock,
            reactor,
            event_loop: Mutex::new(event_loop),
            listeners,
            task: signal.clone().into(),
            interrupt: Arc::new(Interrupt::new(signal.clone())),
            signal,
            was_woken: false,
            is_in_pass: false,
            has_ended: false,
        })
    }

    /// Returns the current time, for the calls of the host that take it.
    pub fn now(&self) -> Instant {
        self.clock.now()
    }

    /// Listens on an address as people type it, and returns an address that peers can dial.
    ///
    /// It takes the same addresses as [`Node::bind`](crate::Node::bind): `4001` stands for TCP and QUIC on every IPv4 and
    /// IPv6 address. The listeners are added to the addresses that the host announces, which a later call of
    /// [`Host::announce`] replaces. If an added QUIC or IPv6 listener cannot be started, the host runs without it and
    /// reports [`Failing`](septa_core::node::Event::Failing). A UDP port that is in use is tried again for 10 minutes.
    ///
    /// # Errors
    /// The address is invalid or in use, or the host is shutting down. No listener was started.
    #[doc(alias("listen", "listen_on"))]
    pub fn bind(&mut self, host: &mut Host, address: impl ToMultiaddr) -> Result<Multiaddr, ListenError> {
        let binding = address.to_binding().map_err(ListenError::Address)?;
        self.listeners.bind(unlocked(&mut self.event_loop), host, binding)
    }

    /// Asks the router to [forward](septa_nat::port_map) the ports of the listeners. `nat` announces the result.
    ///
    /// [`Event::ShutDown`] then waits up to 2 s for the router to remove them.
    pub fn map_ports(&mut self, nat: Running<Nat>) {
        unlocked(&mut self.event_loop).map_ports(nat);
        self.task.wake_by_ref();
    }

    /// Runs the host until it has an event. Returns `None` after `timeout`, or after a call of the [waker](Self::waker).
    ///
    /// # Errors
    /// The system cannot wait for the sockets, or [`Event::ShutDown`] was already returned.
    pub fn wait(&mut self, host: &mut Host, timeout: Option<Duration>) -> io::Result<Option<Event>> {
        if self.has_ended {
            return Err(io::Error::other("the host has shut down; leave the loop at `Event::ShutDown`"));
        }

        let mut now = self.now();
        let end = timeout.map(|timeout| now.saturating_add(timeout));
        loop {
            if !self.is_in_pass {
                if std::mem::take(&mut self.was_woken) {
                    return Ok(None);
                }
                let left = end.map(|end| end.saturating_duration_since(now));
                self.poll_sockets(self.timeout_at(now, host).into_iter().chain(left).min())?;
                now = self.now();
            }

            if let Some(event) = self.continue_pass(now, host)? {
                return Ok(Some(event));
            }
            now = self.now();
            if end.is_some_and(|end| end <= now) {
                self.was_woken = false;
                return Ok(None);
            }
        }
    }

    /// Runs the host without blocking, and returns its next event. Call it until it returns `None`.
    ///
    /// All calls up to that `None` stop reading after 4 MiB or 4,096 reads, however much the peers send. If more is left,
    /// [`timeout`](Self::timeout) is zero.
    ///
    /// # Errors
    /// The system cannot tell which sockets are ready.
    #[doc(alias("poll", "tick", "update"))]
    pub fn pump(&mut self, host: &mut Host) -> io::Result<Option<Event>> {
        self.pump_at(self.now(), host)
    }

    /// Returns how long your own loop can sleep before the next [`pump`](Self::pump), or `None` for no limit.
    ///
    /// Ask just before you sleep, because any call of the host can shorten it.
    pub fn timeout(&self, host: &Host) -> Option<Duration> {
        self.timeout_at(self.now(), host)
    }

    /// Returns a waker for other threads. It ends the current or the next [`wait`](Self::wait), or wait of your `Poll`.
    pub fn waker(&self) -> Waker {
        self.interrupt.clone().into()
    }

    /// Works like [`pump`](Self::pump), for a host on the caller's clock.
    #[doc(hidden)]
    pub fn pump_at(&mut self, now: Instant, host: &mut Host) -> io::Result<Option<Event>> {
        if !self.is_in_pass {
            self.poll_sockets(Some(Duration::ZERO))?;
        }
        self.continue_pass(now, host)
    }

    /// Works like [`timeout`](Self::timeout), for a host on the caller's clock.
    #[doc(hidden)]
    pub fn timeout_at(&self, now: Instant, host: &Host) -> Option<Duration> {
        // A pass can use up the wake-up for work that the application has not looked at yet.
        if self.was_woken || !self.signal.is_idle() {
            return Some(Duration::ZERO);
        }
        let deadline =
            host.poll_timeout().into_iter().chain(self.reactor.deadline()).chain(self.listeners.deadline()).min()?;
        Some(deadline.saturating_duration_since(now))
    }

    fn poll_sockets(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        match self.poll.poll(&mut self.events, timeout) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(()),
            outcome => outcome,
        }
    }

    /// Begins a pass with the events of [`poll_sockets`](Self::poll_sockets), or continues one. `None` ends it.
    fn continue_pass(&mut self, now: Instant, host: &mut Host) -> io::Result<Option<Event>> {
        let has_paused = now.saturating_duration_since(self.reactor.now()) >= MIN_PAUSE;
        self.reactor.set_now(now);
        self.listeners.rebind(now, unlocked(&mut self.event_loop), host);
        if !self.is_in_pass {
            self.begin_pass();
        }
        if has_paused && host.poll_timeout().is_some_and(|deadline| deadline <= now) {
            self.catch_up()?;
        }

        match unlocked(&mut self.event_loop).poll_next(&mut Context::from_waker(&self.task), host) {
            Poll::Ready(event) => {
                self.has_ended |= matches!(event, Event::ShutDown);
                Ok(Some(event))
            }
            Poll::Pending => {
                self.is_in_pass = false;
                self.signal.end_pass();
                self.was_woken = self.interrupt.take();
                Ok(None)
            }
        }
    }

    /// Keeps the host from sending on a connection that has ended during a pause, or timing out what has arrived.
    fn catch_up(&mut self) -> io::Result<()> {
        // The pause can have come after the last look at the sockets, or have interrupted it.
        self.poll_sockets(Some(Duration::ZERO))?;
        self.reactor.dispatch(&self.events);
        self.check_overflow();
        unlocked(&mut self.event_loop).read_first();
        Ok(())
    }

    fn begin_pass(&mut self) {
        self.is_in_pass = true;

        // The first call keeps these wake-ups from making a system call, and the second from asking for another pass.
        self.signal.begin_pass();
        self.reactor.dispatch(&self.events);
        self.signal.begin_pass();
        self.check_overflow();
    }

    /// Asks for another pass if events did not fit, since an outer `Poll` is not told of them again.
    fn check_overflow(&self) {
        if self.events.iter().count() == MAX_EVENTS {
            self.task.wake_by_ref();
        }
    }
}

impl fmt::Debug for Sockets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Sockets").field(&self.event_loop).finish()
    }
}

/// One descriptor stands for all sockets. It is readable when [`pump`](Sockets::pump) has work.
#[cfg(unix)]
impl AsFd for Sockets {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.poll.registry().as_fd()
    }
}

#[cfg(unix)]
impl AsRawFd for Sockets {
    fn as_raw_fd(&self) -> RawFd {
        self.poll.as_raw_fd()
    }
}

/// One token stands for all sockets. Only readability is reported, whatever the interests are.
#[cfg(unix)]
impl mio::event::Source for Sockets {
    fn register(&mut self, registry: &mio::Registry, token: mio::Token, _: mio::Interest) -> io::Result<()> {
        SourceFd(&self.as_raw_fd()).register(registry, token, mio::Interest::READABLE)
    }

    fn reregister(&mut self, registry: &mio::Registry, token: mio::Token, _: mio::Interest) -> io::Result<()> {
        SourceFd(&self.as_raw_fd()).reregister(registry, token, mio::Interest::READABLE)
    }

    fn deregister(&mut self, registry: &mio::Registry) -> io::Result<()> {
        SourceFd(&self.as_raw_fd()).deregister(registry)
    }
}

fn unlocked(event_loop: &mut Mutex<EventLoop>) -> &mut EventLoop {
    event_loop.get_mut().unwrap_or_else(PoisonError::into_inner)
}
