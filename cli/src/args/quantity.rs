//! Parses sizes and times with units.

use std::time::Duration;

/// Bytes per unit. As in dd and head, a single letter is a power of 1024, and a letter with B a power of 1000.
const SIZES: [(&str, u64); 13] = [
    ("kib", 1 << 10),
    ("mib", 1 << 20),
    ("gib", 1 << 30),
    ("tib", 1 << 40),
    ("kb", 1_000),
    ("mb", 1_000_000),
    ("gb", 1_000_000_000),
    ("tb", 1_000_000_000_000),
    ("k", 1 << 10),
    ("m", 1 << 20),
    ("g", 1 << 30),
    ("t", 1 << 40),
    ("b", 1),
];

/// Seconds per unit, with its spellings. A spelling of three letters or more can be in the plural.
const TIMES: [(&[&str], f64); 7] = [
    (&["us", "µs"], 1e-6),
    (&["ms", "msec", "millisecond"], 1e-3),
    (&["s", "sec", "second"], 1.0),
    (&["m", "min", "minute"], 60.0),
    (&["h", "hr", "hrs", "hour"], 3600.0),
    (&["d", "day"], 86_400.0),
    (&["w", "week"], 604_800.0),
];

/// Parses a number of bytes, such as `1000`, `64k`, `1.5G` or `16MiB`. Fractions of a byte are dropped.
pub(crate) fn bytes(text: &str) -> Result<u64, String> {
    // People write "64 MB", and Kubernetes writes "64Mi".
    let lower = bare(text).replacen(' ', "", 1).to_ascii_lowercase();
    let lower = lower.strip_suffix('i').unwrap_or(&lower);
    let with_unit = SIZES.iter().find_map(|(name, unit)| Some((lower.strip_suffix(name)?, *unit)));
    let (number, unit) = with_unit.unwrap_or((lower, 1));
    exact(number, unit).ok_or_else(|| "write a number of bytes, such as 1000, 64k, 1.5G or 16MiB".to_owned())
}

/// Multiplies `number`, in decimal digits, by `unit`.
fn exact(number: &str, unit: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    // `parse` would accept a sign.
    let is_number = |digits: &str| !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number(whole) || !is_number(fraction) || (unit == 1 && number.contains('.')) {
        return None;
    }
    // Further digits amount to less than a byte.
    let fraction = &fraction[..fraction.len().min(15)];
    let scale = 10_u128.pow(u32::try_from(fraction.len()).ok()?);
    let part = fraction.parse::<u128>().ok()? * u128::from(unit) / scale;
    whole.parse::<u64>().ok()?.checked_mul(unit)?.checked_add(u64::try_from(part).ok()?)
}

/// Parses a time such as `5s`, `200ms`, `2 min` or `1h30m`; a plain number is in seconds.
pub(crate) fn seconds(text: &str) -> Result<Duration, String> {
    duration(text, 1.0)
        .ok_or_else(|| "write a number of seconds, or a time such as 200ms, 5s, 2m, 1h30m or 1d".to_owned())
}

/// Works like [`seconds`], but a plain number is in minutes.
pub(super) fn minutes(text: &str) -> Result<Duration, String> {
    duration(text, 60.0).ok_or_else(|| "write a number of minutes, or a time such as 90s, 5m or 1h30m".to_owned())
}

fn duration(text: &str, plain: f64) -> Option<Duration> {
    let mut rest = bare(text);
    if let Ok(number) = rest.parse::<f64>() {
        return Duration::try_from_secs_f64(number * plain).ok();
    }
    let mut sum = Duration::ZERO;
    loop {
        // No unit begins with the `e` of an exponent.
        let (number, tail) = rest.split_at(rest.find(|c: char| c.is_alphabetic() && !matches!(c, 'e' | 'E'))?);
        let (unit, tail) = tail.split_at(tail.find(|c: char| !c.is_alphabetic()).unwrap_or(tail.len()));
        let seconds = number.trim().parse::<f64>().ok()? * seconds_per(unit)?;
        (sum, rest) = (sum.checked_add(Duration::try_from_secs_f64(seconds).ok()?)?, tail);
        if rest.is_empty() {
            return Some(sum);
        }
    }
}

fn seconds_per(unit: &str) -> Option<f64> {
    let lower = unit.to_ascii_lowercase();
    let name = lower.strip_suffix('s').filter(|name| name.len() > 2).unwrap_or(&lower);
    // Other programs read `M` as months.
    TIMES.iter().find(|(names, _)| unit != "M" && names.contains(&name)).map(|(_, seconds)| *seconds)
}

/// Removes spaces and quotes. Docker's `--env-file` keeps the quotes around a value.
fn bare(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || matches!(c, '"' | '\''))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_units() {
        let sizes = [
            ("0", 0),
            ("1000", 1000),
            ("64k", 65_536),
            ("64K", 65_536),
            ("10M", 10 << 20),
            ("2g", 2 << 30),
            ("16MiB", 16 << 20),
            ("16mib", 16 << 20),
            ("16MB", 16_000_000),
            ("1kB", 1_000),
            ("1.5G", 3 << 29),
            ("0.1k", 102),
            ("1T", 1 << 40),
            ("12B", 12),
            ("1.5 GiB", 3 << 29),
            ("64Mi", 64 << 20),
            (" '10G' ", 10 << 30),
            ("17179869183.999999999999999999999G", u64::MAX),
        ];
        for (text, size) in sizes {
            assert_eq!(bytes(text), Ok(size), "{text}");
        }
        assert_eq!(bytes("17179869183G"), Ok(17_179_869_183 << 30));
        let bad = [
            "",
            "k",
            "-1",
            "+1",
            "0x10",
            "\u{661}",
            "1.5",
            "1.5B",
            ".5M",
            "1.M",
            "1.2.3M",
            "1e3",
            "M16",
            "1KiBB",
            "17179869184G",
            "18446744073709551616",
        ];
        for text in bad {
            assert!(bytes(text).is_err(), "{text}");
        }
    }

    #[test]
    fn times_have_units_and_plain_numbers_keep_theirs() {
        let times = [("5", 5_000), ("0.1", 100), ("1e1", 10_000), ("5s", 5_000), ("200ms", 200), ("1.5m", 90_000)];
        for (text, millis) in times {
            assert_eq!(seconds(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        for (texts, time) in [
            (&["1d", "1 day", "24H", "\"1d\"\n", "23h59m60s"][..], 86_400),
            (&["1h30m", "1h 30m", "1.5h", "1 hour 30 minutes", "90 min", "90mins", "5.4e3s", "+5400"], 5400),
            (&["2w", "2 weeks"], 14 * 86_400),
            (&["2 s", "2secs", "2000ms", "1s1000000µs"], 2),
        ] {
            texts.iter().for_each(|text| assert_eq!(seconds(text), Ok(Duration::from_secs(time)), "{text}"));
        }
        assert_eq!(minutes("1.5"), Ok(Duration::from_secs(90)));
        assert_eq!(minutes("30s"), Ok(Duration::from_secs(30)));
        for text in
            ["", "s", "-1", "-5s", "inf", "nan", "infs", "5x", "1h30", "1h-5m", "1M", "5mss", "1e300h", "1e19s1e19s"]
        {
            assert!(seconds(text).is_err() && minutes(text).is_err(), "{text}");
        }
    }
}
