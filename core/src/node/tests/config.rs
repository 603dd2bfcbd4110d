//! Which limits cannot work.

use alloc::string::String;
use core::time::Duration;
use std::{string::ToString, vec::Vec};

use crate::node::Config;

fn wrong(config: Config) -> Vec<String> {
    config.validate().err().map(|errors| errors.iter().map(String::from).collect()).unwrap_or_default()
}

#[test]
fn everything_that_is_wrong_is_said_at_once() {
    assert!(wrong(Config::default()).is_empty());
    let config = Config {
        transient_attempts: 0,
        max_dials: 0,
        max_per_peer: 1,
        low_watermark: 901,
        settle_timeout: Duration::from_millis(999),
        ..Config::default()
    };
    let errors = config.validate().unwrap_err().to_string();
    for name in ["transient_attempts", "max_dials", "max_per_peer", "low_watermark", "settle_timeout"] {
        assert!(errors.contains(name), "{name}: {errors}");
    }
    assert_eq!(wrong(config).len(), 5);
}

#[test]
fn the_side_that_does_not_decide_waits_at_least_as_long_as_the_other_asks() {
    let config = |millis| Config { settle_timeout: Duration::from_millis(millis), ..Config::default() };
    assert!(wrong(config(1000)).is_empty());
    assert_eq!(wrong(config(999)), ["1 s must not be more than settle_timeout"]);
}

#[test]
fn only_a_large_cluster_raises_the_limits() {
    assert_eq!(Config::for_cluster(64), Config::default());

    for members in [65, 1024] {
        let config = Config::for_cluster(members);
        assert_eq!(config.validate(), Ok(()));
        assert!(config.low_watermark > members && config.max_inbound > members);
        assert!(config.max_per_prefix > u32::try_from(members).unwrap());
        assert!(config.handshake_rates.prefix.burst < config.handshake_rates.overall.burst);
    }
    assert_eq!(Config::for_cluster(usize::MAX).validate(), Ok(()));
}
