//! The body of the fuzz target for settings.

use std::path::Path;

use super::file;
use crate::{
    args::{address, quantity},
    failure::Failure,
    fuzz::assert_short,
};

/// A line has at most one mistake, in few words. Only valid TOML has none, and then each key gives a setting.
///
/// Values are parsed as addresses and quantities, but never opened as paths.
pub(crate) fn settings_file(data: &[u8]) {
    let (text, mut mistakes) = (String::from_utf8_lossy(data), Vec::new());
    let entries = file::parse(Path::new("node.toml"), &text, &mut mistakes);
    assert!(mistakes.len() <= text.split('\n').count());
    if mistakes.is_empty() {
        assert_eq!(toml::de::DeTable::parse(&text).expect("it has no mistake").get_ref().len(), entries.len());
    }
    Failure::settings(mistakes).mistakes().iter().for_each(assert_short);
    for value in entries.iter().flat_map(|entry| &entry.values).map(|value| value.to_string_lossy()) {
        let _ = (quantity::bytes(&value), quantity::seconds(&value), address::to_listen_on_both(&value));
        if let Ok(seed) = address::of_seed(&value) {
            assert_eq!(address::of_seed(&seed.to_string()), Ok(seed), "a printed seed means the same");
        }
    }
}
