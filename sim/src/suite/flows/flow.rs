//! The messages from one life of a channel to one peer, and the rules for them.

use std::collections::BTreeMap;

pub(super) const ONCE: &str = "a message is taken at most once";
pub(super) const ORDER: &str = "messages are taken in order";
pub(super) const ACCEPTED: &str = "a cancelled or refused message is neither taken nor handed back";
pub(super) const RETURNED_ONCE: &str = "a message is handed back at most once";
pub(super) const DOUBT: &str = "a message that is handed back as not in doubt is never taken";
pub(super) const FLUSH: &str = "after a successful flush, the messages were taken";
pub(super) const SETTLED: &str = "each accepted message is taken or handed back";
pub(super) const COUNTS: &str = "reports count the messages that are handed back";

/// The error holds the broken rule and the details.
pub(in crate::suite) type Verdict = Result<(), (&'static str, String)>;

#[derive(Default)]
pub(in crate::suite) struct Flow {
    /// Whether several lives of the receiver can take the same message.
    pub(in crate::suite) is_at_least_once: bool,
    /// The number of messages that the sender's node has reported as given up.
    pub(in crate::suite) reported: u64,
    /// Indexed by message number.
    messages: Vec<Message>,
    /// The highest number that each life of the receiver has taken.
    highest: BTreeMap<u32, usize>,
}

struct Message {
    state: State,
    /// The last life of the receiver that has taken it.
    taken_by: Option<u32>,
    /// A flush has failed since it was handed back.
    has_failed_flush: bool,
}

/// The state of a message at its sender.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Pending,
    Refused,
    Accepted,
    Returned { is_in_doubt: bool },
}

impl Message {
    fn is_returned(&self) -> bool {
        matches!(self.state, State::Returned { .. })
    }

    fn is_accepted(&self) -> bool {
        self.state == State::Accepted || self.is_returned()
    }

    fn is_missing(&self) -> bool {
        self.is_accepted() && self.taken_by.is_none()
    }
}

impl Flow {
    pub(super) fn begin(&mut self) -> usize {
        self.messages.push(Message { state: State::Pending, taken_by: None, has_failed_flush: false });
        self.messages.len() - 1
    }

    /// Records the outcome of a send.
    pub(in crate::suite) fn end(&mut self, number: usize, is_accepted: bool) {
        self.messages[number].state = if is_accepted { State::Accepted } else { State::Refused };
    }

    pub(super) fn take(&mut self, number: usize, life: u32) -> Verdict {
        let is_at_least_once = self.is_at_least_once;
        let highest = self.highest.get(&life).map_or(number, |highest| number.max(*highest));
        self.highest.insert(life, highest);

        let message = self.accepted_message(number)?;
        if let Some(earlier) = message.taken_by.replace(life)
            && (earlier == life || !is_at_least_once)
        {
            return Err((ONCE, format!("the lives {earlier} and {life} took number {number}")));
        }
        match message.state {
            State::Returned { is_in_doubt: false } => Err((DOUBT, format!("number {number} was taken later"))),
            // Only the rest of a session that was given up can arrive after messages of the next one.
            State::Accepted if number < highest => Err((ORDER, format!("number {number} came after {highest}"))),
            _ => Ok(()),
        }
    }

    pub(super) fn hand_back(&mut self, number: usize, is_in_doubt: bool) -> Verdict {
        let message = self.accepted_message(number)?;
        if message.is_returned() {
            return Err((RETURNED_ONCE, format!("number {number}")));
        }
        message.state = State::Returned { is_in_doubt };
        match message.taken_by {
            Some(life) if !is_in_doubt => Err((DOUBT, format!("life {life} took number {number}"))),
            _ => Ok(()),
        }
    }

    /// One more than the number of the last accepted message.
    pub(in crate::suite) fn mark(&self) -> usize {
        self.messages.iter().rposition(Message::is_accepted).map_or(0, |last| last + 1)
    }

    /// Checks a flush that began at `mark`. A loss fails only one flush.
    pub(in crate::suite) fn end_flush(&mut self, mark: usize, is_ok: bool) -> Verdict {
        if !is_ok {
            for message in &mut self.messages {
                message.has_failed_flush = message.is_returned();
            }
            return Ok(());
        }
        match self.messages[..mark].iter().position(|message| message.is_missing() && !message.has_failed_flush) {
            Some(number) => Err((FLUSH, format!("number {number} of {mark} was not"))),
            None => Ok(()),
        }
    }

    /// Checks that the fate of each message is known.
    pub(in crate::suite) fn check_settled(&self) -> Verdict {
        let is_open =
            |message: &Message| message.state == State::Pending || (message.is_missing() && !message.is_returned());
        if let Some(number) = self.messages.iter().position(is_open) {
            return Err((SETTLED, format!("number {number} of {} is {:?}", self.mark(), self.messages[number].state)));
        }
        if self.reported != self.returned() {
            return Err((COUNTS, format!("{} were reported, and {} handed back", self.reported, self.returned())));
        }
        Ok(())
    }

    /// Whether the last accepted message was taken.
    pub(in crate::suite) fn is_last_taken(&self) -> bool {
        !self.messages[..self.mark()].last().is_some_and(Message::is_missing)
    }

    pub(in crate::suite) fn accepted(&self) -> u64 {
        self.count(Message::is_accepted)
    }

    pub(in crate::suite) fn taken(&self) -> u64 {
        self.count(|message| message.taken_by.is_some())
    }

    pub(in crate::suite) fn returned(&self) -> u64 {
        self.count(Message::is_returned)
    }

    fn count(&self, is_meant: impl Fn(&Message) -> bool) -> u64 {
        self.messages.iter().filter(|message| is_meant(message)).count() as u64
    }

    fn accepted_message(&mut self, number: usize) -> Result<&mut Message, (&'static str, String)> {
        let message = self.messages.get_mut(number).filter(|message| message.is_accepted());
        message.ok_or_else(|| (ACCEPTED, format!("number {number}")))
    }
}
