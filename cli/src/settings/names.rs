//! Finds a setting by the names that people write.

use crate::args::{SETTINGS, Setting};

/// Returns the setting with this name. Case is ignored, `_` stands for `-`, and a list can be in the plural.
pub(super) fn find(name: &str) -> Option<&'static Setting> {
    let name = normalized(name);
    SETTINGS
        .iter()
        .find(|setting| setting.name == name || setting.is_list && name.strip_suffix('s') == Some(setting.name))
}

/// Returns what to try instead of an unknown name. `spell` writes a setting's name as the layer does.
pub(super) fn hint(unknown: &str, spell: fn(&str) -> String) -> String {
    let unknown = normalized(unknown);
    let scores = SETTINGS.iter().map(|setting| (strsim::jaro_winkler(&unknown, setting.name), setting.name));
    match scores.max_by(|a, b| a.0.total_cmp(&b.0)) {
        Some((score, name)) if score > 0.8 => format!("did you mean {}?", spell(name)),
        _ => "septa node --help lists them".to_owned(),
    }
}

fn normalized(name: &str) -> String {
    name.to_ascii_lowercase().replace('_', "-")
}
