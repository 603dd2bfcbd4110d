//! Valid and invalid configurations.

use alloc::{
    string::{String, ToString},
    vec::Vec,
};

use crate::{
    channel::{Config, MAX_MESSAGE_LEN, Watermarks},
    requests::rpc,
};

const LOW_MESSAGES: &str = "watermarks.low_messages must be less than watermarks.high_messages";
const LOW_BYTES: &str = "watermarks.low_bytes must be less than watermarks.high_bytes";
const TOO_LONG: &str = "max_message_len must be at most 64 MiB";

fn errors(config: &Config) -> Vec<String> {
    config.validate().err().map(|errors| errors.iter().map(String::from).collect()).unwrap_or_default()
}

#[test]
fn the_defaults_are_valid() {
    assert_eq!(Config::default().validate(), Ok(()));
    assert_eq!(rpc::Config::default().validate(), Ok(()));
}

#[test]
fn each_limit_is_allowed_up_to_its_bound() {
    type Change = fn(&mut Config);
    let table: [(Change, Option<&str>); 12] = [
        (|c| c.max_message_len = 1, None),
        (|c| c.max_message_len = 0, Some("max_message_len must not be zero")),
        (|c| c.max_message_len = MAX_MESSAGE_LEN, None),
        (|c| c.max_message_len = MAX_MESSAGE_LEN + 1, Some(TOO_LONG)),
        (|c| c.max_waiting = 0, Some("max_waiting must not be zero")),
        (|c| c.max_received_messages = 0, Some("max_received_messages must not be zero")),
        (|c| c.max_received_bytes = 0, Some("max_received_bytes must not be zero")),
        (|c| c.watermarks.low_messages = c.watermarks.high_messages, Some(LOW_MESSAGES)),
        (|c| c.watermarks.low_messages = c.watermarks.high_messages - 1, None),
        (|c| c.watermarks.low_bytes = c.watermarks.high_bytes, Some(LOW_BYTES)),
        (|c| c.watermarks.low_bytes = c.watermarks.high_bytes - 1, None),
        (|c| c.watermarks = Watermarks { high_messages: 1, low_messages: 0, high_bytes: 1, low_bytes: 0 }, None),
    ];
    for (row, (change, error)) in table.into_iter().enumerate() {
        let mut config = Config::default();
        change(&mut config);
        assert_eq!(errors(&config), Vec::from_iter(error), "row {row}");
    }
}

#[test]
fn all_that_is_wrong_is_reported_at_once() {
    let zero = Watermarks { high_messages: 0, low_messages: 0, high_bytes: 0, low_bytes: 0 };
    let config = Config { max_waiting: 0, max_message_len: usize::MAX, watermarks: zero, ..Config::default() };
    let waiting = "max_waiting must not be zero";
    assert_eq!(errors(&config), [waiting, TOO_LONG, LOW_MESSAGES, LOW_BYTES]);
    assert_eq!(
        config.validate().unwrap_err().to_string(),
        "max_waiting must not be zero; max_message_len must be at most 64 MiB; \
         watermarks.low_messages must be less than watermarks.high_messages; \
         watermarks.low_bytes must be less than watermarks.high_bytes",
    );
    let config = rpc::Config {
        max_message_len: 0,
        max_pending: 0,
        max_answering: 0,
        max_held: 0,
        max_held_bytes: 0,
        max_waiting: 0,
        watermarks: zero,
    };
    assert_eq!(config.validate().unwrap_err().iter().count(), 8);
}
