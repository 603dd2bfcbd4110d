//! Shows the writes of a plain connection by their length and their first line.

use std::time::Duration;

use septa_core::Instant;

use super::{
    content::Content,
    protocols::Payload,
    rows::{RowId, Rows},
};

/// How multistream-select begins.
const LIBP2P: &[u8] = b"\x13/multistream/";
/// Links cut writes. Those that follow each other this closely, without a response between them, share a row.
const MAX_PAUSE: Duration = Duration::from_millis(1);

/// A connection with a plain socket at one end or both.
pub(super) struct Plain {
    /// The port of the listener.
    pub(super) port: u16,
    /// What each end has sent, as long as that is a prefix of [`LIBP2P`].
    heads: [Option<Vec<u8>>; 2],
    /// The end, the time and the row of the last write.
    last: Option<(usize, Instant, RowId)>,
}

impl Plain {
    pub(super) fn new(port: u16) -> Self {
        Self { port, heads: [Some(Vec::new()), Some(Vec::new())], last: None }
    }

    /// Whether an end has only sent what libp2p would.
    pub(super) fn may_be_libp2p(&self, end: usize) -> bool {
        self.heads[end].is_some()
    }

    /// Returns the row of a write, or `None` if the bytes can be those of libp2p.
    pub(super) fn send(
        &mut self,
        now: Instant,
        end: usize,
        hosts: [usize; 2],
        bytes: &[u8],
        rows: &mut Rows,
    ) -> Option<RowId> {
        if let Some(head) = &mut self.heads[end] {
            let expected = &LIBP2P[head.len()..];
            let more = &bytes[..bytes.len().min(expected.len())];
            if expected.starts_with(more) {
                head.extend(more);
                return None;
            }
        }
        let mut content = Content::of(&self.heads[end].take().unwrap_or_default());
        content.extend(bytes);

        let last =
            self.last.filter(|(sender, at, _)| *sender == end && now.saturating_duration_since(*at) <= MAX_PAUSE);
        let row = match last {
            Some((_, _, row)) if rows.contains(row) => {
                rows.append(row, bytes);
                row
            }
            _ => rows.add_message(now, hosts, Payload::plain(self.port, content), None),
        };
        self.last = Some((end, now, row));
        Some(row)
    }
}
