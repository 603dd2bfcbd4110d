//! Parses the options that choose the seeds of a test. The simulator and the fuzzer take the same ones.
//!
//! Each error is the form that the text must have.

use core::{ops::Range, time::Duration};

/// Parses one seed.
pub fn seed(text: &str) -> Result<u64, &'static str> {
    text.parse().map_err(|_| "a number")
}

/// Parses `A..B`, `A..=B`, `A..` and `..B`. The range must not be empty.
pub fn seeds(text: &str) -> Result<Range<u64>, &'static str> {
    range(text).filter(|seeds| !seeds.is_empty()).ok_or("a range such as 0..1000")
}

/// Parses `I/N`, the I-th of N equal parts of the seeds.
pub fn shard(text: &str) -> Result<(u64, u64), &'static str> {
    let numbers = text.split_once('/').and_then(|(index, count)| Some((index.parse().ok()?, count.parse().ok()?)));
    numbers.filter(|(index, count)| index < count).ok_or("I/N with I from 0 to N-1, such as 0/4")
}

/// Parses the minutes after which no further seed starts.
pub fn minutes(text: &str) -> Result<Duration, &'static str> {
    let as_seconds = text.parse::<f64>().ok().and_then(|number| Duration::try_from_secs_f64(number).ok());
    let time = as_seconds.and_then(|time| time.checked_mul(60));
    time.filter(|time| !time.is_zero()).ok_or("a number of minutes above 0")
}

fn range(text: &str) -> Option<Range<u64>> {
    let (start, end) = text.split_once("..")?;
    let number = |text: &str, default| if text.is_empty() { Some(default) } else { text.replace('_', "").parse().ok() };
    let end = match end.strip_prefix('=') {
        Some(last) => number(last, u64::MAX)?.saturating_add(1),
        None => number(end, u64::MAX)?,
    };
    Some(number(start, 0)?..end)
}
