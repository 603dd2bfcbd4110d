//! Writes that are framed without being queued, against the same writes through the queue.

use proptest::prelude::*;

use super::*;

#[derive(Clone, Copy, Debug)]
enum Op {
    /// Writes at the dialer and sends what is due.
    Send {
        stream: usize,
        len: usize,
    },
    /// Only writes.
    Queue {
        stream: usize,
        len: usize,
    },
    Finish {
        stream: usize,
    },
    Release {
        stream: usize,
    },
    /// The listener reads, which returns credit.
    Read {
        stream: usize,
    },
    RemoteReset {
        stream: usize,
    },
    RemoteWrite {
        stream: usize,
    },
    /// The dialer reads, which makes credit due.
    ReadBack {
        stream: usize,
    },
    Close,
}

fn op() -> impl Strategy<Value = Op> {
    let (stream, len) = (|| 0..2_usize, || prop_oneof![0..40_usize, 16_380..16_390_usize, 40_000..60_000_usize]);
    prop_oneof![
        40 => (stream(), len()).prop_map(|(stream, len)| Op::Send { stream, len }),
        4 => (stream(), len()).prop_map(|(stream, len)| Op::Queue { stream, len }),
        4 => stream().prop_map(|stream| Op::Read { stream }),
        3 => stream().prop_map(|stream| Op::RemoteWrite { stream }),
        3 => stream().prop_map(|stream| Op::ReadBack { stream }),
        1 => stream().prop_map(|stream| Op::Finish { stream }),
        1 => stream().prop_map(|stream| Op::Release { stream }),
        1 => stream().prop_map(|stream| Op::RemoteReset { stream }),
        1 => Just(Op::Close),
    ]
}

/// A pair whose dialer is detached, and all that can be seen of it.
struct Run {
    pair: Pair,
    records: (RecordSealer, RecordOpener),
    ids: [StreamId; 2],
    sent: Vec<u8>,
    outcomes: Vec<Result<usize, WriteError>>,
    /// `None` if it does not try.
    direct_writes: Option<usize>,
}

impl Run {
    fn play(ops: &[Op], max_frame_body: usize, direct_writes: Option<usize>) -> Self {
        let mut config = echo_pair();
        Arc::make_mut(&mut config.dialer.yamux).max_frame_body = max_frame_body;
        let mut pair = Pair::open(config);
        let ids = End::BOTH.map(|end| open_stream(&mut pair, end));
        let records = pair.dialer.connection.detach_records().unwrap();
        let mut run = Self { pair, records, ids, sent: Vec::new(), outcomes: Vec::new(), direct_writes };
        ops.iter().for_each(|op| run.apply(*op));
        run
    }

    fn apply(&mut self, op: Op) {
        let Pair { dialer, listener, now, .. } = &mut self.pair;
        let (dialer, listener, ids) = (&mut dialer.connection, &mut listener.connection, self.ids);
        match op {
            Op::Send { stream, len } => self.send(ids[stream], &pseudo_random(len, 3)),
            Op::Queue { stream, len } => self.outcomes.push(dialer.stream(ids[stream]).write(&pseudo_random(len, 4))),
            Op::Finish { stream } => drop(dialer.stream(ids[stream]).finish()),
            Op::Release { stream } => dialer.stream(ids[stream]).release(),
            Op::Read { stream } => drop(read_all(listener, ids[stream])),
            Op::RemoteReset { stream } => listener.stream(ids[stream]).reset(5),
            Op::RemoteWrite { stream } => drop(listener.stream(ids[stream]).write(&alloc::vec![1; 140_000])),
            Op::ReadBack { stream } => drop(read_all(dialer, ids[stream])),
            Op::Close => dialer.close(*now, 0),
        }
        let mut out = alloc::vec![0; TRANSMIT_BUFFER];
        while let len @ 1.. = self.pair.listener.connection.poll_transmit(self.pair.now, &mut out).unwrap() {
            self.pair.dialer.connection.handle_opened(self.pair.now, &self.records.1.open(&mut out[..len]));
        }
    }

    fn send(&mut self, id: StreamId, data: &[u8]) {
        let (connection, sealer) = (&mut self.pair.dialer.connection, &mut self.records.0);
        let (mut out, mut sent) = (alloc::vec![0; TRANSMIT_BUFFER], Vec::new());
        if let Some(count) = &mut self.direct_writes
            && let Some((len, framed)) = connection.frame_write(id, data, &mut out)
        {
            *count += 1;
            self.outcomes.push(Ok(len));
            sent.extend_from_slice(sealer.seal(framed).unwrap());
        } else {
            self.outcomes.push(connection.stream(id).write(data));
            while connection.wants_transmit() {
                sent.extend_from_slice(sealer.seal(connection.poll_frames(self.pair.now, &mut out).unwrap()).unwrap());
            }
        }
        self.sent.extend_from_slice(&sent);
        for piece in sent.chunks_mut(MAX_RECV) {
            self.pair.listener.connection.handle_recv(self.pair.now, piece).unwrap();
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow")]
    fn framing_a_write_at_once_changes_no_byte_and_no_count(
        ops in proptest::collection::vec(op(), 1..40),
        max_frame_body in prop_oneof![Just(16 * 1024_usize), 500..20_000_usize],
    ) {
        let [queued, direct] = [None, Some(0)].map(|writes| Run::play(&ops, max_frame_body, writes));
        prop_assert_eq!(&queued.outcomes, &direct.outcomes);
        prop_assert!(queued.sent == direct.sent);
        let [queued, direct] = [&queued, &direct].map(|run| &run.pair.dialer.connection);
        prop_assert_eq!((queued.stats(), queued.protocol_stats()), (direct.stats(), direct.protocol_stats()));
    }
}

#[test]
fn writes_are_framed_at_once_while_the_window_lasts() {
    let ops = [Op::Send { stream: 0, len: 60_000 }; 5];
    assert_eq!(Run::play(&ops, 16 * 1024, Some(0)).direct_writes, Some(4));
}

#[test]
fn a_short_buffer_takes_the_front_of_a_write_and_an_attached_connection_nothing() {
    let mut pair = open_pair();
    let id = open_stream(&mut pair, End::Dialer);
    let (connection, mut out) = (&mut pair.dialer.connection, [0; MIN_TRANSMIT]);
    assert!(connection.frame_write(id, &[1; 100], &mut out).is_none());
    connection.detach_records().unwrap();
    assert!(connection.frame_write(id, &[1; 100], &mut out[1..]).is_none());
    let (len, framed) = connection.frame_write(id, &[1; 100], &mut out).unwrap();
    assert_eq!((len, framed.len()), (MIN_TRANSMIT - 12 - 18, MIN_TRANSMIT));
}
