//! The period in which a certificate is valid (RFC 5280, section 4.1.2.5).

use core::time::Duration;

use super::der::{GENERALIZED_TIME, Reader, UTC_TIME};
use crate::tls::CertificateError::{self, Expired, Malformed, NotValidYet};

/// The first and the last valid second, counted from 1970.
pub(super) struct Validity(pub(super) i64, pub(super) i64);

impl Validity {
    pub(super) fn read(content: &[u8]) -> Result<Self, CertificateError> {
        let mut times = Reader(content);
        let validity = Self(time(&mut times)?, time(&mut times)?);
        if times.0.is_empty() { Ok(validity) } else { Err(Malformed) }
    }

    pub(super) fn check(&self, unix_time: Duration) -> Result<(), CertificateError> {
        match i64::try_from(unix_time.as_secs()).unwrap_or(i64::MAX) {
            now if now < self.0 => Err(NotValidYet),
            now if now > self.1 => Err(Expired),
            _ => Ok(()),
        }
    }
}

/// Reads `YYMMDDHHMMSSZ` or `YYYYMMDDHHMMSSZ`.
#[expect(clippy::arithmetic_side_effects, reason = "every number has at most four digits")]
fn time(reader: &mut Reader<'_>) -> Result<i64, CertificateError> {
    let is_short = reader.next_is(UTC_TIME);
    let text = reader.content(if is_short { UTC_TIME } else { GENERALIZED_TIME })?;
    let digits = text.strip_suffix(b"Z").filter(|digits| digits.iter().all(u8::is_ascii_digit)).ok_or(Malformed)?;
    let number = |digits: &[u8]| digits.iter().fold(0, |number, digit| number * 10 + i64::from(digit - b'0'));
    let (year, rest) = digits.split_last_chunk::<10>().ok_or(Malformed)?;
    let year = match (is_short, year) {
        (true, [..b'5', _]) => 2000 + number(year),
        (true, [_, _]) => 1900 + number(year),
        (false, [_, _, _, _]) => number(year),
        _ => return Err(Malformed),
    };
    let [month, day, hour, minute, second] = [0, 2, 4, 6, 8].map(|at| rest.get(at..at + 2).map_or(0, number));
    let first_day = days_until(year, month);
    let is_date = (1..=12).contains(&month) && (1..=days_until(year, month + 1) - first_day).contains(&day);
    if !is_date || hour > 23 || minute > 59 || second > 59 {
        return Err(Malformed);
    }
    Ok((((first_day + day - 1) * 24 + hour) * 60 + minute) * 60 + second)
}

/// Days from 1970-01-01 to the first day of `month`. Month 13 is January of the next year.
#[expect(clippy::arithmetic_side_effects, reason = "every number has at most four digits")]
fn days_until(year: i64, month: i64) -> i64 {
    const FROM_MARCH_OF_YEAR_0_TO_1970: i64 = 719_468;
    // In a year that starts in March the leap day comes last, and every five months have 153 days.
    let (year, month) = if month < 3 { (year - 1, month + 9) } else { (year, month - 3) };
    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    year * 365 + leap_days + (153 * month + 2) / 5 - FROM_MARCH_OF_YEAR_0_TO_1970
}
