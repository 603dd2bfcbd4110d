//! The HTTP upgrade and the frames of a WebSocket, in both roles.

use alloc::{format, string::String, vec, vec::Vec};

use super::Input;
use crate::{
    Instant, Seed,
    connection::MIN_TRANSMIT,
    multiaddr::Transport,
    websocket::{Config, Framing, Setup},
};

/// The first byte chooses the role, whether the rest follows a valid upgrade, and whether it is stretched. The next 16
/// cut the rest.
pub(super) fn websocket(data: &[u8]) {
    let mut input = Input::new(data);
    let mode = input.byte();
    let cuts = input.bytes(16);
    let bytes = if mode & 4 == 0 { input.rest().to_vec() } else { stretched(&mut input) };
    assert_eq!(outcome(mode, &[], &bytes), outcome(mode, cuts, &bytes), "the cuts matter");
}

/// Returns the rest of the input with a run of up to 16 KiB in it, so that an HTTP head can pass its limit.
fn stretched(input: &mut Input<'_>) -> Vec<u8> {
    let run_len = usize::from(input.u16()) % (16 * 1024);
    let run_start = input.below(256);
    [input.bytes(run_start), &vec![b'a'; run_len], input.rest()].concat()
}

fn outcome(mode: u8, cuts: &[u8], bytes: &[u8]) -> (Vec<u8>, Option<String>) {
    let (config, served) = (Config::default().allowed_origins(["a"]), [Transport::WebSocket].into_iter().collect());
    let dial = Setup::Dial(config.clone(), "/dns/a/tcp/80/ws".parse().unwrap());
    let [mut own, mut other] = [dial, Setup::Accept { config, served, is_proxy: true }]
        .map(|setup| Framing::new(setup, &mut Seed::from_bytes([1; 32])).unwrap());
    let is_upgraded = mode & 2 == 0;
    if is_upgraded {
        pass(&mut own, &mut other, &[]);
        pass(&mut other, &mut own, &[]);
    }
    if mode & 1 == 0 {
        core::mem::swap(&mut own, &mut other);
    }
    let (mut received, mut ending) = (Vec::new(), None);
    Input::new(cuts).cut(bytes, |piece| {
        if ending.is_none() {
            let (mut piece, mut unused) = (piece.to_vec(), Vec::new());
            let (payload, end) = own.handle_recv(Instant::EPOCH, &mut piece, &mut unused);
            received.extend_from_slice(payload);
            ending = end.map(|end| format!("{end:?} from {:?}", own.remote));
            if is_upgraded && own.is_open() {
                assert_eq!(pass(&mut own, &mut other, payload), payload, "the echo differs");
            }
        }
    });
    (received, ending)
}

/// Sends `payload` and all other output through the smallest buffer, and returns the payload that arrives.
fn pass(from: &mut Framing, to: &mut Framing, mut payload: &[u8]) -> Vec<u8> {
    let (mut out, mut unused, mut arrived) = ([0; MIN_TRANSMIT], Vec::new(), Vec::new());
    while from.wants_transmit() || !payload.is_empty() {
        let len = from.poll_transmit(&mut out, |room| (std::io::Read::read(&mut payload, room).unwrap(), false));
        let (piece, end) = to.handle_recv(Instant::EPOCH, &mut out[..len], &mut unused);
        assert!(len > 0 && end.is_none(), "{len} bytes of output: {end:?}");
        arrived.extend_from_slice(piece);
    }
    to.admit();
    arrived
}
