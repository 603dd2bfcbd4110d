//! Parses and formats the values in a plan.

use std::{fmt, num::NonZeroU32, str::SplitWhitespace, time::Duration};

use crate::{Cut, LinkOptions, ids::MAX_HOSTS};

/// The remaining words of a line.
pub(super) struct Words<'t>(SplitWhitespace<'t>);

impl<'t> Words<'t> {
    pub(super) fn new(line: &'t str) -> Self {
        Self(line.split_whitespace())
    }

    pub(super) fn next(&mut self, expected: impl fmt::Display) -> Result<&'t str, String> {
        self.0.next().ok_or_else(|| format!("unexpected end of line; expected {expected}"))
    }

    /// Consumes `word` and returns true if it comes next.
    pub(super) fn skip(&mut self, word: &str) -> bool {
        let is_next = self.0.clone().next() == Some(word);
        if is_next {
            self.0.next();
        }
        is_next
    }

    /// Whether the next word begins with `start`.
    pub(super) fn is_at(&self, start: &str) -> bool {
        self.0.clone().next().is_some_and(|word| word.starts_with(start))
    }

    pub(super) fn remaining(&mut self) -> impl Iterator<Item = &'t str> {
        self.0.by_ref()
    }

    /// Consumes the remaining words, and joins them without spaces.
    pub(super) fn rest(&mut self) -> String {
        self.0.by_ref().collect()
    }

    pub(super) fn number(&mut self) -> Result<u64, String> {
        number(self.next("a number")?)
    }

    pub(super) fn host(&mut self) -> Result<NonZeroU32, String> {
        host(self.next("the number of a host")?)
    }

    /// Parses two hosts separated by `between`, such as `1>2`.
    pub(super) fn hosts(&mut self, between: char) -> Result<(NonZeroU32, NonZeroU32), String> {
        let word = self.next(format_args!("two hosts, such as '1{between}2'"))?;
        let (from, to) =
            word.split_once(between).ok_or_else(|| format!("'{word}' does not have the form '1{between}2'"))?;
        match (host(from)?, host(to)?) {
            (from, to) if from == to => Err(format!("'{word}' names the same host twice")),
            hosts => Ok(hosts),
        }
    }

    pub(super) fn duration(&mut self) -> Result<Duration, String> {
        duration(self.next("a duration, such as 1.5s")?)
    }

    /// Parses `name=value` and returns the value.
    pub(super) fn named(&mut self, name: &str) -> Result<&'t str, String> {
        let word = self.next(format_args!("'{name}=...'"))?;
        let value = word.strip_prefix(name).and_then(|rest| rest.strip_prefix('='));
        value.ok_or_else(|| format!("'{word}' does not have the form '{name}=...'"))
    }

    pub(super) fn one_of<T: Copy>(&mut self, choices: &[(&str, T)]) -> Result<T, String> {
        let names = Vec::from_iter(choices.iter().map(|(name, _)| *name)).join(", ");
        let word = self.next(format_args!("one of {names}"))?;
        let chosen = choices.iter().find(|(name, _)| *name == word);
        chosen.map(|(_, choice)| *choice).ok_or_else(|| format!("'{word}' is not one of {names}"))
    }

    pub(super) fn end(mut self) -> Result<(), String> {
        self.0.next().map_or(Ok(()), |word| Err(format!("unexpected extra word '{word}'")))
    }
}

/// Returns the name of a choice.
pub(super) fn name_of<T: Copy + PartialEq>(choices: &[(&'static str, T)], choice: T) -> &'static str {
    choices.iter().find(|(_, other)| *other == choice).map_or("", |(name, _)| name)
}

pub(super) fn number(word: &str) -> Result<u64, String> {
    word.parse().map_err(|_| format!("'{word}' is not a whole number"))
}

pub(super) fn nodes(number: u64) -> Result<u32, String> {
    let nodes = u32::try_from(number).ok().filter(|nodes| (1..=MAX_HOSTS).contains(nodes));
    nodes.ok_or_else(|| format!("the number of nodes must be from 1 to {MAX_HOSTS}, not {number}"))
}

pub(super) fn host(word: &str) -> Result<NonZeroU32, String> {
    word.parse().map_err(|_| format!("'{word}' is not a host number; hosts are numbered from 1"))
}

const UNITS: [(&str, u64); 4] = [("ns", 1), ("us", 1_000), ("ms", 1_000_000), ("s", 1_000_000_000)];

/// Parses a decimal number and a unit exactly. Rejects digits finer than a nanosecond.
pub(super) fn duration(word: &str) -> Result<Duration, String> {
    let wrong = || format!("'{word}' is not a duration such as 1.5s, 20ms, 3us or 7ns");
    let (digits, unit) = UNITS
        .iter()
        .find_map(|(unit, nanos)| Some((word.strip_suffix(unit)?, *nanos)))
        .filter(|(digits, _)| digits.ends_with(|last: char| last.is_ascii_digit()))
        .ok_or_else(wrong)?;
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let whole: u64 = whole.parse().map_err(|_| wrong())?;
    let mut nanos = whole.checked_mul(unit).ok_or_else(wrong)?;
    let mut place = unit;
    for digit in fraction.bytes() {
        place /= 10;
        if place == 0 || !digit.is_ascii_digit() {
            return Err(wrong());
        }
        nanos = nanos.checked_add(u64::from(digit - b'0') * place).ok_or_else(wrong)?;
    }
    Ok(Duration::from_nanos(nanos))
}

/// Displays a value in plan syntax.
pub(super) struct Written<T>(pub(super) T);

impl fmt::Display for Written<Duration> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nanos = u64::try_from(self.0.as_nanos()).unwrap_or(u64::MAX);
        // Use the largest unit in which the value is at least 1.
        let (unit, size) = UNITS.into_iter().rev().find(|(_, size)| nanos >= *size).unwrap_or(("s", 1_000_000_000));
        let (whole, rest) = (nanos / size, nanos % size);
        if rest == 0 {
            return write!(f, "{whole}{unit}");
        }
        let width = size.ilog10() as usize;
        let fraction = format!("{rest:0width$}");
        write!(f, "{whole}.{}{unit}", fraction.trim_end_matches('0'))
    }
}

impl fmt::Display for Written<Cut> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Cut::Whole => f.write_str("whole"),
            Cut::Fixed(bytes) => write!(f, "{bytes}"),
            Cut::Random(bytes) => write!(f, "random:{bytes}"),
        }
    }
}

/// Writes only the options that differ from their defaults.
impl fmt::Display for Written<&LinkOptions> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (link, default) = (self.0, LinkOptions::default());
        if link.capacity != default.capacity {
            write!(f, " capacity={}", link.capacity)?;
        }
        if link.latency != default.latency {
            write!(f, " latency={}", Written(link.latency))?;
        }
        if link.jitter != default.jitter {
            write!(f, " jitter={}", Written(link.jitter))?;
        }
        if let Some(bandwidth) = link.bandwidth {
            write!(f, " bandwidth={bandwidth}")?;
        }
        if link.read_cut != default.read_cut {
            write!(f, " read={}", Written(link.read_cut))?;
        }
        if link.write_cut != default.write_cut {
            write!(f, " write={}", Written(link.write_cut))?;
        }
        if let Some(bytes) = link.reset_after {
            write!(f, " reset_after={bytes}")?;
        }
        Ok(())
    }
}

pub(super) fn read_link(words: &mut Words<'_>) -> Result<LinkOptions, String> {
    let mut link = LinkOptions::default();
    for word in words.0.by_ref() {
        let (name, value) =
            word.split_once('=').ok_or_else(|| format!("'{word}' does not have the form 'name=value'"))?;
        match name {
            "capacity" => link.capacity = size(value)?,
            "latency" => link.latency = duration(value)?,
            "jitter" => link.jitter = duration(value)?,
            "bandwidth" => link.bandwidth = Some(number(value)?),
            "read" => link.read_cut = cut(value)?,
            "write" => link.write_cut = cut(value)?,
            "reset_after" => link.reset_after = Some(number(value)?),
            _ => return Err(format!("unknown link option '{name}'")),
        }
    }
    Ok(link)
}

fn size(word: &str) -> Result<usize, String> {
    usize::try_from(number(word)?).map_err(|_| format!("'{word}' is too large"))
}

fn cut(word: &str) -> Result<Cut, String> {
    match word.strip_prefix("random:") {
        Some(bytes) => Ok(Cut::Random(size(bytes)?)),
        None if word == "whole" => Ok(Cut::Whole),
        None => Ok(Cut::Fixed(size(word)?)),
    }
}
