//! What the two ends of a stream do.

use std::{collections::VecDeque, time::Duration};

use septa_core::SeedStream;

/// Several windows, so that a writer has to wait for its reader.
const MAX_LEN: u64 = 900_000;
/// A silence that a shutdown must not take for the end of a stream.
const MAX_PAUSE: Duration = Duration::from_secs(7);
/// The longest request whose release cancels its response.
const MAX_REQUEST_LEN: u64 = 4096;

/// A program drops its stream after its last step, or after its first error.
pub(super) type Program = VecDeque<Step>;

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Write(usize),
    /// Reads this many bytes, or up to the end.
    Read(usize),
    Pause(Duration),
    Finish,
    Confirm,
    Reset,
    /// Waits until the peer is gone.
    AwaitCancellation,
    /// Keeps the stream until the node has shut down.
    Keep,
}

const READ_ALL: Step = Step::Read(usize::MAX);

pub(super) struct Dice(pub(super) SeedStream);

impl Dice {
    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.0.next_u64() % limit
    }

    pub(super) fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    pub(super) fn time(&mut self, limit: Duration) -> Duration {
        Duration::from_millis(self.below(limit.as_millis() as u64))
    }

    fn length(&mut self) -> usize {
        let limit = if self.one_in(3) { MAX_LEN } else { MAX_REQUEST_LEN };
        1 + self.below(limit) as usize
    }

    fn pause(&mut self) -> Step {
        Step::Pause(if self.one_in(3) { self.time(MAX_PAUSE) } else { Duration::ZERO })
    }

    /// Writes a whole body in parts, and sometimes waits for its arrival.
    fn body(&mut self) -> Vec<Step> {
        let mut steps = Vec::new();
        for _ in 0..=self.below(3) {
            steps.extend([self.pause(), Step::Write(self.length())]);
            steps.extend(self.one_in(4).then_some(Step::Confirm));
        }
        steps.push(Step::Finish);
        steps
    }
}

/// Returns the programs of the end that opens a stream, and of the one that accepts it.
pub(super) fn draw_pair(dice: &mut Dice, is_healthy: bool) -> (Program, Program) {
    let request = Step::Write(1 + dice.below(MAX_REQUEST_LEN) as usize);
    let (opener, acceptor) = match dice.below(6) {
        // An upload whose sender leaves at once, or once it has arrived.
        0 => (dice.body(), vec![dice.pause(), READ_ALL, Step::Finish]),
        1 => ([dice.body(), vec![Step::Confirm]].concat(), vec![dice.pause(), READ_ALL, Step::Finish]),
        // A call, whose stream both ends still hold at the shutdown.
        2 => (
            [dice.body(), vec![dice.pause(), READ_ALL, Step::Keep]].concat(),
            [vec![READ_ALL], dice.body(), vec![Step::Keep]].concat(),
        ),
        // A download that its caller gives up.
        3 => (
            vec![request, Step::Finish, Step::Read(1), dice.pause()],
            vec![READ_ALL, Step::Write(dice.length()), Step::Finish],
        ),
        // A subscription.
        4 => (
            vec![request, Step::Finish, Step::Read(1), dice.pause()],
            vec![READ_ALL, Step::Write(1), Step::AwaitCancellation],
        ),
        _ => (vec![request, Step::Finish, READ_ALL], [vec![READ_ALL], dice.body()].concat()),
    };
    if is_healthy { (opener.into(), acceptor.into()) } else { (spoil(dice, opener), spoil(dice, acceptor)) }
}

/// Sometimes ends a program early: with a drop, a reset, or by forgetting the stream.
fn spoil(dice: &mut Dice, mut steps: Vec<Step>) -> Program {
    if dice.one_in(3) {
        steps.truncate(dice.below(steps.len() as u64) as usize);
        match dice.below(3) {
            0 => steps.push(Step::Reset),
            1 => steps.push(Step::Keep),
            _ => {}
        }
    }
    steps.into()
}
