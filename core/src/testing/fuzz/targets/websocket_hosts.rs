//! Hosts whose port is shared by TCP, `/ws` and `/tls/ws`.

use alloc::{boxed::Box, format, string::String, sync::Arc, vec::Vec};

use super::{Input, host_operations::World};
use crate::{
    Instant, Multiaddr,
    buf::take_front,
    node::{Endpoints, Intent},
    testing::hosts::{Net, addr, peer},
    websocket::{Config, Tls, TlsSession},
};

const SUFFIXES: [&str; 3] = ["", "/ws", "/tls/ws"];
const PROXY: &str = "10.0.0.9";
const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
    Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n";
/// The first byte of a TLS record with data, by which a listener also recognises TLS.
const DATA: u8 = 0x16;
const CLOSE: u8 = 0x15;

/// Input: the transports of each host, then the operations of `host_operations`, dials over any transport, and clients
/// that send any headers. It asserts what that target does.
pub(super) fn websocket_hosts(data: &[u8]) {
    let mut input = Input::new(data);
    let world = World::new(&mut input);
    run(world, input);
}

/// Sets up the listeners, and carries out the rest of the input.
pub(super) fn run(mut world: World, mut input: Input<'_>) {
    for host in 0..2 {
        listen(&mut world.net, host, &mut input);
    }

    while !input.is_empty() {
        match input.below(8) {
            0 => dial(&mut world.net, &mut input),
            1 => accept_client(&mut world.net, &mut input),
            2 => {
                if let Some((host, id)) = world.pick(&mut input) {
                    world.net.hosts[host].handle_recv_eof(world.net.now, id);
                }
            }
            _ => world.step(&mut input),
        }
    }
    world.wind_up();
}

fn address(host: usize, suffix: &str) -> Multiaddr {
    format!("{}{suffix}", addr(host)).parse().unwrap()
}

fn listen(net: &mut Net, host: usize, input: &mut Input<'_>) {
    let mut config = Config::default().allowed_origins(["a"]).trusted_proxies([format!("{PROXY}/32").parse().unwrap()]);
    if input.bool() {
        config = config.with_tls(Arc::new(ClearTls));
    }
    let mut listeners = Vec::new();
    for suffix in SUFFIXES {
        if input.bool() {
            listeners.push(address(host, suffix));
        }
    }

    let node = net.hosts[host].node_mut();
    node.enable_websocket(config);
    node.set_listeners(&listeners);
}

fn dial(net: &mut Net, input: &mut Input<'_>) {
    let listener = input.below(2);
    let address = address(listener, SUFFIXES[input.below(SUFFIXES.len())]);
    let _ = net.hosts[1 - listener].node_mut().add_peer(net.now, peer(listener), &[address], Intent::Persistent);
}

/// Connects a client that is no host, directly or through the proxy. The input completes its request.
fn accept_client(net: &mut Net, input: &mut Input<'_>) {
    let host = input.below(2);
    let ip = if input.bool() { PROXY } else { "192.0.2.1" };
    let uses_tls = input.bool();
    let len = input.below(256);
    let mut bytes = [REQUEST, input.bytes(len)].concat();
    if uses_tls {
        let mut session = ClearSession::default();
        session.send(&bytes, false);
        bytes = session.output;
    }

    let endpoints = Endpoints { local: addr(host), remote: format!("/ip4/{ip}/tcp/9").parse().unwrap() };
    if let Ok(id) = net.hosts[host].handle_accepted(net.now, endpoints) {
        net.sockets.push((host, id));
        net.hosts[host].handle_recv(net.now, id, &mut bytes);
    }
}

/// Stands in for the web's TLS, with records that a fuzzer can forge: a type, a length and the plaintext.
#[derive(Debug)]
struct ClearTls;

impl Tls for ClearTls {
    fn client(&self, _: &str) -> Result<Box<dyn TlsSession>, String> {
        Ok(Box::<ClearSession>::default())
    }

    fn server(&self, _: Instant) -> Result<Box<dyn TlsSession>, String> {
        Ok(Box::<ClearSession>::default())
    }

    fn check_certificate(&self) -> Result<(), String> {
        Ok(())
    }
}

#[derive(Default)]
struct ClearSession {
    input: Vec<u8>,
    output: Vec<u8>,
}

impl TlsSession for ClearSession {
    fn handle_recv(&mut self, data: &[u8], plaintext: &mut Vec<u8>) -> Result<bool, String> {
        self.input.extend_from_slice(data);
        loop {
            match self.input[..] {
                [DATA, len, ref body @ ..] if body.len() >= len.into() => {
                    plaintext.extend_from_slice(&body[..len.into()]);
                    self.input.drain(..2 + usize::from(len));
                }
                [] | [DATA, ..] => return Ok(false),
                [CLOSE, ..] => return Ok(true),
                _ => return Err("an unknown record".into()),
            }
        }
    }

    fn send(&mut self, plaintext: &[u8], is_last: bool) {
        for body in plaintext.chunks(u8::MAX.into()) {
            self.output.extend([DATA, body.len() as u8]);
            self.output.extend_from_slice(body);
        }
        if is_last {
            self.output.push(CLOSE);
        }
    }

    fn wants_transmit(&self) -> bool {
        !self.output.is_empty()
    }

    fn poll_transmit(&mut self, out: &mut [u8]) -> usize {
        take_front(&mut self.output, out)
    }
}
