//! When a listener's certificate chain is valid, and when to warn of its end.

use std::time::Duration;

use septa_core::{node::WallTime, tls::ChainEntry};

const HOUR: u64 = 60 * 60;
const DAY: u64 = 24 * HOUR;
/// How long before an expiry the warning comes.
const NOTICE: Duration = Duration::from_secs(14 * DAY);

/// The dates of a chain.
pub(super) struct Expiry(Vec<Period>);

/// The dates of one certificate.
struct Period {
    name: String,
    remedy: &'static str,
    not_before: WallTime,
    not_after: WallTime,
    /// True for the server's certificate and its issuer. A dialer can have a root that makes the others needless.
    is_required: bool,
    has_warned: bool,
}

impl Expiry {
    pub(super) fn new(chain: &[ChainEntry<'_>], file: &str) -> Self {
        let mut periods = Vec::new();
        for (number, entry) in (1..).zip(chain) {
            let is_leaf = number == 1;
            // Dialers use their own copy of a root, and any valid copy of an intermediate.
            let is_replaced = chain.iter().any(|it| it.subject == entry.subject && it.not_after > entry.not_after);
            if !is_leaf && (entry.subject == entry.issuer || is_replaced) {
                continue;
            }

            let (name, remedy) = if is_leaf {
                (format!("the certificate in {file}"), "renew it")
            } else {
                (
                    format!("the intermediate certificate at position {number} in {file}"),
                    "get the authority's current chain",
                )
            };
            let ChainEntry { not_before, not_after, subject, .. } = *entry;
            let is_required = is_leaf || chain.first().is_some_and(|leaf| leaf.issuer == subject);
            periods.push(Period { name, remedy, not_before, not_after, is_required, has_warned: false });
        }
        Self(periods)
    }

    /// Returns the time until dialers refuse the chain, or why they do now.
    pub(super) fn time_left(&self, now: WallTime) -> Result<Duration, String> {
        let mut left = Duration::MAX;
        for Period { name, remedy, not_before, not_after, .. } in self.0.iter().filter(|it| it.is_required) {
            if now > *not_after {
                return Err(format!("{name} has expired; {remedy}, or check this machine's clock"));
            }
            if now < *not_before {
                return Err(format!("{name} is not valid yet; wait for its start, or check this machine's clock"));
            }
            left = left.min(not_after.saturating_duration_since(now));
        }
        Ok(left)
    }

    /// Returns a warning of a near expiry, once for each certificate.
    ///
    /// If the chain `is_renewal`, a short life is routine. ACME clients renew when a third of it is left.
    pub(super) fn poll_warning(&mut self, now: WallTime, is_renewal: bool) -> Option<String> {
        for period in self.0.iter_mut().filter(|it| !it.has_warned) {
            let life = period.not_after.saturating_duration_since(period.not_before);
            let notice = if is_renewal { NOTICE.min(life / 4) } else { NOTICE };
            let left = period.not_after.saturating_duration_since(now);
            if left > notice {
                continue;
            }

            period.has_warned = true;
            let when = match left.as_secs() {
                _ if now > period.not_after => "has expired, so some dialers may fail".to_owned(),
                ..=HOUR => "expires within an hour".to_owned(),
                seconds if seconds <= 2 * DAY => format!("expires within {} hours", seconds.div_ceil(HOUR)),
                seconds => format!("expires within {} days", seconds.div_ceil(DAY)),
            };
            return Some(format!("{} {when}; {}", period.name, period.remedy));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn day(number: i64) -> WallTime {
        WallTime::from_secs(number * 86_400)
    }

    /// Takes the subject, the issuer and the last day of certificates that start on day 0.
    fn chain(entries: &[(&str, &str, i64)]) -> Expiry {
        let entries = entries.iter().map(|(subject, issuer, last)| ChainEntry {
            issuer: issuer.as_bytes(),
            subject: subject.as_bytes(),
            not_before: day(0),
            not_after: day(*last),
        });
        Expiry::new(&Vec::from_iter(entries), "FILE")
    }

    #[test]
    fn a_chain_fails_outside_the_dates_of_the_leaf_or_its_issuer() {
        let expiry = chain(&[("leaf", "issuer", 90), ("issuer", "root", 50)]);
        assert_eq!(expiry.time_left(day(49)), Ok(Duration::from_secs(DAY)));
        for (now, cause) in [(-1, "not valid yet"), (51, "position 2 in FILE has expired"), (91, "expired; renew it")] {
            assert!(expiry.time_left(day(now)).unwrap_err().contains(cause), "{cause}");
        }
    }

    #[test]
    fn a_certificate_that_dialers_can_do_without_does_not_fail_the_chain() {
        for (expired, warns) in
            [(("root", "root", 1), false), (("issuer", "root", 1), false), (("root", "old", 1), true)]
        {
            let mut expiry = chain(&[("leaf", "issuer", 90), expired, ("issuer", "root", 900)]);
            let warning = expiry.poll_warning(day(2), false);
            assert!(expiry.time_left(day(2)).is_ok());
            assert_eq!(warning.is_some(), warns, "{expired:?}");
        }
    }

    #[test]
    fn one_warning_comes_ahead_but_not_before_a_routine_renewal() {
        for (life, is_renewal, left) in
            [(90, false, "14 days"), (90, true, "14 days"), (6, false, "6 days"), (6, true, "24 hours")]
        {
            let mut expiry = chain(&[("leaf", "leaf", life)]);
            let mut warnings = Vec::new();
            for now in 0..life {
                warnings.extend(expiry.poll_warning(day(now), is_renewal));
            }
            assert_eq!(warnings, [format!("the certificate in FILE expires within {left}; renew it")]);
        }
    }
}
