//! Two hosts with one socket between them.

use std::{fmt::Debug, net::SocketAddr, time::Duration};

use septa_capi::{BUFFER, ErrorKind, Event, Host, Output, Result};

pub(crate) const ECHO: &str = "/echo/1";
pub(crate) const SECOND: u64 = 1_000_000_000;
pub(crate) const MINUTE: Duration = Duration::from_secs(60);

pub(crate) fn host(seed: u8) -> Host {
    Host::new(None, Some([seed; 32])).unwrap()
}

pub(crate) fn remote() -> SocketAddr {
    ([192, 0, 2, 1], 5000).into()
}

#[track_caller]
pub(crate) fn assert_fails<T: Debug>(result: Result<T>, kind: ErrorKind, words: &str) {
    let error = result.unwrap_err();
    assert!(error.kind() == kind && error.to_string().contains(words), "{error:?}");
}

pub(crate) struct End {
    pub(crate) host: Host,
    pub(crate) id: String,
    pub(crate) socket: u64,
    pub(crate) events: Vec<Event>,
    /// The outputs that are not events.
    pub(crate) others: Vec<Output>,
    /// Bytes that the socket takes before it is full.
    pub(crate) room: usize,
    pub(crate) buffer: Vec<u8>,
}

impl End {
    fn new(seed: u8, settings: &[(&str, u64)]) -> Self {
        let mut host = host(seed);
        settings.iter().for_each(|(name, value)| host.set(name, *value).unwrap());
        host.serve(ECHO).unwrap();
        host.start(0).unwrap();
        let id = host.peer_id().to_string();
        Self { host, id, socket: 0, events: Vec::new(), others: Vec::new(), room: usize::MAX, buffer: vec![0; BUFFER] }
    }

    /// Handles one event, and returns false if a loop would wait now.
    fn step(&mut self, now: u64, other: &mut Self) -> bool {
        let event = match self.host.poll_output(now, &mut self.buffer).unwrap() {
            Some(Output::Event(event)) => event,
            Some(other) => {
                self.others.push(other);
                return true;
            }
            None => return self.host.timeout(now) == Ok(Some(Duration::ZERO)),
        };
        // The other end may have closed its socket, so its errors are ignored.
        if let Event::Send { socket, len, .. } = event {
            let (taken, rest) = self.buffer[..len].split_at_mut(len.min(self.room));
            self.room -= taken.len();
            if !taken.is_empty() {
                let _ = other.host.recv(now, other.socket, taken);
            }
            self.host.sent(now, socket, rest).unwrap();
            return true;
        }
        if let Event::Shutdown { .. } | Event::Close { .. } = event {
            let _ = other.host.recv(now, other.socket, &mut []);
        }
        self.events.push(event);
        true
    }

    pub(crate) fn read(&mut self, stream: u64) -> Result<Vec<u8>> {
        self.host.read(stream, &mut self.buffer).map(|len| self.buffer[..len].to_vec())
    }
}

/// `a` dials `b`.
pub(crate) struct Pair {
    pub(crate) a: End,
    pub(crate) b: End,
}

impl Pair {
    pub(crate) fn apart(settings_of_b: &[(&str, u64)]) -> Self {
        Self::with_settings(&[], settings_of_b)
    }

    pub(crate) fn with_settings(of_a: &[(&str, u64)], of_b: &[(&str, u64)]) -> Self {
        Self { a: End::new(1, of_a), b: End::new(2, of_b) }
    }

    pub(crate) fn joined(settings_of_b: &[(&str, u64)]) -> Self {
        let mut pair = Self::apart(settings_of_b);
        pair.join();
        pair
    }

    pub(crate) fn address(&self) -> String {
        format!("/ip4/192.0.2.2/tcp/4001/p2p/{}", self.b.id)
    }

    pub(crate) fn dial(&mut self) -> u64 {
        assert_eq!(self.a.host.connect(0, &self.address()), Ok(false));
        self.settle();
        take!(self.a, Event::Connect { socket, .. } => socket)
    }

    pub(crate) fn join(&mut self) {
        self.a.socket = self.dial();
        self.a.host.connected(0, self.a.socket).unwrap();
        self.b.socket = self.b.host.accepted(0, remote()).unwrap();
        self.settle();
    }

    pub(crate) fn open(&mut self, protocol: &str) -> Result<u64> {
        let stream = self.a.host.open(0, &self.b.id, protocol, 7);
        self.settle();
        stream
    }

    /// Returns both handles of a stream whose protocol is agreed, and on which both ends wait for data.
    pub(crate) fn stream(&mut self) -> (u64, u64) {
        let (a, b) = (self.open(ECHO).unwrap(), take!(self.b, Event::Accepted { stream, number: 0, .. } => stream));
        assert_fails(self.b.read(b), ErrorKind::Blocked, "");
        self.settle();
        assert_eq!(take!(self.a, Event::Negotiated { stream, user: 7, .. } => stream), a);
        (a, b)
    }

    /// Runs both hosts until they are quiet. An earlier time than their latest leaves their clocks as they are.
    pub(crate) fn settle_at(&mut self, now: u64) {
        assert!((0..100_000).any(|_| !self.a.step(now, &mut self.b) && !self.b.step(now, &mut self.a)));
    }

    pub(crate) fn settle(&mut self) {
        self.settle_at(0);
    }
}
