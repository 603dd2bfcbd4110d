//! The limit on streams, which makes a peer wait.

use septa_core::connection::OpenError;

use super::*;

const MAX_STREAMS: usize = 4;

/// The second host takes few streams.
fn limited() -> Net {
    let mut config = Config::default();
    let mut net = Net::new(2, &config, &real());
    Arc::make_mut(&mut config.yamux).max_streams = MAX_STREAMS;
    net.hosts[1] = host(1, 0, &config, &real());
    connect(&mut net, 0, 1);
    net
}

fn open(net: &mut Net, from: usize) -> Result<StreamId, OpenError> {
    let now = net.now;
    net.connection(from, 1 - from).unwrap().open(now, &[PROTOCOL])
}

fn settle(net: &mut Net) {
    net.step();
    net.run(SECOND, |_| false);
}

#[test]
fn a_stream_is_granted_only_when_the_application_has_released_another() {
    let mut net = limited();
    for _ in 0..MAX_STREAMS {
        open(&mut net, 1).unwrap();
    }
    assert_eq!(open(&mut net, 1), Err(OpenError::Blocked));

    let ids = [(); MAX_STREAMS].map(|()| stream(&mut net));
    for id in ids {
        net.connection(0, 1).unwrap().stream(id).finish().unwrap();
        net.connection(1, 0).unwrap().stream(id).finish().unwrap();
    }
    settle(&mut net);
    assert_eq!(open(&mut net, 0), Err(OpenError::Blocked));

    net.connection(1, 0).unwrap().stream(ids[0]).release();
    settle(&mut net);
    stream(&mut net);
    assert_eq!(open(&mut net, 0), Err(OpenError::Blocked));
}

#[test]
fn a_deferred_stream_is_accepted_again_until_the_peer_resets_it() {
    let mut net = limited();
    let id = stream(&mut net);
    for _ in 0..10 {
        assert!(net.connection(1, 0).unwrap().stream(id).defer());
        net.step();
        assert!(net.run(SECOND, |net| net.connection(1, 0).unwrap().accept() == Some(id)));
    }

    net.connection(0, 1).unwrap().stream(id).reset(0);
    settle(&mut net);
    assert!(!net.connection(1, 0).unwrap().stream(id).defer());
}

#[test]
fn deferred_streams_are_accepted_in_order_and_before_new_ones() {
    let mut net = connected(&Config::default());
    let mut opened = Vec::new();
    for _ in 0..50 {
        opened.push(open(&mut net, 0).unwrap());
        net.step();
        let far = net.connection(1, 0).unwrap();
        while let Some(id) = far.accept() {
            let is_deferred = far.stream(id).defer();
            assert!(is_deferred);
        }
    }

    settle(&mut net);
    let far = net.connection(1, 0).unwrap();
    assert_eq!(Vec::from_iter(std::iter::from_fn(|| far.accept())), opened);
}

#[test]
fn a_stream_can_wait_unless_its_data_starves_a_reader() {
    let plenty = MemoryLimits::default().window_loans;
    for (window_loans, is_reading, can_wait) in [(0, true, false), (0, false, true), (plenty, true, true)] {
        let memory = MemoryPool::new(MemoryLimits { window_loans, ..MemoryLimits::default() });
        let yamux = Arc::new(yamux::Config { memory, ..Default::default() });
        let mut net = connected(&Config { yamux, ..Config::default() });
        let running = stream(&mut net);
        net.connection(0, 1).unwrap().stream(running).write(b"x").unwrap();
        let (id, _) = release_full_stream(&mut net);
        while is_reading && net.connection(1, 0).unwrap().stream(running).read(&mut [0; 9]).is_ok() {}

        net.run(15 * SECOND, |_| false);
        assert_eq!(net.connection(1, 0).unwrap().stream(id).defer(), can_wait);
    }
}
