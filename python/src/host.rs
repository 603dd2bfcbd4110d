//! The class `septa.Host`.

use std::{io, net::SocketAddr, time::Duration};

use pyo3::{
    PyTraverseError, PyVisit,
    buffer::PyBuffer,
    exceptions::PyValueError,
    prelude::*,
    types::{PyBytes, PyDict, PyString},
};
use septa_capi::{BUFFER, DhtMode, Event, Guard, Output, Result, parse_ip};

use crate::{
    clock::{Clock, duration},
    errors::{dht_exception, exception, request_exception, shutdown_exception, unless_blocked},
    events,
    peer_texts::PeerTexts,
    simulated::{self, Inputs},
};

/// The most bytes of one read. A `Send` is smaller, so that the peer decrypts one while this end encrypts the next.
const SCRATCH: usize = 4 * BUFFER;

/// A peer id and data.
type QueryResult = (String, Vec<u8>);
/// The sender, the data, and the handle of a request.
type Received<'py> = (Bound<'py, PyString>, Bound<'py, PyBytes>, u64);

/// A libp2p node without I/O, for any event loop. With asyncio, use `Node`.
///
/// Handle the events of `poll` until it returns None, wait for your sockets for at most `timeout()`, report what they
/// did, and repeat. Any call can create events, even `read`. Set TCP_NODELAY on each socket.
///
/// Sockets, lookups, streams, channels, topics and requests are numbers; a stale one raises ValueError. A `peer` is a
/// peer id or an address that ends in one. Any thread can use a host, one at a time. In a forked child, every call
/// raises RuntimeError.
///
/// Args:
///     key: The private key, from `load_or_create_key` or `Host.key`. Default: a new one.
///     clock: Returns seconds, and never goes back. Default: the system's monotonic clock.
///     relays: The addresses of relays through which peers can reach this node. Default: none.
///     bootstrap: Addresses to dial while the node has few connections. Default: none.
///     mdns: Whether to find peers on the local network; see `Host.mdns`. Default: False.
///     congestion: "bbr" or "cubic", for QUIC. Set TCP_CONGESTION on each connected socket yourself. Default: Cubic.
///     swarm_key: The content of the swarm.key of a private network. It turns QUIC off. Default: none.
///     noise_protocol: The name of Noise. Any other turns TLS and QUIC off. Default: "/noise".
///     protocol_version: The protocol version that identify reports. Default: "ipfs/0.1.0".
///     settings: Limits and timeouts, such as max_connections, max_streams, max_window and dial_timeout_ms. An unknown
///         name raises a ValueError that lists them all.
#[pyclass(frozen, module = "septa")]
pub(crate) struct Host {
    /// No Python code runs while this is held, because it could switch threads or call the host again.
    state: Guard<State>,
    clock: Clock,
    peer_texts: PeerTexts,
}

struct State {
    host: septa_capi::Host,
    scratch: Vec<u8>,
}

#[pymethods]
impl Host {
    #[new]
    #[pyo3(signature = (
        *, key = None, clock = None, relays = None, bootstrap = None, mdns = false, congestion = None,
        swarm_key = None, noise_protocol = None, protocol_version = None, **settings
    ))]
    #[allow(clippy::too_many_arguments, reason = "they are keywords in Python")]
    fn new(
        key: Option<&[u8]>,
        clock: Option<Py<PyAny>>,
        relays: Option<Vec<String>>,
        bootstrap: Option<Vec<String>>,
        mdns: bool,
        congestion: Option<&str>,
        swarm_key: Option<&[u8]>,
        noise_protocol: Option<&str>,
        protocol_version: Option<&str>,
        settings: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<Self> {
        let (host, clock) = match simulated::inputs()? {
            None => (septa_capi::Host::new(key, None), clock),
            Some(Inputs(seed, unix_time, virtual_clock)) => {
                (septa_capi::Host::simulated(key, seed, duration(unix_time)?), clock.or(Some(virtual_clock)))
            }
        };
        let mut host = host.map_err(exception)?;
        relays.map(|addresses| host.relays(addresses)).transpose().map_err(exception)?;
        bootstrap.map(|addresses| host.bootstrap(addresses)).transpose().map_err(exception)?;
        mdns.then(|| host.mdns([""; 0])).transpose().map_err(exception)?;
        if let Some(content) = swarm_key {
            host.swarm_key(content).map_err(exception)?;
        }
        if let Some(name) = noise_protocol {
            host.noise_protocol(name).map_err(exception)?;
        }
        if let Some(version) = protocol_version {
            host.protocol_version(version).map_err(exception)?;
        }
        // The numbers are those of `septa.h`.
        let congestion = match congestion {
            None => 0,
            Some("cubic") => 1,
            Some("bbr") => 2,
            Some(other) => return Err(PyValueError::new_err(format!("congestion is 'bbr' or 'cubic', not {other:?}"))),
        };
        host.set("congestion", congestion).map_err(exception)?;
        for (name, value) in settings.into_iter().flatten() {
            let Ok(value) = value.extract() else {
                return Err(PyValueError::new_err(format!("{name} is not a setting, or {value:?} is not an int >= 0")));
            };
            host.set(name.extract()?, value).map_err(exception)?;
        }
        let state = Guard::new(State { host, scratch: vec![0; SCRATCH] }).map_err(exception)?;
        let this = Self { state, clock: Clock::new(clock), peer_texts: PeerTexts::default() };
        this.timed(septa_capi::Host::start)?;
        Ok(this)
    }

    /// The name by which peers know this node. It follows from the key.
    #[getter]
    fn peer_id(&self) -> PyResult<String> {
        self.with(|host, _| Ok(host.peer_id().to_string()))
    }

    /// The private key, in libp2p's protobuf format. Keep it secret.
    #[getter]
    fn key<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyBytes>> {
        self.with(|host, _| Ok(PyBytes::new(py, &host.key())))
    }

    /// Let peers open streams for a protocol such as "/echo/1". The host itself serves ping and identify.
    fn serve(&self, protocol: &str) -> PyResult<()> {
        self.with(|host, _| host.serve(protocol).map(drop))
    }

    /// Set the listen addresses that identify tells peers, such as ["/ip4/192.0.2.1/tcp/4001"].
    fn announce(&self, addresses: Vec<String>) -> PyResult<()> {
        self.with(|host, _| host.announce(addresses))
    }

    /// Accept WebSockets on those of the bound `listeners` that end in "/ws". `accepted` then needs the local address.
    #[pyo3(signature = (listeners, allowed_origins = Vec::new(), trusted_proxies = Vec::new()))]
    fn websocket(
        &self,
        listeners: Vec<String>,
        allowed_origins: Vec<String>,
        trusted_proxies: Vec<String>,
    ) -> PyResult<()> {
        self.with(|host, _| host.websocket(&listeners, &allowed_origins, &trusted_proxies))
    }

    /// Run the timers that are due, and return the next event of `septa.events` or None.
    fn poll<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        let (now, mut data) = (self.clock.now()?, None);
        let event = self.with(|host, scratch| {
            let event = host.poll_output(now, &mut scratch[..BUFFER])?;
            if let Some(
                Output::Event(Event::Send { len, .. }) | Output::Multicast { len, .. } | Output::SendUdp { len, .. },
            ) = event
            {
                data = Some(PyBytes::new(py, &scratch[..len]));
            }
            Ok(event)
        })?;
        let info = |socket, field| {
            self.with(|host, _| (0..).map_while(|index| host.peer_info(socket, field, index).transpose()).collect())
        };
        event.map(|event| events::convert(py, event, data, info)).transpose()
    }

    /// Return the seconds until `poll` is due, or None if only a socket can cause an event.
    fn timeout(&self) -> PyResult<Option<f64>> {
        Ok(self.timed(septa_capi::Host::timeout)?.map(|timeout| timeout.as_secs_f64()))
    }

    /// Wait for every taken request, own call and open stream, deliver the accepted data, and close all connections.
    ///
    /// Run the loop until `Stopped`. `Dropped` reports what is left after `seconds`.
    fn shutdown_gracefully(&self, seconds: f64) -> PyResult<()> {
        let timeout = duration(seconds)?;
        self.timed(|host, now| host.shutdown_gracefully(now, timeout))
    }

    /// Tell a shutdown whether handlers, or calls that the host does not know, are running.
    fn _set_has_handlers(&self, has_handlers: bool) -> PyResult<()> {
        self.with(|host, _| host.set_has_handlers(has_handlers))
    }

    /// Keep a graceful shutdown from waiting for a stream.
    fn _excuse(&self, stream: u64) -> PyResult<()> {
        self.with(|host, _| host.excuse(stream))
    }

    /// Stop at once and without any I/O. Return each `Dropped` that `poll` has not returned yet.
    fn _abandon<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyAny>>> {
        let reports = self.with(|host, _| host.abandon())?;
        reports.into_iter().map(|report| events::convert_report(py, report)).collect()
    }

    /// State whether the program takes each `Dropped`. If so, only the losses of the shutdown count.
    fn _set_takes_reports(&self, takes_reports: bool) -> PyResult<()> {
        self.with(|host, _| host.set_takes_reports(takes_reports))
    }

    /// Count a handler that the shutdown has cut off as a loss, and return its `Dropped`.
    fn _report_cut_handler<'py>(&self, py: Python<'py>, protocol: &str) -> PyResult<Bound<'py, PyAny>> {
        events::convert_report(py, self.with(|host, _| host.report_cut_handler(protocol))?)
    }

    /// Work like `_report_cut_handler`, for calls that the host does not know.
    fn _report_cut_calls<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        events::convert_report(py, self.with(|host, _| host.report_cut_calls())?)
    }

    /// Raise ShutdownError if the shutdown has cut off work, or if data was lost that the program does not know of.
    fn _raise_losses(&self, py: Python<'_>) -> PyResult<()> {
        match self.with(|host, _| host.losses())? {
            Some((error, protocols)) => Err(shutdown_exception(py, &error, &protocols)?),
            None => Ok(()),
        }
    }

    /// Return the current metrics in the text format of Prometheus.
    fn metrics(&self) -> PyResult<String> {
        self.timed(septa_capi::Host::metrics)
    }

    /// Report a socket that was accepted, and return its number. If this raises Error, close the socket yourself.
    ///
    /// `local` is the IP address and the port of this end. Hole punching needs it, and so does announcing 0.0.0.0.
    #[pyo3(signature = (ip, port, local = None))]
    fn accepted(&self, ip: &str, port: u16, local: Option<(String, u16)>) -> PyResult<u64> {
        self.timed(|host, now| match local {
            Some((local_ip, local_port)) => host.accepted_at(now, address(ip, port)?, address(&local_ip, local_port)?),
            None => host.accepted(now, address(ip, port)?),
        })
    }

    /// Return the local ports for the socket of `Connect`, each if those before it cannot be used. 0 is any port.
    ///
    /// Hole punching needs you to bind one, with SO_REUSEPORT on this socket and on your listener.
    fn local_ports(&self, socket: u64) -> PyResult<Vec<u16>> {
        self.with(|host, _| host.local_ports(socket).map(<[u16]>::to_vec))
    }

    /// Report that the socket of `Connect` is connected. `local` is as for `accepted`.
    #[pyo3(signature = (socket, local = None))]
    fn connected(&self, socket: u64, local: Option<(String, u16)>) -> PyResult<()> {
        self.timed(|host, now| match local {
            Some((ip, port)) => host.connected_from(now, socket, address(&ip, port)?),
            None => host.connected(now, socket),
        })
    }

    /// Report that connecting, reading or writing has failed, with the `errno` of the OSError. `Close` follows.
    #[pyo3(signature = (socket, errno = None))]
    fn failed(&self, socket: u64, errno: Option<i32>) -> PyResult<()> {
        let error = errno.map_or_else(|| io::ErrorKind::ConnectionAborted.into(), io::Error::from_raw_os_error);
        self.timed(|host, now| host.failed(now, socket, &error))
    }

    /// Return a new value for a socket's TCP_NOTSENT_LOWAT, or None. Optional, and only for Linux.
    ///
    /// Call it for each `Send` of at least 1024 bytes. Once the option is set, send those with MSG_EOR.
    fn unsent_limit(&self, socket: u64) -> PyResult<Option<u32>> {
        self.with(|host, _| host.unsent_limit(socket))
    }

    /// Answer `Resolve` with IP addresses, or with none if the lookup has failed.
    fn resolved(&self, lookup: u64, ips: Vec<String>) -> PyResult<()> {
        let ips: Result<Vec<_>> = ips.iter().map(|ip| parse_ip(ip)).collect();
        self.timed(|host, now| host.resolved(now, lookup, &ips?))
    }

    /// Pass in bytes that were read from a socket. All are taken. b"" is the end of its input.
    fn recv(&self, py: Python<'_>, socket: u64, data: PyBuffer<u8>) -> PyResult<()> {
        let now = self.clock.now()?;
        // The host decrypts in place, and safe Rust cannot borrow Python's memory for that.
        self.with(|host, scratch| {
            let copy = match scratch.get_mut(..data.len_bytes()) {
                Some(copy) => copy,
                None => &mut vec![0; data.len_bytes()],
            };
            match data.copy_to_slice(py, copy) {
                Ok(()) => host.recv(now, socket, copy).map(Ok),
                failure => Ok(failure),
            }
        })?
    }

    /// Answer `Send`, at once or later; until then the socket gets no other.
    ///
    /// `rest` is the tail that the socket did not take. If there is one, call `writable` when the socket has room.
    #[pyo3(signature = (socket, rest = None))]
    fn sent(&self, socket: u64, rest: Option<&[u8]>) -> PyResult<()> {
        self.timed(|host, now| host.sent(now, socket, rest.unwrap_or_default()))
    }

    /// Add a UDP socket that you have bound to `ip` and `port`, and return its number. The host then dials QUIC from it.
    ///
    /// With `listen` it also accepts connections; tell peers with `announce`. Close the socket after `Stopped`.
    /// Datagrams stay at 1,200 bytes if the system `may_fragment` them.
    #[pyo3(signature = (ip, port, listen = true, *, may_fragment = true))]
    fn udp_socket(&self, ip: &str, port: u16, listen: bool, may_fragment: bool) -> PyResult<u64> {
        self.with(|host, _| {
            host.udp_may_fragment(may_fragment)?;
            host.udp_socket(address(ip, port)?, listen)
        })
    }

    /// Pass in a datagram that a UDP socket has received from `ip` and `port`, at `local_ip` if you know that.
    #[pyo3(signature = (socket, ip, port, data, local_ip = None))]
    fn udp_recv(&self, socket: u64, ip: &str, port: u16, data: &[u8], local_ip: Option<&str>) -> PyResult<()> {
        self.timed(|host, now| {
            host.udp_recv_at(now, socket, address(ip, port)?, local_ip.map(parse_ip).transpose()?, data)
        })
    }

    /// Return the IP address from which the last `SendUdp` must leave, or None if the system chooses.
    fn udp_source(&self) -> PyResult<Option<String>> {
        self.with(|host, _| Ok(host.udp_source()?.map(|ip| ip.to_string())))
    }

    /// Report that a socket has room. If it has a rest, `Send` follows.
    fn writable(&self, socket: u64) -> PyResult<()> {
        self.timed(|host, now| host.writable(now, socket))
    }

    /// Pass in the IP addresses of this machine, about once a second.
    ///
    /// Connections from a lost address are then replaced at once, and peers learn further addresses to fall back on.
    fn interfaces(&self, ips: Vec<String>) -> PyResult<()> {
        self.timed(|host, now| {
            let ips = ips.iter().map(|ip| parse_ip(ip)).collect::<Result<Vec<_>>>()?;
            host.interfaces(now, &ips)
        })
    }

    /// Report that the machine has slept: `time.time()` has gained more than 10 seconds on the host's clock.
    ///
    /// Backoffs end, and dead connections are replaced before they take a request.
    fn wake(&self) -> PyResult<()> {
        self.timed(|host, now| host.wake(now))
    }

    /// Set the interfaces for mDNS, each as IP%INDEX/PREFIX, such as "192.0.2.1%2/24". `Multicast` events follow.
    fn mdns(&self, interfaces: Vec<String>) -> PyResult<()> {
        self.with(|host, _| host.mdns(interfaces))
    }

    /// Pass in a packet from `ip` that the mDNS socket of `interface` has received.
    fn multicast_recv(&self, interface: &str, ip: &str, data: &[u8]) -> PyResult<()> {
        self.timed(|host, now| host.multicast_recv(now, interface, parse_ip(ip)?, data))
    }

    /// Return this node's addresses through its relays, or None until `Reserved`. Raise Error if no relay works.
    fn relay_addresses(&self) -> PyResult<Option<Vec<String>>> {
        let addresses = self.with(|host, _| unless_blocked(host.relay_addresses()))?;
        Ok(addresses.map(|addresses| addresses.iter().map(ToString::to_string).collect()))
    }

    /// Return True if a peer is connected. Otherwise dial it once: `Opened` or `DialFailed` follows.
    fn connect(&self, peer: &str) -> PyResult<bool> {
        self.timed(|host, now| host.connect(now, peer))
    }

    /// Stay connected to a peer until `disconnect`: dial now, and with growing delays after each failure or loss.
    fn keep(&self, peer: &str) -> PyResult<()> {
        self.timed(|host, now| host.keep(now, peer))
    }

    /// Return whether a kept peer is known to be away. If so, the next dials also try this address.
    fn _is_redialing(&self, peer: &str) -> PyResult<bool> {
        self.timed(|host, now| host.is_redialing(now, peer))
    }

    /// Close the connections to a peer after their data was sent. A dial ends without `DialFailed`.
    fn disconnect(&self, peer: &str) -> PyResult<()> {
        self.timed(|host, now| host.disconnect(now, peer))
    }

    /// Disconnect a peer and deny it for `seconds`, or until `unban`.
    #[pyo3(signature = (peer, seconds = None))]
    fn ban(&self, peer: &str, seconds: Option<f64>) -> PyResult<()> {
        let length = seconds.map(duration).transpose()?;
        self.timed(|host, now| host.ban(now, peer, length))
    }

    /// Lift the ban of a peer, if it has one.
    fn unban(&self, peer: &str) -> PyResult<()> {
        self.timed(|host, now| host.unban(now, peer))
    }

    /// Ping a connected peer: `Pong` or `PingFailed` follows. Return False if this is blocked, as `open` can be.
    fn ping(&self, peer: &str) -> PyResult<bool> {
        Ok(self.timed(|host, now| unless_blocked(host.ping(now, peer)))?.is_some())
    }

    /// Open a stream to a connected peer and return its number. You can write at once.
    ///
    /// Return None if the connection has too many streams: try again at the peer's `OpenUnblocked` or `Closed`.
    fn open(&self, peer: &str, protocol: &str) -> PyResult<Option<u64>> {
        self.timed(|host, now| unless_blocked(host.open(now, peer, protocol, 0)))
    }

    /// Work like `open`, but dial the peer if necessary, and wait for room. `Negotiated` or `Refused` follows.
    ///
    /// Until then, reads and writes are blocked. A peer that is full or restarts is asked again for 10 seconds.
    fn connect_and_open(&self, peer: &str, protocol: &str) -> PyResult<u64> {
        self.timed(|host, now| host.connect_and_open(now, peer, protocol, 0))
    }

    /// Return up to `n` bytes, or b"" once the peer has finished. None means that nothing has come: `Readable` follows.
    #[pyo3(signature = (stream, n = SCRATCH))]
    fn read<'py>(&self, py: Python<'py>, stream: u64, n: usize) -> PyResult<Option<Bound<'py, PyBytes>>> {
        self.with(|host, scratch| {
            let len = unless_blocked(host.read(stream, &mut scratch[..n.min(SCRATCH)]))?;
            Ok(len.map(|len| PyBytes::new(py, &scratch[..len])))
        })
    }

    /// Queue as much of `data[start:]` as fits, and return its length. If nothing fits, `Writable` follows.
    #[pyo3(signature = (stream, data, start = 0))]
    fn write(&self, stream: u64, data: &[u8], start: usize) -> PyResult<usize> {
        let data = data.get(start..).unwrap_or_default();
        Ok(self.with(|host, _| unless_blocked(host.write(stream, data)))?.unwrap_or(0))
    }

    /// End this side of a stream after the queued data. Reading can continue.
    fn finish(&self, stream: u64) -> PyResult<()> {
        self.with(|host, _| host.finish(stream))
    }

    /// Return whether the peer's node has all written data. After False, ask again at `Writable`.
    fn confirmed(&self, stream: u64) -> PyResult<bool> {
        Ok(self.with(|host, _| unless_blocked(host.confirmed(stream)))?.is_some())
    }

    /// Return whether the peer has reset or dropped a stream, or is gone. After False, ask again at `Writable`.
    fn is_cancelled(&self, stream: u64) -> PyResult<bool> {
        self.with(|host, _| host.is_cancelled(stream))
    }

    /// Abort both directions of a stream and send the peer `code`. You must still call `close`.
    #[pyo3(signature = (stream, code = 0))]
    fn reset(&self, stream: u64, code: u32) -> PyResult<()> {
        self.with(|host, _| host.reset(stream, code))
    }

    /// Make `close` count the input of a stream as unread, because the program has not got all that `read` returned.
    fn _note_buffered_input(&self, stream: u64) -> PyResult<()> {
        self.with_stream(stream, |mut stream| stream.note_buffered_input())
    }

    /// Keep `close` from reporting the loss of a stream's output.
    fn _cancel_output(&self, stream: u64) -> PyResult<()> {
        self.with_stream(stream, |mut stream| stream.cancel_output())
    }

    /// Give back a QUIC stream that was just accepted; another `Accepted` follows later. False if it cannot wait.
    fn defer(&self, stream: u64) -> PyResult<bool> {
        self.with(|host, _| host.defer(stream))
    }

    /// Give up a stream, however it ended. After `finish`, queued data is still sent; without it, the stream is reset.
    ///
    /// This also leaves a topic, gives up a flush or a request of yours, and refuses one of a peer.
    fn close(&self, stream: u64) -> PyResult<()> {
        self.with(|host, _| host.close(stream))
    }

    /// Return the number of the channel `name`, which the first call opens.
    fn channel(&self, name: &str) -> PyResult<u64> {
        self.timed(|host, now| host.channel(now, name))
    }

    /// Queue a message for a peer, without dialing it. Return False if its queue is full: `Sendable` follows.
    fn send(&self, channel: u64, peer: &str, data: &[u8]) -> PyResult<bool> {
        Ok(self.timed(|host, now| unless_blocked(host.send(now, channel, peer, data)))?.is_some())
    }

    /// Begin to wait until a peer's program has taken the messages that were queued for it so far.
    ///
    /// Return a number, which gets `Receivable` and needs `close`. `receive` returns no data or raises UndeliveredError.
    fn flush(&self, channel: u64, peer: &str) -> PyResult<u64> {
        self.with(|host, _| host.flush(channel, peer))
    }

    /// Return the oldest message that a channel has given up, as (peer, data, whether it may have arrived), or None.
    fn take_returned<'py>(
        &self,
        py: Python<'py>,
        channel: u64,
    ) -> PyResult<Option<(String, Bound<'py, PyBytes>, bool)>> {
        let message = self.with(|host, _| unless_blocked(host.take_returned(channel)))?;
        Ok(message.map(|message| (message.peer.to_string(), PyBytes::new(py, &message.body), message.is_in_doubt)))
    }

    /// Set whether a channel sends the messages in doubt again when their receiver has restarted.
    fn set_at_least_once(&self, channel: u64, enabled: bool) -> PyResult<()> {
        self.with(|host, _| host.set_at_least_once(channel, enabled))
    }

    /// Return the number of the topic `name`, which the first call joins. `close` leaves it.
    fn subscribe(&self, name: &str) -> PyResult<u64> {
        self.timed(|host, now| host.subscribe(now, name))
    }

    /// Queue a message and return for how many peers, or None if their queues are full: `Sendable` follows.
    fn publish(&self, topic: u64, data: &[u8]) -> PyResult<Option<usize>> {
        self.timed(|host, now| unless_blocked(host.publish(now, topic, data)))
    }

    /// Return the connected peers that have joined a topic, or None if fewer than `at_least` have: `Sendable` follows.
    #[pyo3(signature = (topic, at_least = 0))]
    fn subscribers(&self, topic: u64, at_least: usize) -> PyResult<Option<Vec<String>>> {
        let peers = self.with(|host, _| unless_blocked(host.subscribers(topic, at_least)))?;
        Ok(peers.map(|peers| peers.iter().map(ToString::to_string).collect()))
    }

    /// Return the next peer that has joined or left a topic and whether it has joined, or None: `Sendable` follows.
    fn next_peer_change(&self, topic: u64) -> PyResult<Option<(String, bool)>> {
        let change = self.with(|host, _| unless_blocked(host.next_peer_change(topic)))?;
        Ok(change.map(|(peer, has_joined)| (peer.to_string(), has_joined)))
    }

    /// Return the number for sending and receiving the requests called `name`.
    fn requests(&self, name: &str) -> PyResult<u64> {
        self.timed(|host, now| host.requests(now, name))
    }

    /// State how many requests of a name run at once, from `receive` until their answer or `close`. Further ones wait.
    fn set_max_handlers(&self, requests: u64, max_handlers: usize) -> PyResult<()> {
        self.with(|host, _| host.set_max_handlers(requests, max_handlers))
    }

    /// Set whether peers can send the requests of a name, as they can by default. If not, the name is not announced.
    fn set_serving(&self, requests: u64, serving: bool) -> PyResult<()> {
        self.with(|host, _| host.set_serving(requests, serving))
    }

    /// Work like `request`, but also store the address, and name the cause of failed dials.
    fn _connect_and_request(&self, requests: u64, peer: &str, data: &[u8], seconds: Option<f64>) -> PyResult<u64> {
        let timeout = seconds.map_or(Ok(Duration::MAX), duration)?;
        self.timed(|host, now| host.connect_and_request(now, requests, peer, data, timeout))
    }

    /// Choose whether a call of `request` or `connect_and_open` waits for a peer that is away. Pass its number at once.
    fn set_wait_for_ready(&self, call: u64, wait_for_ready: bool) -> PyResult<()> {
        self.with(|host, _| host.set_wait_for_ready(call, wait_for_ready))
    }

    /// Send a request to a known peer. Return its number, which gets `Receivable` within `seconds` and needs `close`.
    fn request(&self, requests: u64, peer: &str, data: &[u8], seconds: f64) -> PyResult<u64> {
        let timeout = duration(seconds)?;
        self.timed(|host, now| host.request(now, requests, peer, data, timeout))
    }

    /// Answer the request of a peer, and close its number. Raise Error if the peer no longer waits.
    fn respond(&self, request: u64, data: &[u8]) -> PyResult<()> {
        self.with(|host, _| host.respond(request, data))
    }

    /// Refuse the request of a peer with a short reason, and close its number. Raise Error if the peer no longer waits.
    fn refuse(&self, request: u64, reason: &str) -> PyResult<()> {
        self.with(|host, _| host.refuse(request, reason))
    }

    /// Return the next message of a channel or a topic, the next request of a peer, or the response to a request.
    ///
    /// The result is (sender, data, the number of a peer's request or 0). After None, `Receivable` follows.
    fn receive<'py>(&self, py: Python<'py>, handle: u64) -> PyResult<Option<Received<'py>>> {
        let message = self.with(|host, _| Ok(unless_blocked(host.receive(handle))))?.map_err(request_exception)?;
        Ok(message
            .map(|message| (self.peer_texts.get(py, message.peer), PyBytes::new(py, &message.data), message.request)))
    }

    /// Return the number of a DHT, which the first call joins; see `Node.dht`.
    ///
    /// The calls that start a query return its number, which gets `Receivable` and needs `close`. While too many run,
    /// they return None: `Sendable` follows.
    #[pyo3(signature = (network, *, client = false, store_values = true))]
    fn dht(&self, network: &str, client: bool, store_values: bool) -> PyResult<u64> {
        let mode = match (client, store_values) {
            (true, _) => DhtMode::Client,
            (false, true) => DhtMode::Server,
            (false, false) => DhtMode::NoValues,
        };
        self.timed(|host, now| host.dht(now, network, mode))
    }

    /// Start a query that stores a value on at least `quorum` other servers.
    fn dht_put(&self, dht: u64, key: &[u8], value: &[u8], quorum: usize) -> PyResult<Option<u64>> {
        self.start_query(|host, now| host.dht_put(now, dht, key, value, quorum))
    }

    /// Start a query whose result is the value of `key`, if it has one. A `quorum` of 0 asks all closest servers.
    fn dht_get(&self, dht: u64, key: &[u8], quorum: usize) -> PyResult<Option<u64>> {
        self.start_query(|host, now| host.dht_get(now, dht, key, quorum))
    }

    /// Start a query that announces this node as a provider of `key`.
    fn dht_provide(&self, dht: u64, key: &[u8]) -> PyResult<Option<u64>> {
        self.start_query(|host, now| host.dht_provide(now, dht, key))
    }

    /// Start a query with a result for each of up to `enough` providers. Spaces separate the addresses in its data.
    fn dht_find_providers(&self, dht: u64, key: &[u8], enough: usize) -> PyResult<Option<u64>> {
        self.start_query(|host, now| host.dht_find_providers(now, dht, key, enough))
    }

    /// Start a query that finds a peer and connects to it. Its result is like that for a provider.
    fn dht_find_peer(&self, dht: u64, peer: &str) -> PyResult<Option<u64>> {
        self.start_query(|host, now| host.dht_find_peer(now, dht, peer))
    }

    /// Stop renewing the value and the provider record of `key`.
    fn dht_withdraw(&self, dht: u64, key: &[u8]) -> PyResult<()> {
        self.with(|host, _| host.dht_withdraw(dht, key))
    }

    /// Take the results of a query, each as (peer, data), or raise DhtError. After None, `Receivable` follows.
    fn dht_results(&self, query: u64) -> PyResult<Option<Vec<QueryResult>>> {
        let results = self.with(|host, _| Ok(unless_blocked(host.dht_results(query))))?.map_err(dht_exception)?;
        Ok(results
            .map(|results| results.iter().map(|result| (result.peer.to_string(), result.data.to_vec())).collect()))
    }

    fn __traverse__(&self, visit: PyVisit<'_>) -> std::result::Result<(), PyTraverseError> {
        if let Clock::Custom(clock) = &self.clock { visit.call(clock) } else { Ok(()) }
    }
}

impl Host {
    /// Calls `f` with the host and the scratch buffer.
    fn with<T>(&self, f: impl FnOnce(&mut septa_capi::Host, &mut [u8]) -> Result<T>) -> PyResult<T> {
        self.state.with(|state| f(&mut state.host, &mut state.scratch)).map_err(exception)
    }

    /// Calls `f` with the host and the time.
    fn timed<T>(&self, f: impl FnOnce(&mut septa_capi::Host, u64) -> Result<T>) -> PyResult<T> {
        let now = self.clock.now()?;
        self.with(|host, _| f(host, now))
    }

    fn with_stream<T>(&self, stream: u64, f: impl FnOnce(septa_core::connection::Stream<'_>) -> T) -> PyResult<T> {
        self.with(|host, _| host.with_stream(stream, |stream| Ok(f(stream))))
    }

    fn start_query(&self, start: impl FnOnce(&mut septa_capi::Host, u64) -> Result<u64>) -> PyResult<Option<u64>> {
        self.timed(|host, now| Ok(unless_blocked(start(host, now))))?.map_err(dht_exception)
    }
}

fn address(ip: &str, port: u16) -> Result<SocketAddr> {
    Ok((parse_ip(ip)?, port).into())
}
