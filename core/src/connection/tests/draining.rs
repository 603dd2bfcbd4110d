//! Written data reaches a slow peer, or its loss is reported.

use alloc::collections::VecDeque;

use super::*;
use crate::node::UndeliveredCause;

const FAST: usize = 100_000;

/// A dialer that uploads on one stream, through a buffer that takes everything and is lost when the dialer closes.
struct Upload {
    pair: Pair,
    id: StreamId,
    buffers: [VecDeque<u8>; 2],
    /// Bytes per second.
    line_rate: usize,
    /// Bytes per second.
    read_rate: usize,
    read: usize,
    has_read_end: bool,
}

impl Upload {
    fn new(len: usize, line_rate: usize, read_rate: usize) -> Self {
        Self::with_protocol(ECHO, len, line_rate, read_rate)
    }

    fn with_protocol(protocol: ProtocolId, len: usize, line_rate: usize, read_rate: usize) -> Self {
        let mut config = Config { protocols: [protocol.clone()].into_iter().collect(), ..Config::default() };
        Arc::make_mut(&mut config.yamux).send_quota = 1 << 20;
        let mut pair = Pair::open(PairConfig { dialer: config.clone(), listener: config, ..PairConfig::default() });
        let id = pair.dialer.connection.open(pair.now, &[protocol]).unwrap();
        pair.settle();
        assert_eq!(pair.listener.connection.accept(), Some(id));
        pair.settle();

        assert_eq!(pair.dialer.connection.stream(id).write(&alloc::vec![7; len]), Ok(len));
        Self { pair, id, buffers: Default::default(), line_rate, read_rate, read: 0, has_read_end: false }
    }

    fn stream(&mut self) -> Stream<'_> {
        self.pair.dialer.connection.stream(self.id)
    }

    fn released(mut self) -> Self {
        self.stream().finish().unwrap();
        self.stream().release();
        self
    }

    fn close(&mut self, code: u32) {
        self.pair.dialer.connection.close(self.pair.now, code);
    }

    fn shut_down(&mut self, seconds: u64) {
        let now = self.pair.now;
        self.pair.dialer.connection.close_by(now, now.saturating_add(Duration::from_secs(seconds)));
    }

    /// Runs for `seconds`, or until the dialer has closed. Returns the seconds that have passed.
    fn run(&mut self, seconds: u64) -> u64 {
        let mut out = alloc::vec![0; TRANSMIT_BUFFER];
        for second in 0..seconds {
            if self.pair.dialer.connection.is_closed() {
                return second;
            }
            let now = self.pair.now;
            for end in End::BOTH {
                let input = &mut self.buffers[end.other() as usize];
                let mut input = Vec::from_iter(input.drain(..input.len().min(self.line_rate)));
                self.pair.connection(end).handle_recv(now, &mut input).unwrap();
                self.pair.connection(end).handle_timeout(now);
                if end == End::Listener {
                    self.read(self.read_rate);
                }
                while let len @ 1.. = self.pair.connection(end).poll_transmit(now, &mut out).unwrap() {
                    self.buffers[end as usize].extend(&out[..len]);
                }
            }
            self.pair.now = now.saturating_add(Duration::from_secs(1));
        }
        seconds
    }

    fn read(&mut self, max: usize) {
        let read = self.pair.listener.connection.stream(self.id).read(&mut alloc::vec![0; max]);
        self.has_read_end |= max > 0 && read == Ok(0);
        self.read += read.unwrap_or(0);
    }

    fn loss(&mut self) -> Option<UndeliveredCause> {
        self.pair.dialer.connection.any_streams().unwrap().last_loss()
    }

    #[track_caller]
    fn assert_delivered(&mut self, len: usize) {
        self.read(len);
        self.read(1);
        assert_eq!((self.read, self.has_read_end, self.loss()), (len, true, None));
    }
}

#[test]
fn keep_alive_spares_a_slow_line_whether_or_not_the_application_reads() {
    for (line_rate, read_rate) in [(300, FAST), (2000, FAST), (2000, 0)] {
        let mut upload = Upload::new(200_000, line_rate, read_rate).released();
        assert_eq!(upload.run(800), 800, "{line_rate}, {read_rate}");
        upload.assert_delivered(200_000);
    }
}

#[test]
fn a_read_does_not_withdraw_the_credit_that_shows_life_to_other_implementations() {
    // The reader is slower than the line, so a read follows every input.
    let mut upload = Upload::new(200_000, 2000, 1500).released();
    upload.pair.listener.connection.any_streams().unwrap().session.yamux_mut().unwrap().takes_signs_of_life = false;
    assert_eq!(upload.run(200), 200);
    upload.assert_delivered(200_000);
}

#[test]
fn a_close_waits_for_a_slow_line_and_for_a_slow_reader() {
    for (len, line_rate, read_rate) in [(6000, 600, 0), (200_000, 300, 0), (600_000, 2000, FAST), (600_000, FAST, 500)]
    {
        let mut upload = Upload::new(len, line_rate, read_rate).released();
        upload.close(0);
        upload.run(1000);
        upload.assert_delivered(len);
        assert_eq!(upload.pair.dialer.connection.close_reason(), Some(&CloseReason::Local));
    }
}

#[test]
fn the_name_of_a_protocol_does_not_decide_whether_its_data_matters() {
    let names = [
        "/ipfs/photos/1",
        "/ipfs/kad/1.0.0",
        "/libp2p/fetch/0.0.1",
        "/perf/upload/1",
        "/meshsub/1.1.0",
        "/floodsub/1.0.0",
        "/septa/content/mine",
        "/septa/channel/photos/2.0.0",
        "/septa/group/1.0.0/ipfs/photos/1",
    ];
    for protocol in names.map(ProtocolId::from_static) {
        let mut upload = Upload::with_protocol(protocol.clone(), 400_000, FAST, 0).released();
        upload.shut_down(30);
        assert_eq!(upload.run(20), 20, "{protocol}");
        upload.read_rate = FAST;
        upload.run(10);
        upload.assert_delivered(400_000);

        let mut upload = Upload::with_protocol(protocol.clone(), 1000, FAST, 0).released();
        upload.run(3);
        upload.pair.listener.connection.stream(upload.id).release();
        upload.run(3);
        assert_eq!(upload.loss(), Some(UndeliveredCause::Broken), "{protocol} was dropped unread");
    }
}

#[test]
fn a_close_does_not_wait_for_a_stream_whose_owner_handles_its_losses() {
    let mut upload = Upload::new(400_000, FAST, 0);
    upload.stream().set_tracking(Tracking::Untracked);
    upload = upload.released();
    upload.shut_down(30);
    assert!(upload.run(30) < 5);
    assert_eq!(upload.loss(), None);
}

#[test]
fn a_shutdown_waits_for_a_pausing_reader_until_its_deadline() {
    let mut upload = Upload::new(400_000, FAST, 0).released();
    upload.close(0);
    upload.shut_down(400);
    upload.run(300);
    upload.read_rate = FAST;
    assert!(upload.run(100) < 10);
    upload.assert_delivered(400_000);

    let mut upload = Upload::new(400_000, FAST, 0).released();
    upload.shut_down(100);
    assert_eq!((upload.run(200), upload.loss()), (102, Some(UndeliveredCause::Stopped)));
}

#[test]
fn a_peer_without_progress_is_cut_after_a_minute_and_a_banned_one_at_once() {
    // The last progress is the credit for the proposal, after 15 s.
    for (code, seconds) in [(0, 75..80), (codes::connection::GATED, 0..4)] {
        let mut upload = Upload::new(400_000, FAST, 0);
        upload.close(0);
        upload.close(code);
        assert!(seconds.contains(&upload.run(200)));
        assert_eq!(upload.loss(), Some(UndeliveredCause::NotTaken));
    }
}

#[test]
fn a_dead_peer_does_not_delay_a_shutdown_to_its_deadline() {
    for (alive_for, seconds, loss) in [(20, 2, UndeliveredCause::StillOpen), (0, 6, UndeliveredCause::NotTaken)] {
        let mut upload = Upload::new(100, FAST, FAST);
        upload.run(alive_for);
        upload.line_rate = 0;
        upload.shut_down(60);
        assert_eq!((upload.run(100), upload.loss()), (seconds, Some(loss)));
    }
}

#[test]
fn an_endless_writer_does_not_prolong_a_close_and_its_cut_upload_is_reported() {
    let mut upload = Upload::new(100_000, 5000, FAST);
    let mut written = 100_000;
    upload.close(0);
    for _ in 0..40 {
        written += upload.stream().write(&[7; 10_000]).unwrap_or(0);
        upload.run(1);
    }
    assert!(upload.pair.dialer.connection.is_closed());
    assert_eq!((upload.read, upload.loss()), (written, Some(UndeliveredCause::Broken)));
}

#[test]
fn a_released_stream_waits_two_minutes_for_its_reader() {
    let mut upload = Upload::new(400_000, FAST, 0).released();
    upload.run(120);
    upload.read_rate = FAST;
    upload.run(10);
    upload.assert_delivered(400_000);

    let mut upload = Upload::new(400_000, FAST, 0).released();
    assert_eq!((upload.run(180), upload.loss()), (180, Some(UndeliveredCause::NotTaken)));
}

#[test]
fn a_finished_stream_is_reported_if_the_peer_or_the_line_ends_it_early() {
    let endings: [fn(&mut Upload); 3] = [
        |upload| upload.line_rate = 0,
        |upload| upload.pair.listener.connection.close(upload.pair.now, 0),
        |upload| upload.pair.listener.connection.stream(upload.id).reset(0),
    ];
    for (end, len) in endings.into_iter().zip([100, 100, 400_000]) {
        let mut upload = Upload::new(len, 50, 0).released();
        end(&mut upload);
        upload.run(60);
        assert_eq!(upload.loss(), Some(UndeliveredCause::Broken));
    }
}

#[test]
fn a_close_that_is_cut_off_reports_gossip_only_if_the_application_has_published() {
    for (has_published, loss) in [(false, None), (true, Some(UndeliveredCause::NotTaken))] {
        let mut pair = open_pair();
        let id = open_stream(&mut pair, End::Dialer);

        let connection = &mut pair.dialer.connection;
        connection.stream(id).set_tracking(Tracking::Gossip);
        if has_published {
            connection.stream(id).set_tracking(Tracking::Reported);
        }
        assert_eq!(connection.stream(id).write(b"rpc"), Ok(3));
        connection.close(pair.now, 0);
        connection.cut_off(pair.now);
        assert_eq!(connection.any_streams().unwrap().last_loss(), loss);
    }
}

#[test]
fn a_reset_during_a_close_reports_released_gossip_that_lacks_a_published_message() {
    let broken = Some(UndeliveredCause::Broken);
    for (has_arrived, code, is_closing, loss) in [
        (false, codes::stream::RECEIPT, true, broken),
        (true, codes::stream::RECEIPT, true, None),
        (true, codes::stream::SUPPLANTED, true, broken),
        (false, codes::stream::RECEIPT, false, None),
    ] {
        let mut pair = open_pair();
        let id = open_stream(&mut pair, End::Dialer);
        let mut stream = pair.dialer.connection.stream(id);
        stream.set_tracking(Tracking::Gossip);
        stream.set_tracking(Tracking::Reported);
        stream.write(b"published").unwrap();
        if has_arrived {
            pair.settle();
        }
        pair.listener.connection.stream(id).abandon(Some(code));

        let mut stream = pair.dialer.connection.stream(id);
        stream.set_tracking(Tracking::Gossip);
        stream.write(b"control").unwrap();
        stream.finish().unwrap();
        stream.release();
        if is_closing {
            pair.dialer.connection.close(pair.now, 0);
        }
        pair.transmit(End::Dialer);
        pair.transmit(End::Listener);
        End::BOTH.into_iter().for_each(|end| _ = pair.deliver(end));

        let reported = pair.dialer.connection.any_streams().unwrap().last_loss();
        assert_eq!(reported, loss, "arrived {has_arrived}, code {code:#x}, closing {is_closing}");
    }
}

#[test]
fn a_retiring_connection_waits_for_a_slow_reader() {
    for end in End::BOTH {
        let mut upload = Upload::new(600_000, FAST, 2000).released();
        let now = upload.pair.now;
        upload.pair.connection(end).retire(now, codes::connection::SUPPLANTED);
        upload.run(400);
        upload.assert_delivered(600_000);
    }
}

#[test]
fn a_close_wakes_a_held_stream_and_waits_while_acknowledgements_arrive() {
    let mut pair = open_pair();
    let id = pair.dialer.connection.open(pair.now, &[OTHER, ECHO]).unwrap();
    pair.dialer.connection.stream(id).hold();
    pair.dialer.connection.close(pair.now, 0);
    assert_eq!(pair.dialer.connection.poll_event(), Some(Event::Readable { id }));
    pair.settle();
    assert_eq!(pair.listener.connection.accept(), Some(id));

    for _ in 0..4 {
        pair.run_for(Duration::from_secs(50));
        assert_eq!(pair.listener.connection.stream(id).write(b"ack"), Ok(3));
    }
    assert_eq!(pair.dialer.connection.stream(id).write(b"last"), Ok(4));
    pair.dialer.connection.stream(id).finish().unwrap();
    pair.dialer.connection.stream(id).release();
    pair.settle();
    assert_eq!(pair.dialer.connection.close_reason(), Some(&CloseReason::Local));
    assert_eq!(read_all(&mut pair.listener.connection, id), (b"last".to_vec(), Ok(())));
}
