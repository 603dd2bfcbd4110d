//! Serde types on a host.

use core::time::Duration;

use super::sockets::connected;
use crate::{
    Format, connection,
    requests::{Event, Requests},
    testing::hosts::peer,
};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_server_skips_an_undecodable_request_and_answers_the_next() {
    let net = &mut connected(&connection::Config::default());
    let client = net.hosts[0].run(net.now, Requests::typed(peer(0), "/add/1").unwrap()).unwrap();
    let server = net.hosts[1].run(net.now, Requests::typed(peer(1), "/add/1").unwrap()).unwrap();
    let bad = net.hosts[0][client].request(net.now, peer(1), "[2]", 10 * SECOND).unwrap();
    net.hosts[0][client].request(net.now, peer(1), "[2,3]", 10 * SECOND).unwrap();
    net.wait(SECOND);

    let ((a, b), request) = net.hosts[1][server].next_request_as::<(u8, u8)>(Format::Json).unwrap();
    net.hosts[1][server].respond_as(Format::Json, request.id, &(a + b)).unwrap();
    net.wait(SECOND);

    for _ in 0..2 {
        let Some(Event::Response { id, result }) = net.hosts[0].next_event(client) else { panic!("no response") };
        let expected = if id == bad { Err("undecodable") } else { Ok("5".into()) };
        assert_eq!(result.map_err(|error| error.code()), expected);
    }
}

#[test]
fn the_cbor_of_other_code_still_has_a_peer_id_as_text() {
    let bytes = cbor4ii::serde::to_vec(alloc::vec::Vec::new(), &peer(0)).unwrap();
    let text: &str = cbor4ii::serde::from_slice(&bytes).unwrap();
    assert_eq!(text.parse(), Ok(peer(0)));
}
