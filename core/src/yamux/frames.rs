//! Writes single frames into the caller's buffer.

use super::{
    StreamId,
    header::{Flags, HEADER_LEN, Header},
    stream::{Opening, SendHalf, Stream},
};
use crate::buf::SendQueue;

/// Returns the flag that the stream's next frame carries, and counts it as sent.
pub(super) fn take_opening_flags(opening: &mut Opening) -> Flags {
    match *opening {
        Opening::Unsent => {
            *opening = Opening::SynSent;
            Flags::SYN
        }
        Opening::AckDue => {
            *opening = Opening::Established;
            Flags::ACK
        }
        Opening::SynSent | Opening::Unaccepted | Opening::Established => Flags::NONE,
    }
}

/// The caller's buffer, filled from the start.
pub(super) struct Frames<'a> {
    out: &'a mut [u8],
    pub(super) used: usize,
    pub(super) count: u64,
}

impl<'a> Frames<'a> {
    pub(super) fn new(out: &'a mut [u8]) -> Self {
        Self { out, used: 0, count: 0 }
    }

    fn room(&self) -> usize {
        self.out.len().saturating_sub(self.used)
    }

    /// Whether a header fits.
    pub(super) fn has_room(&self) -> bool {
        self.room() >= HEADER_LEN
    }

    /// Frames at most `max` bytes of a stream, which `copy` provides. Returns their number; 0 if there is no room.
    pub(super) fn fill_body(
        &mut self,
        id: StreamId,
        stream: &mut Stream,
        max: usize,
        copy: impl FnOnce(&mut SendQueue, &mut [u8]),
    ) -> u32 {
        let credit = usize::try_from(stream.send_window.credit()).unwrap_or(usize::MAX);
        let wanted = credit.min(max);
        let body = wanted.min(self.room().saturating_sub(HEADER_LEN));
        if body == 0 || (self.used > 0 && body < wanted.min(MIN_TAIL_BODY)) {
            return 0;
        }
        // Fits: `body` is at most the credit, which is a `u32`.
        let length = u32::try_from(body).unwrap_or(u32::MAX);
        // Never with FIN, though that is legal: js-libp2p ends the stream before it has looked at the body, and in
        // go-libp2p a concurrent reader can see an early end.
        let flags = take_opening_flags(&mut stream.opening);
        self.push(Header::data(id, flags, length));
        self.body(body, |out| copy(&mut stream.send, out));
        stream.send_window.spend(length);
        stream.spend_turn(body);
        stream.stats.frames_sent = stream.stats.frames_sent.saturating_add(1);
        stream.stats.bytes_sent = stream.stats.bytes_sent.saturating_add(length.into());
        length
    }

    /// Frames the FIN of a stream without data to send, if it is due. Returns false if there is no room for it.
    #[inline(never)]
    pub(super) fn fill_fin(&mut self, id: StreamId, stream: &mut Stream) -> bool {
        if stream.send_half != SendHalf::Finishing || !stream.send.is_empty() {
            return true;
        }
        // FIN never shares a frame with ACK, which py-libp2p would ignore, nor with SYN.
        if matches!(stream.opening, Opening::Unsent | Opening::AckDue) {
            if !self.has_room() {
                return false;
            }
            self.push(Header::window_update(id, take_opening_flags(&mut stream.opening), 0));
        }
        if !self.push(Header::data(id, Flags::FIN, 0)) {
            return false;
        }
        stream.send_half = SendHalf::Finished;
        stream.deficit = 0;
        stream.stats.frames_sent = stream.stats.frames_sent.saturating_add(1);
        true
    }

    /// Writes a header. Returns false, and writes nothing, if it does not fit.
    pub(super) fn push(&mut self, header: Header) -> bool {
        let Some(to) = self.out.get_mut(self.used..).and_then(|rest| rest.first_chunk_mut()) else { return false };
        *to = header.encode();
        self.used = self.used.saturating_add(HEADER_LEN);
        self.count = self.count.saturating_add(1);
        true
    }

    /// Writes a body of `length` bytes with `fill`. The body must fit.
    fn body(&mut self, length: usize, fill: impl FnOnce(&mut [u8])) {
        let end = self.used.saturating_add(length);
        if let Some(to) = self.out.get_mut(self.used..end) {
            fill(to);
            self.used = end;
        }
    }
}

/// Shortest part of a longer body that is framed at the end of the buffer. Less is not worth a record of its own in
/// the next layer.
const MIN_TAIL_BODY: usize = 1024;
