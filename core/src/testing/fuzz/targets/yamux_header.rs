//! The frame header, alone and at the front of a session.

use super::Input;
use crate::{
    Instant, Role,
    yamux::{Config, HEADER_LEN, Session, Violation, recode_header},
};

/// Fuzzes the Yamux frame header.
///
/// Input: headers of 12 bytes each.
///
/// Asserts that a header is refused exactly if its version or type is unknown. Encoding it again must give the same
/// bytes, except for unknown flags. A session must treat it the same whether it arrives whole or byte by byte.
pub fn yamux_header(data: &[u8]) {
    let mut input = Input::new(data);
    let config = Config { keep_alive: None, ..Config::default() };
    let make = |role| Session::new(role, config.clone(), Instant::EPOCH);
    let role = if input.bool() { Role::Dialer } else { Role::Listener };
    let (mut whole, mut split) = (make(role), make(role));
    while !input.is_empty() {
        let header: [u8; HEADER_LEN] = input.array();
        let decoded = recode_header(header);
        match header {
            [0, 0..=3, ..] => {
                let mut expected = header;
                expected[2] = 0;
                expected[3] &= 0x0f;
                assert_eq!(decoded, Ok(expected));
            }
            [0, ..] => assert_eq!(decoded, Err(Violation::UnknownFrameType)),
            _ => assert_eq!(decoded, Err(Violation::UnknownVersion)),
        }
        let outcome = whole.handle_recv(Instant::EPOCH, &header);
        let cut = header.iter().try_for_each(|byte| split.handle_recv(Instant::EPOCH, &[*byte]));
        assert_eq!(outcome, cut);
        // A violation is final: later input is refused with the same error.
        assert!(outcome.is_ok() || whole.violation() == outcome.err());
        assert_eq!((whole.violation(), whole.stats()), (split.violation(), split.stats()));
    }
    assert_eq!(transmit(&mut whole), transmit(&mut split));
    assert_eq!(whole.poll_timeout(), None);
    for session in [&mut whole, &mut split] {
        while session.poll_event().is_some() {}
        assert!(!session.wants_transmit());
    }
}

fn transmit(session: &mut Session) -> alloc::vec::Vec<u8> {
    let (mut sent, mut out) = (alloc::vec::Vec::new(), [0; 256]);
    while session.wants_transmit() {
        let len = session.poll_transmit(Instant::EPOCH, &mut out);
        assert!(len > 0, "a session that wants to transmit does");
        sent.extend_from_slice(&out[..len]);
    }
    sent
}
