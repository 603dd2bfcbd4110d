//! The layers between a socket and the libp2p upgrade: TLS if there is any, the HTTP upgrade, and frames.
//!
//! Each write is one binary frame of at most 65,535 bytes. Text frames, fragments and empty frames are read as bytes.
//! No extension or subprotocol is offered or chosen.

use alloc::{boxed::Box, string::String, vec::Vec};
use core::{mem, net::IpAddr};

use super::{
    config::Config,
    error::Error,
    frame::{self, Decoder, Stop},
    http::{self, Request},
    tls::{Tls, TlsSession},
};
use crate::{
    Instant, Multiaddr, Seed, SeedStream,
    buf::take_front,
    entry_point::EntryPoint,
    multiaddr::{Transport, Transports},
    multistream::{FirstBytes, Foreign},
    node::Scope,
};

/// The close code of a WebSocket that has sent all its data.
const NORMAL_CLOSURE: u16 = 1000;
const PROTOCOL_ERROR: u16 = 1002;
/// First byte of a TLS handshake. That of HTTP is a capital letter, and that of multistream-select 0x13.
const TLS_FIRST_BYTE: u8 = 0x16;
/// Bytes that tell HTTP and TLS from the nonce of a private network. About 3 nonces in 10^9 are taken for one of them.
const PRIVATE_SNIFF_LEN: usize = 6;
/// Maximum number of characters of a refused origin that its error repeats.
const QUOTED_ORIGIN: usize = 100;

/// How a connection begins.
#[derive(Debug)]
pub(crate) enum Setup {
    /// With the address as it was before its name was resolved.
    Dial(Config, Multiaddr),
    Accept {
        config: Config,
        /// The transports that share the port.
        served: Transports,
        is_proxy: bool,
    },
}

/// The facts about the other end that its socket does not show.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Remote {
    /// The transport that it uses.
    pub transport: Transport,
    /// Its IP according to a trusted proxy.
    pub forwarded_for: Option<IpAddr>,
    /// The narrowest scope that it can have, whatever its IP.
    pub min_scope: Scope,
}

/// Why no payload follows.
#[derive(Debug)]
pub(crate) enum End {
    /// The peer has sent all its data.
    Closed,
    Reset,
    Failed(Error),
}

/// A listener passes `Sniffing`, `Request` and `Admission`, and a dialer `Response`. Any state can lead to `Failed`.
enum State {
    /// The first byte chooses among the transports of the port.
    Sniffing(Transports),
    Request,
    /// The response waits for the node. It is empty for plain TCP, which needs no framing afterwards.
    Admission {
        response: String,
        is_reported: bool,
    },
    Response {
        proof: String,
    },
    Open,
    /// Only a refusal or an alert is left to send.
    Failed,
}

/// The payload in some input, and why none follows.
type Received<'d> = (&'d mut [u8], Option<End>);

/// The functions that need HTTP, SHA-1 and the frames. Only a program that creates a [`Config`] has them.
#[derive(Clone, Copy, Debug)]
pub(super) struct EntryPoints {
    start: EntryPoint<Start>,
    decode: EntryPoint<Decode>,
    encode: EntryPoint<Encode>,
}

type Start = fn(Setup, &mut Seed) -> Result<Framing, Error>;
type Decode = for<'d> fn(&mut Framing, Instant, &'d mut [u8], &'d mut Vec<u8>) -> Received<'d>;
type Encode = fn(&mut Framing, &mut [u8], &mut Payload<'_>) -> usize;
type Payload<'p> = dyn FnMut(&mut [u8]) -> (usize, bool) + 'p;

impl Default for EntryPoints {
    fn default() -> Self {
        Self {
            start: EntryPoint(Framing::start),
            decode: EntryPoint(Framing::decode),
            encode: EntryPoint(Framing::encode),
        }
    }
}

pub(crate) struct Framing {
    config: Config,
    is_proxy: bool,
    /// Whether a dialer over plain TCP begins with the random nonce of a private network.
    pub(crate) is_private: bool,
    pub(crate) remote: Remote,
    state: State,
    tls: Option<Box<dyn TlsSession>>,
    head: Vec<u8>,
    decoder: Decoder,
    /// `None` for a listener, which does not mask.
    masks: Option<Box<SeedStream>>,
    /// An HTTP head or a control frame, to be sent before more payload.
    output: Vec<u8>,
    has_sent_close: bool,
    has_received_close: bool,
    /// The code of this end's Close.
    close_code: u16,
}

impl Framing {
    pub(crate) fn new(setup: Setup, seed: &mut Seed) -> Result<Self, Error> {
        let (Setup::Dial(config, _) | Setup::Accept { config, .. }) = &setup;
        (config.entry_points.start.0)(setup, seed)
    }

    fn start(setup: Setup, seed: &mut Seed) -> Result<Self, Error> {
        let (config, served, is_proxy, dialed) = match setup {
            Setup::Dial(config, addr) => (config, Transports::default(), false, Some(addr)),
            Setup::Accept { config, served, is_proxy } => (config, served, is_proxy, None),
        };
        let mut framing = Self {
            config,
            is_proxy,
            is_private: false,
            remote: Remote { transport: Transport::Tcp, forwarded_for: None, min_scope: Scope::Machine },
            state: State::Sniffing(served),
            tls: None,
            head: Vec::new(),
            decoder: Decoder::new(dialed.is_none()),
            masks: None,
            output: Vec::new(),
            has_sent_close: false,
            has_received_close: false,
            close_code: NORMAL_CLOSURE,
        };
        if let Some(location) = dialed.as_ref().and_then(Multiaddr::location) {
            let mut nonce = [0; 16];
            framing.masks.insert(Box::new(seed.public_stream())).fill(&mut nonce);
            let (request, proof) = http::request(&location, nonce);
            framing.output = request.into_bytes();
            framing.state = State::Response { proof };
            framing.begin(location.transport, |tls| tls.client(&http::server_name(&location)))?;
        }
        Ok(framing)
    }

    fn begin(
        &mut self,
        transport: Transport,
        session: impl FnOnce(&dyn Tls) -> Result<Box<dyn TlsSession>, String>,
    ) -> Result<(), Error> {
        self.remote.transport = transport;
        if transport == Transport::SecureWebSocket {
            let tls = self.config.tls().ok_or_else(|| "this node has none; see `websocket::Config::with_tls`".into());
            self.tls = Some(tls.and_then(session).map_err(Error::Tls)?);
        }
        Ok(())
    }

    /// Returns the payload in `data`, or in `plaintext` with TLS. After its end, input is returned as it is.
    pub(crate) fn handle_recv<'d>(
        &mut self,
        now: Instant,
        data: &'d mut [u8],
        plaintext: &'d mut Vec<u8>,
    ) -> Received<'d> {
        (self.config.entry_points.decode.0)(self, now, data, plaintext)
    }

    fn decode<'d>(&mut self, now: Instant, mut data: &'d mut [u8], plaintext: &'d mut Vec<u8>) -> Received<'d> {
        if let (State::Sniffing(served), true) = (&self.state, self.is_private) {
            return self.sniff_private(now, *served, data, plaintext);
        }
        if let (State::Sniffing(served), Some(first)) = (&self.state, data.first())
            && let Err(error) = self.choose_transport(now, *served, transport_of(*first))
        {
            return (&mut [], Some(self.fail(error)));
        }
        if self.remote.transport == Transport::Tcp || self.has_received_close || matches!(self.state, State::Failed) {
            return (data, None);
        }
        let mut is_tls_closed = Ok(false);
        if let Some(tls) = &mut self.tls {
            is_tls_closed = tls.handle_recv(data, plaintext);
            data = plaintext;
        }
        let (payload, stop) = match self.recv_head(data) {
            Ok(len) => self.decoder.decode(data.get_mut(len..).unwrap_or_default()),
            Err(error) => return (&mut [], Some(self.fail(error))),
        };
        if let Some(Stop::Close(code)) = stop {
            self.has_received_close = true;
            self.close_code = reply_code(code);
        }
        let end = match (stop, is_tls_closed) {
            // js-libp2p closes without a code.
            (Some(Stop::Close(None | Some(NORMAL_CLOSURE))), _) => End::Closed,
            (Some(Stop::Close(_)), _) | (None, Ok(true)) => End::Reset,
            (Some(Stop::Invalid(rule)), _) => self.fail(Error::Frame(rule)),
            (None, Err(cause)) => self.fail(Error::Tls(cause)),
            (None, Ok(false)) => return (payload, None),
        };
        (payload, Some(end))
    }

    /// Collects input until it shows the transport, and then decodes all of it.
    fn sniff_private<'d>(
        &mut self,
        now: Instant,
        served: Transports,
        data: &[u8],
        payload: &'d mut Vec<u8>,
    ) -> Received<'d> {
        self.head.extend_from_slice(data);
        let Some(spoken) = self.head.first_chunk().map(private_transport_of) else { return (&mut [], None) };
        let mut input = mem::take(&mut self.head);
        if let Err(error) = self.choose_transport(now, served, spoken) {
            return (&mut [], Some(self.fail(error)));
        }

        let mut plaintext = Vec::new();
        let (decoded, end) = self.decode(now, &mut input, &mut plaintext);
        payload.extend_from_slice(decoded);
        (payload, end)
    }

    /// A dialer of a transport that is not served gets the error of one that is.
    fn choose_transport(&mut self, now: Instant, served: Transports, spoken: Transport) -> Result<(), Error> {
        use Transport::{SecureWebSocket, Tcp, WebSocket};
        let transport = [spoken, WebSocket].into_iter().find(|it| served.contains(*it)).unwrap_or(SecureWebSocket);
        self.state = State::Request;
        if transport == Tcp {
            self.await_admission(String::new(), self.is_proxy);
        }
        self.begin(transport, |tls| tls.server(now))
    }

    /// Returns the number of bytes that belong to the HTTP head.
    fn recv_head(&mut self, data: &[u8]) -> Result<usize, Error> {
        let (State::Request | State::Response { .. }) = self.state else { return Ok(0) };
        let Some(len) = http::collect(&mut self.head, data)? else { return Ok(data.len()) };
        let head = mem::take(&mut self.head);
        if let State::Response { proof } = &self.state {
            http::check_response(&head, proof)?;
            self.state = State::Open;
            return Ok(len);
        }
        let request = Request::parse(&head, &self.config)?;
        if let Some(origin) = request.origin {
            let refused = || Error::Origin(origin.chars().take(QUOTED_ORIGIN).collect());
            self.remote.min_scope = self.config.scope_of_page(origin, request.host).ok_or_else(refused)?;
        }
        self.remote.forwarded_for = request.forwarded_for.filter(|_| self.is_proxy);
        self.await_admission(request.response, self.is_proxy || request.is_proxied);
        Ok(len)
    }

    fn await_admission(&mut self, response: String, is_proxied: bool) {
        // The IP of a proxy says nothing about its client.
        if is_proxied && self.remote.forwarded_for.is_none() {
            self.remote.min_scope = Scope::Global;
        }
        self.state = State::Admission { response, is_reported: false };
    }

    pub(crate) fn awaits_admission(&self) -> bool {
        matches!(self.state, State::Admission { .. })
    }

    pub(crate) fn awaits_response(&self) -> bool {
        matches!(self.state, State::Response { .. })
    }

    pub(crate) fn has_report(&self) -> bool {
        matches!(self.state, State::Admission { is_reported: false, .. })
    }

    /// Returns the client that waits for admission, once.
    pub(crate) fn take_report(&mut self) -> Option<Remote> {
        let State::Admission { is_reported, .. } = &mut self.state else { return None };
        (!mem::replace(is_reported, true)).then_some(self.remote)
    }

    pub(crate) fn admit(&mut self) {
        if let State::Admission { response, .. } = &mut self.state {
            self.output = mem::take(response).into_bytes();
            self.state = State::Open;
        }
    }

    /// Refuses the request with an HTTP status.
    pub(crate) fn refuse(&mut self, status: &str) {
        self.state = State::Failed;
        if self.remote.transport != Transport::Tcp {
            self.output = http::refusal(status).into_bytes();
        }
    }

    fn fail(&mut self, error: Error) -> End {
        match (&self.state, &error) {
            (State::Request, Error::Origin(_)) => self.refuse("403 Forbidden"),
            (State::Request, error) if *error == http::TOO_LONG => self.refuse("431 Request Header Fields Too Large"),
            (State::Request, Error::Upgrade(_) | Error::NotHttp(_)) => self.refuse("426 Upgrade Required"),
            _ => {
                self.state = State::Failed;
                self.output = Vec::new();
            }
        }
        End::Failed(error)
    }

    /// Frees the buffers of a connection that has closed.
    pub(crate) fn release(&mut self) {
        self.state = State::Failed;
        self.tls = None;
        self.head = Vec::new();
        self.output = Vec::new();
    }

    /// Whether frames can be sent.
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.state, State::Open) && !self.has_sent_close
    }

    /// Whether the peer's Close still needs one in return.
    pub(crate) fn owes_close(&self) -> bool {
        self.has_received_close && self.is_open()
    }

    /// Whether the socket can be half-closed. Any earlier, a proxy would cut both directions and drop data.
    pub(crate) fn is_finished(&self) -> bool {
        self.has_received_close || matches!(self.state, State::Failed)
    }

    /// Whether there is output even without payload.
    pub(crate) fn wants_transmit(&self) -> bool {
        !self.output.is_empty()
            || (self.decoder.ping.is_some() && self.is_open())
            || self.tls.as_ref().is_some_and(|tls| tls.wants_transmit())
    }

    /// Writes the next bytes for the socket, with at most one binary frame.
    ///
    /// `payload` fills that frame. It returns the length, and whether nothing will follow.
    pub(crate) fn poll_transmit(
        &mut self,
        out: &mut [u8],
        mut payload: impl FnMut(&mut [u8]) -> (usize, bool),
    ) -> usize {
        (self.config.entry_points.encode.0)(self, out, &mut payload)
    }

    fn encode(&mut self, out: &mut [u8], payload: &mut Payload<'_>) -> usize {
        // So TLS never holds more than one buffer.
        if let Some(tls) = self.tls.as_mut().filter(|tls| tls.wants_transmit()) {
            return tls.poll_transmit(out);
        }
        if self.is_open()
            && self.output.is_empty()
            && let Some(ping) = self.decoder.ping.take()
        {
            self.queue_control(frame::PONG, &ping);
        }
        let mut len = take_front(&mut self.output, out);
        if self.is_open() && self.output.is_empty() {
            let room = out.get_mut(len..).unwrap_or_default();
            let (filled, is_last) = payload(frame::payload_room(room, self.masks.is_some()));
            if filled > 0 {
                len = len.saturating_add(frame::encode(room, frame::BINARY, filled, self.next_mask()));
            }
            if is_last {
                self.has_sent_close = true;
                self.queue_control(frame::CLOSE, &self.close_code.to_be_bytes());
                len = len.saturating_add(take_front(&mut self.output, out.get_mut(len..).unwrap_or_default()));
            }
        }
        let is_last = self.is_finished() && !self.is_open() && self.output.is_empty();
        let Some(tls) = self.tls.as_mut().filter(|_| len > 0) else { return len };
        tls.send(out.get(..len).unwrap_or_default(), is_last);
        tls.poll_transmit(out)
    }

    fn queue_control(&mut self, opcode: u8, body: &[u8]) {
        let mask = self.next_mask();
        self.output.resize(body.len().saturating_add(frame::MAX_SENT_HEADER), 0);
        for (to, from) in frame::payload_room(&mut self.output, mask.is_some()).iter_mut().zip(body) {
            *to = *from;
        }
        let len = frame::encode(&mut self.output, opcode, body.len(), mask);
        self.output.truncate(len);
    }

    fn next_mask(&mut self) -> Option<[u8; 4]> {
        let mut mask = [0; 4];
        self.masks.as_mut()?.fill(&mut mask);
        Some(mask)
    }

    /// Excludes TLS.
    pub(crate) fn memory_used(&self) -> usize {
        size_of::<Self>().saturating_add(self.head.capacity()).saturating_add(self.output.capacity())
    }
}

/// The transport of a dialer that begins with this byte.
fn transport_of(first: u8) -> Transport {
    match first {
        TLS_FIRST_BYTE => Transport::SecureWebSocket,
        b'A'..=b'Z' => Transport::WebSocket,
        _ => Transport::Tcp,
    }
}

/// The transport of a dialer in a private network. By its first byte, every tenth nonce would pass for HTTP or TLS.
fn private_transport_of(start: &[u8; PRIVATE_SNIFF_LEN]) -> Transport {
    const CLIENT_HELLO: u8 = 1;
    let mut first = FirstBytes::default();
    first.take(start);
    match (first.foreign(), start) {
        (Some(Foreign::Http), _) => Transport::WebSocket,
        (Some(Foreign::Tls), [TLS_FIRST_BYTE, .., CLIENT_HELLO]) => Transport::SecureWebSocket,
        _ => Transport::Tcp,
    }
}

/// Echoes the code of a Close, unless no endpoint may send it (RFC 6455, sections 5.5.1 and 7.4).
fn reply_code(received: Option<u16>) -> u16 {
    match received {
        None => NORMAL_CLOSURE,
        Some(code @ (1000..=1003 | 1007..=1014 | 3000..=4999)) => code,
        Some(_) => PROTOCOL_ERROR,
    }
}
