//! Checks the reads of one key against its writes. Every value is written only once.

use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Action {
    /// A put, or a removal.
    Write(Option<usize>),
    /// A hit, or a miss.
    Read(Option<usize>),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Operation {
    pub(crate) node: usize,
    pub(crate) action: Action,
    pub(crate) began: Duration,
    /// `Duration::MAX` for a write that failed or never ended, because it can still take effect.
    pub(crate) ended: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Anomaly {
    /// The value was never written to this key.
    Invented,
    /// A write that had replaced the value was complete before the read began.
    Stale,
    /// As `Stale`, and the reader made that write itself.
    OwnWriteUnseen,
    /// A miss, although a put was complete and no removal can have followed it.
    Lost,
}

/// Judges a read. Only writes that began at `since` or later are required to be seen.
pub(crate) fn judge(history: &[Operation], read: &Operation, since: Duration) -> Option<Anomaly> {
    let Action::Read(value) = read.action else { return None };
    let sources = history.iter().filter(|write| write.action == Action::Write(value) && write.began <= read.ended);
    let source_ended = sources.map(|write| write.ended).max();
    let is_required = |write: &&Operation| {
        matches!(write.action, Action::Write(_)) && write.began >= since && write.ended < read.began
    };
    let mut newer = history.iter().filter(is_required).filter(|write| Some(write.began) > source_ended).peekable();
    match value {
        Some(_) if source_ended.is_none() => Some(Anomaly::Invented),
        _ if newer.peek().is_none() => None,
        None => Some(Anomaly::Lost),
        Some(_) if newer.any(|write| write.node == read.node) => Some(Anomaly::OwnWriteUnseen),
        Some(_) => Some(Anomaly::Stale),
    }
}

#[test]
fn the_checker_tells_anomalies_from_concurrency() {
    let at = |node, action, second| Operation {
        node,
        action,
        began: Duration::from_secs(second),
        ended: Duration::from_secs(second + 2),
    };
    let history = [(Some(1), 10), (Some(2), 20), (None, 30)].map(|(value, second)| at(0, Action::Write(value), second));
    for (node, value, second, expected) in [
        (1, None, 11, None),
        (1, None, 15, Some(Anomaly::Lost)),
        (1, Some(2), 15, Some(Anomaly::Invented)),
        (1, Some(2), 19, None),
        (1, Some(1), 21, None),
        (1, Some(1), 25, Some(Anomaly::Stale)),
        (0, Some(1), 25, Some(Anomaly::OwnWriteUnseen)),
        (1, None, 29, None),
        (1, Some(2), 35, Some(Anomaly::Stale)),
    ] {
        let read = at(node, Action::Read(value), second);
        assert_eq!(judge(&history, &read, Duration::ZERO), expected, "{read:?}");
    }
}
