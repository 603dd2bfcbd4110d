//! Faults that strike at one call on a file, and their text.

use std::{fmt, num::NonZeroU32};

use serde::{Deserialize, Serialize};

use super::{
    named::{NamedText, quoted},
    text::{Words, name_of},
};

const OPERATIONS: [(&str, Operation); 8] = [
    ("read", Operation::Read),
    ("write", Operation::Write),
    ("resize", Operation::Resize),
    ("sync", Operation::Sync),
    ("create", Operation::Create),
    ("link", Operation::Link),
    ("rename", Operation::Rename),
    ("remove", Operation::Remove),
];
const ERRORS: [(&str, DiskError); 2] = [("eio", DiskError::Io), ("enospc", DiskError::NoSpace)];

/// A call on a file, and what strikes at it. To create one, parse a [`Plan`](super::Plan).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CallFault {
    pub(crate) call: Call,
    pub(crate) effect: Effect,
}

/// Selects one call of a host.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Call {
    pub(crate) operation: Operation,
    /// Counts from 1, among the calls with this operation and file.
    pub(crate) number: u32,
    /// The number of earlier starts of the program. Without it, calls count from the time of the fault.
    pub(crate) start: Option<u32>,
    /// The path, in quotes.
    file: Option<NamedText>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub(crate) enum Operation {
    Read,
    Write,
    Resize,
    Sync,
    Create,
    Link,
    Rename,
    Remove,
}

/// A program stops only in a sync or while it waits. Elsewhere, a killed thread could keep a lock in a static from all
/// later starts. [`Keeps::First`] gives the states that an earlier stop would leave.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Effect {
    /// Stops the host before this sync takes effect.
    StopAt(Stop),
    /// Stops the host at the next sync, or soon if there is none.
    StopAfter(Stop),
    Error(DiskError),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Stop {
    PowerLoss(Keeps),
    Kill,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum DiskError {
    Io,
    NoSpace,
}

/// The unsynced changes that survive a power loss. They count from 1, and a higher number than they have wraps around.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Keeps {
    All,
    None,
    First(u32),
    AllBut(u32),
    Only(u32),
    /// All, but only the first half of this one.
    Head(u32),
    /// All, but only the second half of this one.
    Tail(u32),
    /// From this one on, a write only makes its file longer.
    ZerosFrom(u32),
}

impl Call {
    pub(crate) fn of_any_file(operation: Operation, number: u32, start: Option<u32>) -> Self {
        Self { operation, number, start, file: None }
    }

    pub(crate) fn exact(operation: Operation, number: u32, start: u32, file: &str) -> Self {
        Self { operation, number, start: Some(start), file: Some(NamedText::new(quoted(file))) }
    }

    /// Whether it comes from a search, which also strikes before a test has started its faults.
    pub(crate) fn is_exact(&self) -> bool {
        self.start.is_some() && self.file.is_some()
    }

    pub(crate) fn counts(&self, operation: Operation, start: u32, file: &str) -> bool {
        self.operation == operation
            && self.start.is_none_or(|wanted| wanted == start)
            && self.file.is_none_or(|wanted| wanted.0 == quoted(file))
    }
}

impl CallFault {
    /// Parses the words after the host of `power-loss`, `kill` or `disk-error`.
    pub(super) fn read(verb: &str, words: &mut Words<'_>) -> Result<Self, String> {
        let error = if verb == "disk-error" { Some(words.one_of(&ERRORS)?) } else { None };
        let is_after = error.is_none() && words.is_at("after-call");
        let (operation, number) = read_call(words.named(if is_after { "after-call" } else { "call" })?)?;
        let start = if words.is_at("start") { Some(read_count(words.named("start")?, 0)?) } else { None };

        let stop = if verb == "power-loss" { Stop::PowerLoss(Keeps::read(words.named("keeps")?)?) } else { Stop::Kill };
        let effect = match error {
            Some(error) => Effect::Error(error),
            None if is_after => Effect::StopAfter(stop),
            None if operation == Operation::Sync => Effect::StopAt(stop),
            None => return Err("a program stops only within a sync; use 'after-call=' for other calls".to_owned()),
        };

        let file = if words.is_at("file") { Some(read_file(words)?) } else { None };
        Ok(Self { call: Call { operation, number, start, file }, effect })
    }

    pub(super) fn write(&self, host: NonZeroU32, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Call { operation, number, start, file } = self.call;
        match self.effect {
            Effect::StopAt(Stop::Kill) | Effect::StopAfter(Stop::Kill) => write!(f, "kill {host}")?,
            Effect::StopAt(_) | Effect::StopAfter(_) => write!(f, "power-loss {host}")?,
            Effect::Error(error) => write!(f, "disk-error {host} {}", name_of(&ERRORS, error))?,
        }
        let name = if matches!(self.effect, Effect::StopAfter(_)) { "after-call" } else { "call" };
        write!(f, " {name}={}:{number}", name_of(&OPERATIONS, operation))?;
        if let Some(start) = start {
            write!(f, " start={start}")?;
        }
        if let Effect::StopAt(Stop::PowerLoss(keeps)) | Effect::StopAfter(Stop::PowerLoss(keeps)) = self.effect {
            write!(f, " keeps={keeps}")?;
        }
        file.map_or(Ok(()), |file| write!(f, " file={file}"))
    }
}

fn read_call(word: &str) -> Result<(Operation, u32), String> {
    let (name, number) = word.split_once(':').ok_or_else(|| format!("'{word}' does not have the form 'sync:3'"))?;
    Ok((Words::new(name).one_of(&OPERATIONS)?, read_count(number, 1)?))
}

fn read_count(word: &str, least: u32) -> Result<u32, String> {
    word.parse()
        .ok()
        .filter(|count| *count >= least)
        .ok_or_else(|| format!("'{word}' is no whole number from {least} on"))
}

fn read_file(words: &mut Words<'_>) -> Result<NamedText, String> {
    let mut parts = vec![words.named("file")?];
    parts.extend(words.remaining());
    let text = parts.join(" ");
    if text.len() < 2 || !text.starts_with('"') || !text.ends_with('"') {
        return Err(format!("the file {text} must be in quotes"));
    }
    Ok(NamedText::new(text))
}

impl Keeps {
    fn read(word: &str) -> Result<Self, String> {
        let (name, number) = word.split_once(':').unwrap_or((word, ""));
        let number = || read_count(number, 1);
        Ok(match name {
            "all" if word == name => Self::All,
            "none" if word == name => Self::None,
            "first" => Self::First(number()?),
            "all-but" => Self::AllBut(number()?),
            "only" => Self::Only(number()?),
            "head" => Self::Head(number()?),
            "tail" => Self::Tail(number()?),
            "zeros-from" => Self::ZerosFrom(number()?),
            _ => {
                let forms = "all, none, first:N, all-but:N, only:N, head:N, tail:N, zeros-from:N";
                return Err(format!("'{word}' is not one of {forms}"));
            }
        })
    }
}

impl fmt::Display for Keeps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all"),
            Self::None => f.write_str("none"),
            Self::First(number) => write!(f, "first:{number}"),
            Self::AllBut(number) => write!(f, "all-but:{number}"),
            Self::Only(number) => write!(f, "only:{number}"),
            Self::Head(number) => write!(f, "head:{number}"),
            Self::Tail(number) => write!(f, "tail:{number}"),
            Self::ZerosFrom(number) => write!(f, "zeros-from:{number}"),
        }
    }
}
