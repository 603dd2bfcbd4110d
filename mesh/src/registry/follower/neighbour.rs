//! Comparisons with a connected follower, and the messages that it is owed.

use alloc::{
    collections::{BTreeSet, VecDeque},
    vec::Vec,
};
use core::mem;

use septa_core::{Instant, PeerId};

use super::{
    pace::Pace,
    transfers::{MAX_DOWNLOADS, Transfers},
};
use crate::registry::{
    Config, MAX_PUBLISHERS,
    head::Mark,
    ledger::Ledger,
    wire::{Message, PART_LEN, Want},
};

#[derive(Debug)]
pub(super) struct Neighbour {
    pub(super) id: PeerId,
    pub(super) since: Instant,
    pub(super) transfers: Transfers,
    /// The keys whose heads it has yet to be sent.
    pub(super) unsent: BTreeSet<PeerId>,
    /// The keys for whose next heads it waits.
    pub(super) watched: BTreeSet<PeerId>,
    /// The keys for which it has yet to be told that this node waits.
    unsent_watches: BTreeSet<PeerId>,
    /// Whether it has sent a head of a key that is not admitted here, or not yet.
    pub(super) knows_more_keys: bool,
    /// The head of this node's key that it has.
    pub(super) own_mark: Option<Mark>,
    /// This node's latest comparison.
    pub(super) asked: Comparison,
    /// The round and the marks of its latest comparison, while that waits for `pace`.
    waiting: Option<(u32, Vec<Mark>)>,
    pace: Pace,
    /// The round that ends when `unsent` is empty.
    answering: Option<u32>,
    wants: VecDeque<Want>,
}

#[derive(Default, Debug)]
pub(super) struct Comparison {
    round: u32,
    is_unsent: bool,
    pub(super) is_answered: bool,
    /// After this, a silent peer no longer keeps the node from counting as synced.
    pub(super) awaited_until: Option<Instant>,
}

impl Neighbour {
    pub(super) fn new(id: PeerId, since: Instant) -> Self {
        Self {
            id,
            since,
            transfers: Transfers::default(),
            unsent: BTreeSet::new(),
            watched: BTreeSet::new(),
            unsent_watches: BTreeSet::new(),
            knows_more_keys: false,
            own_mark: None,
            asked: Comparison::default(),
            waiting: None,
            pace: Pace::default(),
            answering: None,
            wants: VecDeque::new(),
        }
    }

    pub(super) fn compare(&mut self, now: Instant, config: &Config) {
        let round = self.asked.round.wrapping_add(1);
        let awaited_until = Some(now.saturating_add(config.index_timeout));
        self.asked = Comparison { round, is_unsent: true, is_answered: false, awaited_until };
        self.knows_more_keys = false;
    }

    pub(super) fn handle_compare(&mut self, round: u32, marks: &[Mark]) {
        self.waiting = Some((round, marks.to_vec()));
    }

    pub(super) fn handle_compared(&mut self, round: u32) {
        if round == self.asked.round {
            self.asked.is_answered = true;
            self.asked.awaited_until = None;
        }
    }

    pub(super) fn watch(&mut self, key: PeerId) {
        self.unsent_watches.extend((self.unsent_watches.len() < MAX_PUBLISHERS).then_some(key));
    }

    pub(super) fn handle_watch(&mut self, key: PeerId, ledger: &Ledger) {
        if ledger.catalogue.follows(&key) {
            self.watched.insert(key);
            self.unsent.extend(ledger.get(&key).map(|_| key));
        }
    }

    /// An honest peer only exceeds the limit after it has given up its oldest wants.
    pub(super) fn handle_want(&mut self, want: Want) {
        if self.wants.len() == MAX_DOWNLOADS {
            self.wants.pop_front();
        }
        self.wants.push_back(want);
    }

    pub(super) fn timeout(&self, config: &Config) -> Option<Instant> {
        let response = self.waiting.as_ref().map(|_| self.pace.opens(config));
        [response, self.asked.awaited_until, self.transfers.deadline()].into_iter().flatten().min()
    }

    /// Answers the waiting comparison if its time has come.
    pub(super) fn answer(&mut self, now: Instant, config: &Config, ledger: &Ledger) {
        let Some((round, mut marks)) = self.waiting.take_if(|_| self.pace.opens(config) <= now) else { return };
        self.pace.spend(now, config);
        marks.sort_unstable();
        for (key, mark) in ledger.marks() {
            if marks.binary_search(&mark).is_err() {
                self.unsent.insert(key);
            } else if key == ledger.own_key() {
                self.own_mark = Some(mark);
            }
        }
        self.answering = Some(round);
    }

    /// Parts come last, so that a large index delays no news.
    pub(super) fn poll_message(&mut self, ledger: &Ledger) -> Option<Vec<u8>> {
        if mem::take(&mut self.asked.is_unsent) {
            let marks = Vec::from_iter(ledger.marks().map(|(_, mark)| mark));
            return Some(Message::Compare { round: self.asked.round, marks: &marks }.encode());
        }
        let message = (self.transfers.poll_want().map(Message::Want))
            .or_else(|| self.unsent_watches.pop_first().map(Message::Watch))
            .or_else(|| Some(Message::Head(ledger.get(&self.unsent.pop_first()?)?.head.clone())))
            .or_else(|| self.answering.take().map(|round| Message::Compared { round }))
            .or_else(|| self.poll_part(ledger))?;
        Some(message.encode())
    }

    fn poll_part<'a>(&mut self, ledger: &'a Ledger) -> Option<Message<'a>> {
        let want = self.wants.pop_front()?;
        let request = want.request;
        let end = want.range.end.min(want.range.start.saturating_add(PART_LEN));
        let bytes = ledger.read(&want.key, &want.id, want.range.start..end);
        if bytes.is_some() && end < want.range.end {
            self.wants.push_front(Want { range: end..want.range.end, ..want });
        }
        Some(Message::Part { request, bytes: bytes.unwrap_or_default() })
    }
}
