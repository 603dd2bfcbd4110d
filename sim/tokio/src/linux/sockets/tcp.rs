//! TCP sockets.

use std::{
    mem,
    net::{Shutdown, SocketAddr},
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll, Waker},
    time::Duration,
};

use septa_sim_engine::plain::{Connection, Dial, Stack, Stream, TcpPort};
use septa_sim_libc::{Address, Answer, Errno, Incoming, Route, c};

use super::{
    family::{Family, destination},
    loopback_hint::LoopbackHint,
    options::{ERROR_OPTION, IS_LISTENING, Options, V6_ONLY, encode},
    socket::{OptionId, Socket, errno, when},
};
use crate::platform::{
    descriptors::{ERROR, Events, HANG_UP, Object, READ_CLOSED, READABLE, WRITABLE, WaitQueue},
    threads::lock,
};

pub(super) struct TcpSocket {
    stack: Stack,
    family: Family,
    queue: WaitQueue,
    waker: Waker,
    state: Mutex<State>,
}

struct State {
    phase: Phase,
    /// An accepted socket has none of its own.
    port: Option<TcpPort>,
    local: SocketAddr,
    remote: SocketAddr,
    options: Options,
    /// `connect` has not returned the result of the dial yet.
    is_connecting: bool,
    hint: Option<LoopbackHint>,
    /// Set while an accepted connection would leave its port in TIME_WAIT.
    accepted_by: Option<Stack>,
}

enum Phase {
    Idle,
    Listening,
    Dialing(Dial),
    /// Holds the error until it is reported.
    DialFailed(Option<Errno>),
    Connected(Box<Stream>),
}

impl TcpSocket {
    pub(super) fn new(stack: Stack, family: Family) -> Self {
        Self::with_options(stack, family, Options::new(family.domain(), c::SOCK_STREAM, c::IPPROTO_TCP))
    }

    fn with_options(stack: Stack, family: Family, options: Options) -> Self {
        let queue = WaitQueue::default();
        let waker = queue.waker(READABLE | WRITABLE | READ_CLOSED | HANG_UP | ERROR);
        let unbound = family.unbound();
        let state = State {
            phase: Phase::Idle,
            port: None,
            local: unbound,
            remote: unbound,
            options,
            is_connecting: false,
            hint: None,
            accepted_by: None,
        };
        Self { stack, family, queue, waker, state: Mutex::new(state) }
    }

    /// Returns the state, after a dial in progress has caught up with the network.
    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = lock(&self.state);
        if let Phase::Dialing(dial) = &mut state.phase
            && let Poll::Ready(dialed) = dial.as_mut().poll(&mut Context::from_waker(&self.waker))
        {
            match dialed {
                Ok(connection) => state.establish(connection, self),
                Err(error) => {
                    LoopbackHint::note_failed_dial(state.remote);
                    state.phase = Phase::DialFailed(Some(errno(error)));
                }
            }
            self.waker.wake_by_ref();
        }
        state
    }
}

impl State {
    /// Returns the socket's port, and binds it to `address` first if it has none.
    fn port_or_bind(&mut self, stack: &Stack, address: SocketAddr) -> Answer<&TcpPort> {
        match &mut self.port {
            Some(port) => Ok(port),
            unbound => {
                let port = stack.bind_tcp(self.options.binding(address.ip()), address.port()).map_err(errno)?;
                self.local = SocketAddr::new(address.ip(), port.number());
                Ok(unbound.insert(port))
            }
        }
    }

    fn dial(&mut self, stack: &Stack, remote: SocketAddr) -> Answer<()> {
        let remote = destination(&self.options.binding(self.local.ip()), remote)?;
        let ip = if self.local.ip().is_unspecified() { stack.source_for(remote.ip()) } else { self.local.ip() };
        let timeout = self.options.tcp_timeouts().user;

        let port = self.port_or_bind(stack, self.local)?;
        self.phase = Phase::Dialing(port.dial(SocketAddr::new(ip, port.number()), remote, timeout));
        self.remote = remote;
        self.is_connecting = true;
        Ok(())
    }

    fn establish(&mut self, connection: Connection, socket: &TcpSocket) {
        (self.local, self.remote) = connection.addresses();
        self.phase =
            Phase::Connected(Box::new(Stream::new(connection, socket.waker.clone(), socket.queue.waker(WRITABLE))));
        self.apply_options();
    }

    fn apply_options(&mut self) {
        if let Some(port) = &self.port {
            let binding = self.options.binding(self.local.ip());
            port.set_reuse(binding.reuses_address, binding.reuses_port);
        }
        if let Phase::Connected(stream) = &mut self.phase {
            stream.set_timeouts(self.options.tcp_timeouts());
            if let limit @ 1.. = self.options.number((c::IPPROTO_TCP, c::TCP_NOTSENT_LOWAT)) {
                stream.set_unsent_limit(limit);
            }
        }
    }

    fn listener(&self) -> Option<&TcpPort> {
        self.port.as_ref().filter(|_| matches!(self.phase, Phase::Listening))
    }

    fn take_error(&mut self) -> Option<Errno> {
        match &mut self.phase {
            Phase::DialFailed(error) => error.take(),
            Phase::Connected(stream) => stream.take_error().map(|kind| errno(kind.into())),
            _ => None,
        }
    }

    fn close(&mut self) {
        if let Phase::Connected(stream) = &self.phase
            && self.options.resets_on_close()
        {
            stream.abort();
        } else {
            self.finish();
        }
        self.phase = Phase::Idle;
        self.port = None;
        self.hint = None;
    }

    /// Precedes the end of the output. Unread input causes a reset instead, which keeps no port.
    fn finish(&mut self) {
        if let (Some(stack), Phase::Connected(stream)) = (self.accepted_by.take(), &mut self.phase) {
            let input = stream.readiness();
            if !input.is_read_closed && input.unread == 0 {
                stack.note_closed(self.options.binding(self.local.ip()), self.local.port());
            }
        }
    }
}

impl Drop for State {
    fn drop(&mut self) {
        self.close();
    }
}

impl Socket for TcpSocket {
    fn is_stream(&self) -> bool {
        true
    }

    fn bind(&self, address: &Address) -> Answer<()> {
        let address = self.family.parse(address)?;
        let mut state = self.state();
        if state.port.is_some() || !matches!(state.phase, Phase::Idle) {
            return Err(Errno(c::EINVAL));
        }
        state.port_or_bind(&self.stack, address).map(drop)
    }

    fn listen(&self) -> Answer<()> {
        let state = &mut *self.state();
        if !matches!(state.phase, Phase::Idle | Phase::Listening) {
            return Err(Errno(c::EINVAL));
        }
        state.port_or_bind(&self.stack, state.local)?.listen().map_err(errno)?;
        state.phase = Phase::Listening;
        if state.local.ip().is_loopback() {
            state.hint.get_or_insert_with(|| LoopbackHint::new(&self.stack, state.local));
        }
        self.waker.wake_by_ref();
        Ok(())
    }

    fn accept(&self) -> Answer<(Arc<dyn Object>, Address)> {
        let state = self.state();
        let connection = state.listener().ok_or(Errno(c::EINVAL))?.accept(&self.waker).map_err(errno)?;
        let (_, remote) = connection.addresses();

        let accepted = Self::with_options(self.stack.clone(), self.family, state.options.clone());
        accepted.state().establish(connection, &accepted);
        accepted.state().accepted_by = Some(self.stack.clone());
        Ok((Arc::new(accepted), self.family.show(remote)))
    }

    fn connect(&self, address: &Address) -> Answer<()> {
        let remote = self.family.parse(address)?;
        let mut state = self.state();
        match state.phase {
            Phase::Idle => {
                state.dial(&self.stack, remote)?;
                drop(state);
                // The first poll sends the request. Even on the loopback, Linux reports the result only later.
                drop(self.state());
                Err(Errno(c::EINPROGRESS))
            }
            Phase::Dialing(_) => Err(Errno(c::EALREADY)),
            Phase::DialFailed(error) => {
                state.phase = Phase::Idle;
                state.is_connecting = false;
                Err(error.unwrap_or(Errno(c::ECONNABORTED)))
            }
            Phase::Connected(_) | Phase::Listening => {
                if mem::take(&mut state.is_connecting) {
                    Ok(())
                } else {
                    Err(Errno(c::EISCONN))
                }
            }
        }
    }

    fn shutdown(&self, how: Shutdown) -> Answer<()> {
        let mut state = self.state();
        if how != Shutdown::Read {
            state.finish();
        }
        match &mut state.phase {
            Phase::Connected(stream) => return stream.shutdown(how).map_err(errno),
            Phase::Idle | Phase::DialFailed(_) => return Err(Errno(c::ENOTCONN)),
            Phase::Dialing(_) => state.phase = Phase::DialFailed(Some(Errno(c::ECONNRESET))),
            Phase::Listening if how == Shutdown::Write => {}
            // Programs end the `accept` of another thread this way.
            Phase::Listening => state.close(),
        }
        self.waker.wake_by_ref();
        Ok(())
    }

    fn local_address(&self) -> Address {
        let state = self.state();
        let mut local = state.local;
        if matches!(state.phase, Phase::Dialing(_)) && local.ip().is_unspecified() {
            local.set_ip(self.stack.source_for(state.remote.ip()));
        }
        self.family.show(local)
    }

    fn peer_address(&self) -> Answer<Address> {
        let mut state = self.state();
        if let Phase::Connected(stream) = &mut state.phase
            && stream.is_connected()
        {
            return Ok(self.family.show(state.remote));
        }
        Err(Errno(c::ENOTCONN))
    }

    fn option(&self, id: OptionId) -> Answer<Vec<u8>> {
        let mut state = self.state();
        match id {
            ERROR_OPTION => Ok(encode(state.take_error().map_or(0, |Errno(error)| error))),
            IS_LISTENING => Ok(encode(state.listener().is_some().into())),
            _ => state.options.get(id),
        }
    }

    fn set_option(&self, id: OptionId, value: &[u8]) -> Answer<()> {
        let mut state = self.state();
        if id == V6_ONLY && state.port.is_some() {
            return Err(Errno(c::EINVAL));
        }
        state.options.set(id, value)?;
        state.apply_options();
        Ok(())
    }

    fn send(&self, bytes: &[u8], _route: &Route) -> Answer {
        self.write(bytes)
    }

    fn receive(&self, buffer: &mut [u8], is_peek: bool) -> Answer<Incoming> {
        let len = match &mut self.state().phase {
            Phase::Connected(stream) if is_peek || buffer.is_empty() => stream.peek(buffer).map_err(errno),
            Phase::Connected(stream) => stream.read(buffer).map_err(errno),
            Phase::Dialing(_) => Err(Errno(c::EAGAIN)),
            Phase::DialFailed(error) => error.take().map_or(Ok(0), Err),
            Phase::Idle | Phase::Listening => Err(Errno(c::ENOTCONN)),
        }?;
        Ok(Incoming { len, ..Incoming::default() })
    }
}

impl Object for TcpSocket {
    fn describe(&self) -> String {
        let state = lock(&self.state);
        match state.phase {
            Phase::Idle | Phase::DialFailed(_) => "a TCP socket".to_owned(),
            Phase::Listening => format!("the TCP listener at {}", state.local),
            Phase::Dialing(_) => format!("a dial of {}", state.remote),
            Phase::Connected(_) => format!("a TCP connection with {}", state.remote),
        }
    }

    fn read(&self, buffer: &mut [u8]) -> Answer {
        if buffer.is_empty() { Ok(0) } else { Ok(self.receive(buffer, false)?.len) }
    }

    fn write(&self, bytes: &[u8]) -> Answer {
        let mut state = self.state();
        match &mut state.phase {
            Phase::Connected(stream) => stream.write(bytes).map_err(errno),
            Phase::Dialing(_) => Err(Errno(c::EAGAIN)),
            _ => Err(state.take_error().unwrap_or(Errno(c::EPIPE))),
        }
    }

    fn readiness(&self) -> Events {
        let mut state = self.state();
        match &mut state.phase {
            Phase::Idle => WRITABLE | HANG_UP,
            Phase::Listening => when(state.listener().is_some_and(|port| port.can_accept(&self.waker)), READABLE),
            Phase::Dialing(_) => 0,
            Phase::DialFailed(error) => READABLE | WRITABLE | READ_CLOSED | HANG_UP | when(error.is_some(), ERROR),
            Phase::Connected(stream) => {
                let ready = stream.readiness();
                when(ready.unread > 0, READABLE)
                    | when(ready.is_writable, WRITABLE)
                    | when(ready.is_read_closed, READABLE | READ_CLOSED)
                    | when(ready.is_read_closed && ready.is_write_closed, HANG_UP)
                    | when(ready.has_error, ERROR)
            }
        }
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.queue)
    }

    fn timeout(&self, events: Events) -> Option<Duration> {
        lock(&self.state).options.timeout(events)
    }

    fn unread_len(&self) -> Answer {
        match &mut self.state().phase {
            Phase::Connected(stream) => Ok(stream.readiness().unread),
            Phase::Listening => Err(Errno(c::EINVAL)),
            _ => Ok(0),
        }
    }

    fn abandon(&self) {
        lock(&self.state).close();
    }

    fn file_type(&self) -> c::mode_t {
        c::S_IFSOCK
    }
}
