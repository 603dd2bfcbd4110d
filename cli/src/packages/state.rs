//! The file in which a node remembers its registries.

use std::collections::BTreeMap;

use septa_core::{Multiaddr, PeerId};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Home;
use crate::{escape, failure::Failure, small_file, whole_file};

const VERSION: u64 = 1;
/// Maximum length of the file, in bytes. It holds the longest addresses for all registries.
const MAX_LEN: usize = 256 << 10;

#[derive(Clone, PartialEq, Default, Serialize, Deserialize)]
pub(super) struct State {
    /// The port of the last run. Using it again keeps a printed address valid.
    pub(super) port: Option<u16>,
    /// The last `--keep`. Without it, the node of a command would cut a mirror's store down to the default.
    pub(super) keep: Option<u64>,
    /// The followed registries with the addresses given for them, the latest first.
    pub(super) registries: BTreeMap<PeerId, Vec<Multiaddr>>,
}

impl State {
    pub(super) fn read(home: &Home) -> Result<Self, Failure> {
        let path = home.state();
        whole_file::remove_leftover(&path);
        if !path.exists() {
            return Ok(Self::default());
        }
        let hint = "move it away and run septa follow again, with the key of each registry";
        let damaged = |error: serde_json::Error| {
            Failure::new(format_args!("{} is damaged: {}", path.display(), escape::excerpt(error)), hint)
        };
        let text = small_file::read_text(&path, MAX_LEN).map_err(|failure| failure.with_hint(hint))?;
        let json: Value = serde_json::from_str(&text).map_err(damaged)?;
        if json["version"].as_u64() > Some(VERSION) {
            return Err(Failure::newer_format(&path));
        }
        serde_json::from_value(json).map_err(damaged)
    }

    /// Changes the state and its file, or neither.
    pub(super) fn change(&mut self, home: &Home, change: impl FnOnce(&mut Self)) -> Result<(), Failure> {
        let mut changed = self.clone();
        change(&mut changed);
        if changed != *self {
            let mut json = json!(changed);
            json["version"] = VERSION.into();
            whole_file::replace(&home.state(), &format!("{json:#}\n"))?;
            *self = changed;
        }
        Ok(())
    }
}
