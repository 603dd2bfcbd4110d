//! A close does not cost another implementation the data that it has yet to read, or reports that it may.

use super::*;
use crate::{
    Role,
    connection::codes::connection::{GATED, RESOURCE_LIMIT, SHUTDOWN, SUPPLANTED},
    node::UndeliveredCause,
    testing::RawPeer,
};

const AGREEMENT: &[u8] = b"\x13/multistream/1.0.0\n\x0d/test/echo/1\n";
const STREAM: u32 = 1;

/// A dialer with an upload that has arrived at a peer which is not Septa.
struct Upload {
    peer: RawPeer,
    id: StreamId,
    /// The frames without a body that the peer has got, other than pings.
    frames: Vec<Vec<u8>>,
}

impl Upload {
    /// To a peer like go-libp2p or js-libp2p.
    fn to_keeping_peer(len: usize) -> Self {
        Self::new(RawPeer::new(Role::Dialer, serving(&[])), len)
    }

    /// To a peer like py-libp2p or rust-libp2p.
    fn to_dropping_peer(len: usize) -> Self {
        Self::new(RawPeer::without_early_muxer(Role::Dialer, serving(&[])), len)
    }

    fn new(mut peer: RawPeer, len: usize) -> Self {
        peer.upgrade();
        let id = peer.connection.open(peer.now, &[ECHO]).unwrap();
        peer.receive();
        peer.send(&data(ACK, STREAM, AGREEMENT));

        let mut upload = Self { peer, id, frames: Vec::new() };
        for chunk in alloc::vec![7; len].chunks(10_000) {
            assert_eq!(upload.stream().write(chunk), Ok(chunk.len()));
            upload.exchange();
        }
        upload
    }

    fn stream(&mut self) -> Stream<'_> {
        self.peer.connection.stream(self.id)
    }

    fn released(mut self) -> Self {
        self.stream().finish().unwrap();
        self.stream().release();
        self.exchange();
        self
    }

    fn shut_down(&mut self) {
        self.peer.connection.close_by(self.peer.now, self.peer.now.saturating_add(Duration::from_secs(30)));
        self.exchange();
    }

    fn close(&mut self, code: u32) {
        self.peer.connection.close(self.peer.now, code);
        self.exchange();
    }

    /// Takes the dialer's output, and answers its pings.
    fn exchange(&mut self) {
        loop {
            let output = self.peer.receive();
            if output.is_empty() {
                return;
            }
            let mut rest = &output[..];
            while let Some((header, after)) = rest.split_first_chunk::<12>() {
                let length = u32::from_be_bytes(header[8..].try_into().unwrap());
                rest = after;
                match header[1] {
                    DATA => rest = &rest[length as usize..],
                    PING => self.peer.send(&frame(PING, ACK, 0, length)),
                    _ => self.frames.push(header.to_vec()),
                }
            }
        }
    }

    fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.peer.now = self.peer.now.saturating_add(Duration::from_secs(1));
            self.peer.connection.handle_timeout(self.peer.now);
            self.exchange();
        }
    }

    fn send(&mut self, frame: &[u8]) {
        self.peer.send(frame);
        self.exchange();
    }

    fn has_closed(&self) -> bool {
        self.peer.connection.close_reason().is_some()
    }

    fn loss(&mut self) -> Option<UndeliveredCause> {
        self.peer.connection.any_streams().unwrap().last_loss()
    }
}

#[test]
fn a_go_away_has_code_0_while_the_peer_has_not_ended_a_finished_stream() {
    for (code, sent) in [(SHUTDOWN, 0), (SUPPLANTED, 0), (RESOURCE_LIMIT, 0), (42, 0), (GATED, GATED)] {
        let mut upload = Upload::to_keeping_peer(1000).released();
        upload.close(code);
        assert_eq!((upload.frames.last(), upload.has_closed()), (Some(&go_away(sent)), true), "{code:#x}");

        let mut upload = Upload::to_keeping_peer(1000).released();
        upload.send(&data(FIN, STREAM, b""));
        upload.close(code);
        assert_eq!(upload.frames.last(), Some(&go_away(code)));
    }
}

#[test]
fn an_unfinished_stream_is_reset_before_the_go_away() {
    let mut upload = Upload::to_keeping_peer(1000);
    upload.close(0);
    assert!(upload.frames.ends_with(&[frame(WINDOW_UPDATE, RST, STREAM, 0), go_away(0)]));
}

#[test]
fn each_orderly_end_waits_until_a_peer_that_drops_unread_data_has_ended_the_stream() {
    let ends: [fn(&mut Upload); 3] = [
        Upload::shut_down,
        |upload| upload.close(0),
        |upload| upload.peer.connection.retire(upload.peer.now, SUPPLANTED),
    ];
    for end in ends {
        let mut upload = Upload::to_dropping_peer(1000).released();
        upload.wait(5);
        end(&mut upload);
        upload.wait(9);
        assert!(!upload.has_closed());

        upload.send(&data(FIN, STREAM, b""));
        assert_eq!((upload.has_closed(), upload.loss()), (true, None));
    }
}

#[test]
fn a_stream_that_such_a_peer_never_ends_is_reported() {
    for is_released in [false, true] {
        let mut upload = Upload::to_dropping_peer(1000);
        upload.stream().finish().unwrap();
        if is_released {
            upload.stream().release();
        }
        upload.shut_down();
        upload.wait(11);
        assert_eq!((upload.has_closed(), upload.loss()), (true, Some(UndeliveredCause::NotTaken)));
    }
}

#[test]
fn a_close_does_not_wait_for_an_answered_request_or_for_a_caller_that_learns_of_the_end() {
    for response in [&b"ok"[..], b""] {
        let mut upload = Upload::to_dropping_peer(1000);
        upload.stream().finish().unwrap();
        upload.exchange();
        if !response.is_empty() {
            upload.send(&data(NONE, STREAM, response));
        }
        let _ = upload.stream().read(&mut [0; 8]);

        upload.shut_down();
        assert_eq!((upload.has_closed(), upload.loss()), (true, None));
    }
}

#[test]
fn a_long_upload_is_reported_only_if_the_peer_has_yet_to_grant_credit_for_it() {
    for (credit, loss) in [(150_000, None), (1, Some(UndeliveredCause::NotTaken))] {
        let mut upload = Upload::to_keeping_peer(200_000).released();
        upload.shut_down();
        upload.send(&frame(WINDOW_UPDATE, NONE, STREAM, credit));
        upload.wait(11);
        assert_eq!((upload.has_closed(), upload.loss()), (true, loss));
    }
}
