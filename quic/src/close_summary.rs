//! The reason of a graceful close between two Septa nodes, such as `last stream 7.3:120.5:0.`.

use quinn_proto::ConnectionError;
use septa_core::yamux::{MAX_RECEIPTS, Receipt};

const PREFIX: &str = "last stream ";

#[derive(PartialEq, Eq, Debug)]
pub(crate) struct CloseSummary {
    /// The last stream that may have been handled.
    pub(crate) last_stream: u32,
    pub(crate) receipts: Vec<Receipt>,
}

impl CloseSummary {
    pub(crate) fn of(error: &ConnectionError) -> Option<Self> {
        let ConnectionError::ApplicationClosed(close) = error else { return None };
        Self::decode(str::from_utf8(&close.reason).ok()?)
    }

    pub(crate) fn encode(&self) -> String {
        let mut text = format!("{PREFIX}{}.", self.last_stream);
        text.extend(self.receipts.iter().map(|Receipt { stream, len }| format!("{stream}:{len}.")));
        text
    }

    fn decode(text: &str) -> Option<Self> {
        // A reason is shortened to fit its packet. A full stop shows that the item before it is whole.
        let (whole, _) = text.strip_prefix(PREFIX)?.rsplit_once('.')?;
        let mut items = whole.split('.');
        let last_stream = items.next()?.parse().ok()?;

        let receipt = |item: &str| {
            let (stream, len) = item.split_once(':')?;
            Some(Receipt { stream: stream.parse().ok()?, len: len.parse().ok()? })
        };
        Some(Self { last_stream, receipts: items.map_while(receipt).take(MAX_RECEIPTS).collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortened_reason_yields_only_whole_items_up_to_the_limit() {
        let receipts = vec![Receipt { stream: 13, len: 120 }; MAX_RECEIPTS + 1];
        let text = CloseSummary { last_stream: 17, receipts: receipts.clone() }.encode();
        for len in 0..=text.len() {
            let count = text[..len].matches('.').count().checked_sub(1);
            let summary =
                |count| CloseSummary { last_stream: 17, receipts: receipts[..MAX_RECEIPTS.min(count)].into() };
            assert_eq!(CloseSummary::decode(&text[..len]), count.map(summary));
        }
    }
}
