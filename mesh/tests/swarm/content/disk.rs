//! A disk on which a hash stands for the bytes of a piece, so that 500 nodes can fetch 1 GiB each.

use septa_mesh::{
    content::{Action, Job, Outcome},
    hash::{Hash, PIECE_SIZE},
};

/// Ends each message that stands for a piece.
const MARK: &[u8] = b"and 256 KiB more";
/// Bytes that fit no hash.
const GARBAGE: Hash = [0; 32];

/// The length of the message that `message` stands for.
pub(super) fn wire_len(message: &[u8]) -> usize {
    message.len() + if message.ends_with(MARK) { PIECE_SIZE } else { 0 }
}

/// Each begins after this number of reads, or writes for a crash.
#[derive(Clone, Copy)]
pub(super) enum Fault {
    /// Sends garbage without checking it.
    Corrupts(usize),
    /// Never ends a read.
    Stalls(usize),
    /// The file is overwritten.
    Changes(usize),
    /// Tears one write, and ends no further job.
    Crashes(usize),
}

#[derive(Default)]
pub(super) struct Disk {
    pub(super) pieces: Vec<Hash>,
    pub(super) fault: Option<Fault>,
    pub(super) has_crashed: bool,
    /// Pieces that were read for peers.
    pub(super) reads: usize,
    pub(super) writes: usize,
    /// Pieces from peers that did not fit.
    pub(super) refusals: usize,
}

impl Disk {
    /// Returns `None` if the job never ends.
    pub(super) fn run(&mut self, Job { piece, action, .. }: Job) -> Option<Outcome> {
        let number = piece.number as usize;
        let is_intact = self.pieces.get(number) == Some(&piece.hash);
        match (action, self.fault) {
            _ if self.has_crashed => None,
            (Action::Read { .. }, Some(Fault::Stalls(after))) if self.reads >= after => None,
            (Action::Read { .. }, Some(Fault::Changes(after))) if self.reads >= after => Some(Outcome::Wrong),
            (Action::Read { header }, Some(Fault::Corrupts(after))) if self.reads >= after => {
                Some(self.read(&header, &GARBAGE))
            }
            (Action::Read { .. } | Action::Check, _) if !is_intact => Some(Outcome::Wrong),
            (Action::Read { header }, _) => Some(self.read(&header, &piece.hash)),
            (Action::Check, _) => Some(Outcome::Good),
            (Action::Write(bytes), _) if !bytes.starts_with(&piece.hash) => {
                self.refusals += 1;
                Some(Outcome::Wrong)
            }
            (Action::Write(_), fault) => {
                self.has_crashed = matches!(fault, Some(Fault::Crashes(after)) if self.writes == after);
                self.pieces.resize(piece.layout.pieces() as usize, GARBAGE);
                self.pieces[number] = if self.has_crashed { GARBAGE } else { piece.hash };
                self.writes += 1;
                (!self.has_crashed).then_some(Outcome::Good)
            }
        }
    }

    fn read(&mut self, header: &[u8], piece: &Hash) -> Outcome {
        self.reads += 1;
        Outcome::Read([header, piece, MARK].concat().into())
    }
}
