//! Which protocol and cipher two ends choose, and whom they refuse.

use std::assert_matches;

use septa_core::{
    connection::{DenyReason, Layer},
    noise::{KeyLog, TransportKeys},
    testing::{self, providers},
};

use super::*;

#[test]
fn the_dialer_chooses_the_protocol_and_pays_a_round_trip_for_each_answer_that_it_awaits() {
    let cases = [
        (DialSecurity::Noise, with_aes(2), Security::Noise, 1),
        (DialSecurity::Tls, with_aes(2), AES, 1),
        (DialSecurity::TlsOrNoise, with_aes(2), AES, 2),
        (DialSecurity::TlsOrNoise, testing::credentials(2), Security::Noise, 3),
    ];
    for (dial, listener, security, round_trips) in cases {
        let mut pair = Ends { listener, config: config(dial), ..ends() }.join();
        assert!(pair.run_until(|pair| pair.dialer.connection.is_open()));
        assert_eq!(pair.now.saturating_duration_since(Instant::EPOCH), 2 * LATENCY * round_trips, "{dial:?}");
        assert!(pair.run_until(|pair| pair.listener.connection.is_open()));
        assert_eq!(End::BOTH.map(|end| pair.connection(end).security()), [Some(security); 2]);
        assert_eq!(pair.listener.connection.remote_public_key().as_ref(), Some(identity(1).public_key()));
        assert_eq!(pair.dialer.connection.channel_binding(), pair.listener.connection.channel_binding());
    }
}

#[test]
fn aes_is_chosen_only_if_both_processors_have_it() {
    for (dialer, listener, security) in
        [(true, true, AES), (true, false, CHACHA), (false, true, CHACHA), (false, false, CHACHA)]
    {
        let end = |number, has_aes| credentials(number, Arc::new(AwsLc), |tls| tls.aes_instructions(has_aes));
        let pair = Ends { dialer: end(1, dialer), listener: end(2, listener), ..ends() }.run();
        assert_eq!(pair.listener.connection.security(), Some(security));
    }
}

struct Ignored;

impl KeyLog for Ignored {
    fn log(&self, _: &TransportKeys) {}
}

#[test]
fn a_listener_without_tls_or_with_a_key_log_refuses_it() {
    let logging = Arc::into_inner(with_aes(2)).unwrap().dangerous_key_log(Arc::new(Ignored));
    for listener in [testing::credentials(2), Arc::new(logging)] {
        let mut pair = Ends { listener, ..ends() }.join();
        pair.run_until(|pair| pair.dialer.connection.is_closed());
        let reason = pair.dialer.connection.close_reason().unwrap();
        assert_matches!(reason, CloseReason::NothingInCommon(Layer::Security), "{reason}");
    }
}

/// The bytes of the three flights, and the channel binding.
fn transcript(ends: Ends) -> (Vec<u8>, [u8; 32]) {
    let (mut pair, mut wire) = (ends.join(), Vec::new());
    for end in [End::Dialer, End::Listener, End::Dialer] {
        pair.transmit(end);
        pair.in_flight(end.other()).for_each(|bytes| wire.extend_from_slice(bytes));
        pair.now = pair.now.saturating_add(LATENCY);
        pair.deliver(end.other());
    }
    (wire, pair.listener.connection.channel_binding().unwrap())
}

#[test]
fn the_seed_decides_every_byte_and_the_provider_and_the_thread_none() {
    let expected = transcript(ends());
    for provider in providers() {
        let end = |number| credentials(number, provider.clone(), |tls| tls.aes_instructions(true));
        let again = || transcript(Ends { dialer: end(1), listener: end(2), ..ends() });
        assert!(std::thread::scope(|scope| scope.spawn(again).join().unwrap()) == expected, "{provider:?}");
    }
    let other = transcript(Ends { seed: 1, ..ends() });
    assert!(other.0 != expected.0 && other.1 != expected.1);
}

#[test]
fn a_dialer_refuses_another_peer_without_showing_its_own_certificate() {
    let mut pair = Ends { listener: with_aes(3), ..ends() }.run();
    let wrong = Error::WrongPeer { expected: identity(2).peer_id(), found: identity(3).peer_id() };
    assert_eq!(reasons(&mut pair), [failed(wrong), failed(Alert(49))]);
    assert!(pair.dialer.connection.is_closed() && pair.listener.connection.peer().is_none());
    let (sent, hello) = (
        pair.dialer.connection.stats().bytes_sent,
        ends().join().dialer.connection.poll_transmit(Instant::EPOCH, &mut [0; 999]),
    );
    assert!(sent < hello.unwrap() as u64 + 50);
}

#[test]
fn a_dialer_whose_certificate_is_refused_says_so() {
    let in_the_year_5000 = |tls: crate::Tls| tls.clock(|| Duration::from_secs(3030 * 365 * 86_400));
    let mut pair = Ends { listener: credentials(2, Arc::new(AwsLc), in_the_year_5000), ..ends() }.run();
    assert_eq!(reasons(&mut pair), [failed(Alert(45)), failed(CertificateError::Expired)]);
    let reason = pair.dialer.connection.close_reason().unwrap();
    assert!(reason.is_denial());
    assert!(
        reason.to_string().starts_with("the peer refused this node's certificate (certificate_expired)"),
        "{reason}"
    );
    assert!(pair.listener.connection.is_closed());
}

#[test]
fn a_clock_that_was_never_set_refuses_nobody() {
    let pair = Ends { listener: credentials(2, Arc::new(AwsLc), |tls| tls.clock(|| Duration::ZERO)), ..ends() }.run();
    assert!(pair.listener.connection.is_open());
}

#[test]
fn a_node_does_not_connect_to_itself() {
    let mut pair = Ends { listener: with_aes(1), expected: ExpectedPeer::Any, ..ends() }.run();
    assert_eq!(reasons(&mut pair), [const { Some(CloseReason::Denied(DenyReason::SelfDial)) }; 2]);
}
