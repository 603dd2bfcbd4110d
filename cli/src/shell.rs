//! Commands that a message recommends, written so that they can be pasted into a POSIX shell.

use std::{
    env,
    path::{Path, PathBuf},
};

/// Quotes a word, if needed.
pub(crate) fn quoted(word: &str) -> String {
    let is_plain = !word.is_empty() && word.chars().all(|c| c.is_alphanumeric() || "/._-+:=,@".contains(c));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// Quotes a path, and keeps it from being read as an option.
pub(crate) fn path(path: &Path) -> String {
    let path = path.to_string_lossy();
    if path.starts_with('-') { quoted(&format!("./{path}")) } else { quoted(&path) }
}

/// Whether the command line of this process has the option.
pub(crate) fn has_option(option: &str) -> bool {
    words().any(|word| word.split('=').next() == Some(option))
}

/// The file that `SEPTA_SWARM_KEY` names. Every command reads it, because one that ignored it would be open to all.
pub(crate) fn swarm_key_variable() -> Option<PathBuf> {
    let value = env::var_os("SEPTA_SWARM_KEY")?;
    let file = value.to_str().map_or(Path::new(&value), |text| Path::new(text.trim()));
    (!file.as_os_str().is_empty()).then(|| file.to_owned())
}

/// The option that a command at the other end needs to reach this process. Empty outside a private network.
pub(crate) fn swarm_key_option() -> &'static str {
    if has_option("--swarm-key") || swarm_key_variable().is_some() { " --swarm-key FILE" } else { "" }
}

/// Returns the command line of this process with `added`, and without the `removed` options and their values.
pub(crate) fn rerun(removed: &[&str], added: &str) -> String {
    edited(words(), removed, added)
}

fn words() -> impl Iterator<Item = String> {
    env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned())
}

fn edited(mut words: impl Iterator<Item = String>, removed: &[&str], added: &str) -> String {
    let mut kept = vec!["septa".to_owned()];
    while let Some(word) = words.next() {
        if removed.contains(&word.as_str()) {
            words.next();
        } else if word.split_once('=').is_none_or(|(option, _)| !removed.contains(&option)) {
            kept.push(quoted(&word));
        }
    }
    kept.insert(kept.iter().position(|word| word == "--").unwrap_or(kept.len()), added.to_owned());
    kept.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_keeps_all_but_the_removed_options() {
        let words = ["ping", "--a", "1", "--b=2", "--c", "it's", "--d=", "", "--", "host:1"].map(String::from);
        let command = edited(words.into_iter(), &["--a", "--b"], "--a 3");
        assert_eq!(command, r"septa ping --c 'it'\''s' --d= '' --a 3 -- host:1");
    }
}
