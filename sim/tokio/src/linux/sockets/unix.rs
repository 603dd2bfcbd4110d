//! Unix sockets. Only connected pairs are simulated, because the disk has no files for named ones.

use std::{ffi::c_int, net::Shutdown, sync::Mutex, time::Duration};

use septa_sim_libc::{Address, Answer, Errno, Incoming, Route, c};

use super::{
    options::Options,
    socket::{OptionId, Socket},
};
use crate::platform::{
    descriptors::{Events, HANG_UP, Object, Pipe, WRITABLE, WaitQueue},
    refusal::refuse,
    threads::lock,
};

/// The sockets of daemons that libraries try, and do without: the name cache, syslog and systemd.
const OPTIONAL_SERVICES: [&[u8]; 4] = [b"/var/run/nscd/", b"/run/nscd/", b"/dev/log", b"/run/systemd/"];

pub(super) struct UnixSocket {
    pipe: Option<Pipe>,
    /// Lets epoll take a socket that is not connected.
    idle_queue: WaitQueue,
    options: Mutex<Options>,
}

impl UnixSocket {
    pub(super) fn new(kind: c_int) -> Self {
        Self { pipe: None, idle_queue: WaitQueue::default(), options: Mutex::new(Options::new(c::AF_UNIX, kind, 0)) }
    }

    pub(super) fn pair() -> [Self; 2] {
        Pipe::socket_pair().map(|pipe| Self { pipe: Some(pipe), ..Self::new(c::SOCK_STREAM) })
    }

    fn pipe(&self) -> Answer<&Pipe> {
        self.pipe.as_ref().ok_or(Errno(c::ENOTCONN))
    }
}

fn refuse_name(call: &str, address: &Address) -> Errno {
    let Address::Unix(name) = address else { return Errno(c::EINVAL) };
    if OPTIONAL_SERVICES.iter().any(|service| name.starts_with(service)) {
        return Errno(c::ENOENT);
    }
    refuse(&format!(
        "called `{call}` for the Unix socket \"{}\". Those with names are not simulated; \
         use TCP on 127.0.0.1, which is private to the host",
        name.escape_ascii()
    ))
}

impl Socket for UnixSocket {
    fn is_stream(&self) -> bool {
        self.pipe.is_some()
    }

    fn bind(&self, address: &Address) -> Answer<()> {
        Err(refuse_name("bind", address))
    }

    fn connect(&self, address: &Address) -> Answer<()> {
        Err(refuse_name("connect", address))
    }

    fn shutdown(&self, how: Shutdown) -> Answer<()> {
        self.pipe()?.shutdown(how);
        Ok(())
    }

    fn local_address(&self) -> Address {
        Address::Unix(Vec::new())
    }

    fn peer_address(&self) -> Answer<Address> {
        self.pipe().map(|_| Address::Unix(Vec::new()))
    }

    fn option(&self, id: OptionId) -> Answer<Vec<u8>> {
        lock(&self.options).get(id)
    }

    fn set_option(&self, id: OptionId, value: &[u8]) -> Answer<()> {
        lock(&self.options).set(id, value)
    }

    fn send(&self, bytes: &[u8], route: &Route) -> Answer {
        match &route.to {
            Some(address) => Err(refuse_name("sendto", address)),
            None => self.write(bytes),
        }
    }

    fn receive(&self, buffer: &mut [u8], is_peek: bool) -> Answer<Incoming> {
        let len = if is_peek { self.pipe()?.peek(buffer) } else { self.read(buffer) }?;
        Ok(Incoming { len, ..Incoming::default() })
    }
}

impl Object for UnixSocket {
    fn describe(&self) -> String {
        self.pipe.as_ref().map_or("a Unix socket".to_owned(), Pipe::describe)
    }

    fn read(&self, buffer: &mut [u8]) -> Answer {
        self.pipe()?.read(buffer)
    }

    fn write(&self, bytes: &[u8]) -> Answer {
        self.pipe()?.write(bytes)
    }

    fn readiness(&self) -> Events {
        self.pipe.as_ref().map_or(WRITABLE | HANG_UP, Pipe::readiness)
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        self.pipe.as_ref().map_or(Some(&self.idle_queue), Pipe::wait_queue)
    }

    fn timeout(&self, events: Events) -> Option<Duration> {
        lock(&self.options).timeout(events)
    }

    fn unread_len(&self) -> Answer {
        self.pipe.as_ref().map_or(Ok(0), Pipe::unread_len)
    }

    fn file_type(&self) -> c::mode_t {
        c::S_IFSOCK
    }

    fn is_shared(&self) -> bool {
        self.pipe.as_ref().is_some_and(Pipe::is_shared)
    }
}
