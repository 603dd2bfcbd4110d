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

/// Seconds per unit. A unit that is the suffix of another comes after it.
const TIMES: [(&str, f64); 4] = [("ms", 1e-3), ("s", 1.0), ("m", 60.0), ("h", 3600.0)];

/// Parses a number of bytes, such as `1000`, `64k`, `1.5G` or `16MiB`. Fractions of a byte are dropped.
pub(crate) fn bytes(text: &str) -> Result<u64, String> {
    let lower = text.to_ascii_lowercase();
    let with_unit = SIZES.iter().find_map(|(name, unit)| Some((lower.strip_suffix(name)?, *unit)));
    let (number, unit) = with_unit.unwrap_or((&lower, 1));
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

/// Parses a time such as `5s`, `200ms`, `2m` or `1h`; a plain number is in seconds.
pub(crate) fn seconds(text: &str) -> Result<Duration, String> {
    duration(text, 1.0).ok_or_else(|| "write a number of seconds, or a time such as 200ms, 5s, 2m or 1h".to_owned())
}

/// Works like [`seconds`], but a plain number is in minutes.
pub(super) fn minutes(text: &str) -> Result<Duration, String> {
    duration(text, 60.0).ok_or_else(|| "write a number of minutes, or a time such as 90s, 5m or 1h".to_owned())
}

fn duration(text: &str, plain: f64) -> Option<Duration> {
    let with_unit = TIMES.iter().find_map(|(name, unit)| Some((text.strip_suffix(name)?, *unit)));
    let (number, unit) = with_unit.unwrap_or((text, plain));
    Duration::try_from_secs_f64(number.parse::<f64>().ok()? * unit).ok()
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
            "1 k",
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
        assert_eq!(seconds("1h"), Ok(Duration::from_secs(3600)));
        assert_eq!(minutes("1.5"), Ok(Duration::from_secs(90)));
        assert_eq!(minutes("30s"), Ok(Duration::from_secs(30)));
        for text in ["", "s", "-1", "-5s", "inf", "nan", "infs", "5 s", "5x", "1h30m", "1e300h"] {
            assert!(seconds(text).is_err() && minutes(text).is_err(), "{text}");
        }
    }
}
