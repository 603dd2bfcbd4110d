//! The steps of a run. A list of them replays it, and any step can be left out.

use alloc::vec::Vec;
use core::time::Duration;

use super::edit::Edit;
use crate::{
    machine::Failure,
    testing::fuzz::{
        input::Input,
        scripted_node::{PEERS, ScriptedNode},
    },
    varint,
};

/// An action of a peer, the application or the clock. Indices of streams and protocols wrap around.
#[derive(Clone, PartialEq)]
pub(crate) enum Step {
    Change {
        peer: usize,
        change: Change,
        is_event_lost: bool,
    },
    /// A peer opens a stream. It connects first if it has to, unless the stream strays onto an unknown connection.
    Open {
        peer: usize,
        is_stray: bool,
        protocol: usize,
    },
    /// The peers accept all proposals.
    Agree {
        protocol: usize,
    },
    /// If late, the deadlines on the way are handled only at the end.
    Wait {
        time: Duration,
        is_late: bool,
    },
    TakeEvents,
    Command {
        is_for_partner: bool,
        bytes: Vec<u8>,
    },
    End {
        stream: usize,
        how: Failure,
    },
    Read {
        stream: usize,
    },
    Write {
        stream: usize,
        bytes: Vec<u8>,
    },
    Send(Message),
    Behave {
        peer: usize,
        manner: Manner,
    },
    /// The application stops or resumes taking events.
    Busy(bool),
    Tamper(Tamper),
    /// The next two steps meet in one round.
    Hurry,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Change {
    Leave,
    BeginHandshake,
    Connect,
    /// The old connection stays open.
    Duplicate,
    ConnectWithoutIdentify,
}

/// A whole message. Its peer connects and opens a stream if it has to.
#[derive(Clone, PartialEq)]
pub(crate) struct Message {
    pub(crate) peer: usize,
    pub(crate) bytes: Vec<u8>,
    pub(crate) edits: Vec<Edit>,
    pub(crate) route: Route,
    pub(crate) protocol: usize,
    pub(crate) is_repaired: bool,
    /// Whether the peer finishes the stream afterwards.
    pub(crate) is_last: bool,
    pub(crate) times: usize,
    /// Where a search for leaks writes a counter into the message.
    pub(crate) counter_at: usize,
}

/// The stream that a message prefers.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Route {
    /// One that the peer has opened.
    Own,
    /// One that the machine has opened; the newest, or the oldest.
    Reply {
        is_newest: bool,
    },
    New,
}

/// How a peer treats the machine's dials and streams.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Manner {
    Prompt,
    NotReading,
    /// Answers neither dials nor proposals.
    Silent,
    Unreachable,
}

/// A fault for a later message between the machine and its partner.
#[derive(Clone, PartialEq)]
pub(crate) struct Tamper {
    pub(crate) is_to_partner: bool,
    /// Messages that pass first.
    pub(crate) skip: usize,
    pub(crate) fault: Fault,
}

#[derive(Clone, PartialEq)]
pub(crate) enum Fault {
    Drop,
    Repeat,
    /// The next message overtakes it.
    Delay,
    /// This earlier message comes first.
    Replay(usize),
    /// The bytes choose the mutations.
    Mutate(Vec<u8>),
}

impl Step {
    /// Reads a step in the format of `any_machine`, on which corpora depend. `captured` is the last output read.
    pub(crate) fn decode(operation: u8, input: &mut Input<'_>, node: &ScriptedNode, captured: &[u8]) -> Option<Self> {
        Some(match operation % 16 {
            0 => {
                let peer = input.below(PEERS);
                let change = match input.below(8) {
                    0 | 1 => Change::Leave,
                    2 => Change::BeginHandshake,
                    3 => Change::Duplicate,
                    7 => Change::ConnectWithoutIdentify,
                    _ => Change::Connect,
                };
                Self::Change { peer, change, is_event_lost: input.bool() }
            }
            1 | 2 => Self::Open { peer: input.below(PEERS), is_stray: input.below(8) == 7, protocol: input.below(256) },
            3 | 4 => Self::Agree { protocol: input.below(256) },
            5 => Self::Wait { time: Duration::from_millis(input.size() as u64 / 8), is_late: true },
            6 => Self::TakeEvents,
            7 | 8 => {
                let len = input.below(16);
                Self::Command { is_for_partner: false, bytes: input.bytes(len).to_vec() }
            }
            _ => {
                let stream = input.below(256);
                return (!node.streams.is_empty()).then(|| Self::on_stream(stream, input, captured));
            }
        })
    }

    fn on_stream(stream: usize, input: &mut Input<'_>, captured: &[u8]) -> Self {
        let mut bytes = Vec::new();
        match input.below(12) {
            0 => {
                return Self::End {
                    stream,
                    how: [Failure::Closed, Failure::Reset, Failure::Unsupported][input.below(3)],
                };
            }
            1..=3 => return Self::Read { stream },
            4..=6 => {
                bytes.extend_from_slice(captured);
                if let Some(byte) = bytes.get_mut(input.below(captured.len() * 2)) {
                    *byte = input.byte();
                }
            }
            kind => {
                let len = if kind == 11 { input.below(256) } else { input.below(24) };
                let body = input.bytes(len);
                if kind != 7 {
                    varint::encode_to(body.len() as u64, &mut bytes);
                }
                bytes.extend_from_slice(body);
            }
        }
        Self::Write { stream, bytes }
    }
}
