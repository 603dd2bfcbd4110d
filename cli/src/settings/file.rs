//! The TOML file of settings.

use std::{collections::BTreeMap, ffi::OsString, path::Path};

use toml::de::{DeTable, DeValue};

use super::names;
use crate::{args::Setting, failure::Failure, small_file, toml_limits};

/// Maximum length of the file, in bytes. Stops a wrong path, such as a log's, from filling memory.
pub(super) const MAX_LEN: usize = 64 << 10;

/// A setting in the file.
pub(super) struct Entry {
    pub(super) name: &'static str,
    /// The file, the line and the key.
    pub(super) origin: String,
    /// Empty if the setting has a mistake.
    pub(super) values: Vec<OsString>,
}

/// Returns the text of the file.
pub(super) fn read(path: &Path) -> Result<String, Failure> {
    let text = small_file::read_text(path, MAX_LEN)?;
    // A template that failed must not turn a member into a plain node, which reports ready.
    if text.trim().is_empty() {
        return Err(Failure::new(
            format_args!("{} is empty", path.display()),
            "write settings into it or leave it out",
        ));
    }
    Ok(text)
}

/// Returns the settings in `text`, and adds the first mistake of each line to `mistakes`.
pub(super) fn parse(path: &Path, text: &str, mistakes: &mut Vec<String>) -> Vec<Entry> {
    let breaks: Vec<usize> = text.match_indices('\n').map(|(offset, _)| offset).collect();
    let line_of = |offset: usize| breaks.partition_point(|end| *end < offset) + 1;
    if let Err((offset, why)) = toml_limits::check(text, MAX_LEN) {
        mistakes.push(format!("{}:{}: {why}; check that it is the right file", path.display(), line_of(offset)));
        return Vec::new();
    }
    let (table, errors) = DeTable::parse_recoverable(text);
    let mut wrong = BTreeMap::new();
    let lines: Vec<_> = text.split('\n').collect();
    for error in errors {
        // The line is not quoted, because the file may be a key that was given by mistake.
        let line = line_of(error.span().map_or(0, |span| span.start));
        wrong.entry(line).or_insert_with(|| {
            let is_pasted = lines[line - 1].contains('\u{a0}');
            let hint = if is_pasted { "replace its no-break spaces" } else { "a setting looks like name = 'value'" };
            format!("{}; {hint}", error.message())
        });
    }
    let mut entries: Vec<Entry> = Vec::new();
    for (key, value) in table.get_ref() {
        let (line, key, value) = (line_of(key.span().start), key.get_ref(), value.get_ref());
        let setting = names::find(key);
        let values = match setting {
            _ if wrong.contains_key(&line) => Ok(Vec::new()),
            None if value.is_table() => Err("the only table is [meta]; write other settings above it".to_owned()),
            None => Err(format!("not a setting; {}", names::hint(key, str::to_owned))),
            Some(Setting { name: "config", .. }) => Err("a file cannot include another; merge them".to_owned()),
            Some(setting) if entries.iter().any(|entry| entry.name == setting.name) => {
                Err("another line has this setting; remove one".to_owned())
            }
            Some(setting) => texts(setting, value),
        };
        let values = values.unwrap_or_else(|why| {
            wrong.insert(line, format!("{key}: {why}"));
            Vec::new()
        });
        if let Some(Setting { name, .. }) = setting {
            let origin = format!("{}:{line}: {key}", path.display());
            entries.push(Entry { name, origin, values: values.into_iter().map(OsString::from).collect() });
        }
    }
    mistakes.extend(wrong.into_iter().map(|(line, why)| format!("{}:{line}: {why}", path.display())));
    entries
}

/// Converts a value to the texts that the setting's flag would take.
fn texts(setting: &Setting, value: &DeValue<'_>) -> Result<Vec<String>, String> {
    match value {
        DeValue::Array(items) if setting.is_list => items.iter().map(|item| scalar(item.get_ref())).collect(),
        DeValue::Boolean(is_on) if setting.is_switch() => Ok(vec![is_on.to_string()]),
        DeValue::Table(labels) if setting.name == "meta" => {
            labels.iter().map(|(key, value)| label(key.get_ref(), value.get_ref())).collect()
        }
        _ => Ok(vec![scalar(value)?]),
    }
}

fn label(key: &str, value: &DeValue<'_>) -> Result<String, String> {
    // A line that is appended to the file lands in its last table.
    if names::find(key).is_some() {
        return Err(format!("{key} is a setting; move it above [meta], or write meta = ['{key}=...'] for a label"));
    }
    Ok(format!("{key}={}", scalar(value)?))
}

fn scalar(value: &DeValue<'_>) -> Result<String, String> {
    match value {
        DeValue::String(text) => Ok(text.to_string()),
        DeValue::Integer(number) => Ok(number.to_string()),
        DeValue::Float(number) => Ok(number.to_string()),
        _ => Err(format!("write text in quotes instead of this {}", value.type_str())),
    }
}
