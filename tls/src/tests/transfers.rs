//! Data, key updates and closing.

use septa_core::{
    connection::{DENIAL_WINDOW, ReadError},
    tls::MAX_RECORDS_PER_KEY,
};

use super::*;

#[test]
fn data_arrives_through_key_updates_however_the_transport_cuts_it() {
    let data = pseudo_random(100_000);
    for (records, max) in [(1, 1), (1, 70_000), (2, 64), (3, 20_000)] {
        let (config, cuts) = (
            Config { tls_records_per_key: records, ..ends().config },
            Cuts::Random { seed: Seed::from_bytes([1; 32]), max },
        );
        let mut pair = Ends { config, cuts, ..ends() }.run();
        for end in End::BOTH {
            let now = pair.now;
            let id = pair.connection(end).open(now, &[ECHO]).unwrap();
            assert_eq!(pair.connection(end).stream(id).write(&data), Ok(data.len()));
            pair.run_for(10 * LATENCY);
            assert_eq!(pair.connection(end.other()).accept(), Some(id));
            assert!(read_all(pair.connection(end.other()), id) == data, "{records} records, cut at {max}");
        }
    }
}

#[test]
fn detached_halves_renew_their_keys_and_end_with_the_connection() {
    let mut pair = Ends { config: Config { tls_records_per_key: 1, ..ends().config }, ..ends() }.run();
    let (now, data, mut out) = (pair.now, pseudo_random(200_000), vec![0; TRANSMIT_BUFFER]);
    let (dialer, listener) = (&mut pair.dialer.connection, &mut pair.listener.connection);
    let ((mut sealer, _), (_, mut opener)) = (dialer.detach_records().unwrap(), listener.detach_records().unwrap());
    let id = dialer.open(now, &[ECHO]).unwrap();
    assert_eq!(dialer.stream(id).write(&data), Ok(data.len()));
    dialer.close(now, 0);
    while dialer.wants_transmit() {
        let mut sealed = sealer.seal(dialer.poll_frames(now, &mut out).unwrap()).unwrap().to_vec();
        listener.handle_opened(now, &opener.open(&mut sealed));
        sealer.rest();
        opener.rest();
    }
    assert_eq!(listener.accept(), Some(id));
    assert!(read_all(listener, id) == data);
}

#[test]
fn a_close_is_reported_as_with_noise() {
    for end in End::BOTH {
        let mut pair = ends().run();
        pair.run_for(DENIAL_WINDOW);
        let now = pair.now;
        pair.connection(end).close(now, 7);
        pair.run_for(4 * LATENCY);
        assert!(pair.dialer.connection.is_closed() && pair.listener.connection.is_closed());
        assert_eq!(pair.connection(end).close_reason(), Some(&CloseReason::Local));
        assert_eq!(pair.connection(end.other()).close_reason(), Some(&CloseReason::Remote { code: 7 }));
    }
}

#[test]
fn a_stream_can_end_before_its_protocol_is_agreed() {
    let mut pair = ends().run();
    let id = pair.dialer.connection.open(pair.now, &[ECHO]).unwrap();
    assert_eq!(pair.dialer.connection.stream(id).write(b"x"), Ok(1));
    pair.dialer.connection.stream(id).finish().unwrap();
    pair.step();
    assert_eq!(pair.listener.connection.accept(), Some(id));
    assert_eq!(read_all(&mut pair.listener.connection, id), b"x");
    assert_eq!(pair.listener.connection.stream(id).read(&mut [0]), Ok::<_, ReadError>(0));
}

#[test]
fn a_changed_record_closes_the_connection_and_a_wrong_header_does_so_at_once() {
    for (at, keep, error) in
        [(9, usize::MAX, Error::Decrypt), (0, 1, Error::InvalidRecord), (3, 5, Error::InvalidRecord)]
    {
        let mut pair = ends().run();
        let id = pair.dialer.connection.open(pair.now, &[ECHO]).unwrap();
        assert_eq!(pair.dialer.connection.stream(id).write(b"x"), Ok(1));
        pair.transmit(End::Dialer);
        let bytes = pair.in_flight(End::Listener).next().unwrap();
        bytes[at] ^= 0x80;
        bytes.truncate(keep);
        pair.run_for(LATENCY);
        assert_eq!(pair.listener.connection.close_reason().cloned(), failed(error));
    }
}

#[test]
fn the_number_of_records_for_a_key_is_bounded() {
    let is_valid = |tls_records_per_key| Config { tls_records_per_key, ..Config::default() }.validate().is_ok();
    assert_eq!([0, 1, MAX_RECORDS_PER_KEY, MAX_RECORDS_PER_KEY + 1].map(is_valid), [false, true, true, false]);
}
