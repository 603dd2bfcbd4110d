//! Finds passwords and access tokens. They have no common format, so this finds only the usual ones.

use std::path::Path;

use super::names;

/// The prefixes of the tokens of GitHub, GitLab, npm, PyPI, Slack and Stripe.
const TOKEN_PREFIXES: &[&str] =
    &["ghp_", "gho_", "github_pat_", "glpat-", "npm_", "pypi-", "xoxb-", "xoxp-", "sk_live_"];
/// Length of the shortest token, after its prefix.
const MIN_TOKEN_LEN: usize = 20;
/// The endings of the names of secret settings, without case and separators.
const SETTINGS: &[&str] = &[
    "accesskey",
    "apikey",
    "auth",
    "mnemonic",
    "pass",
    "passphrase",
    "passwd",
    "password",
    "privatekey",
    "secret",
    "secretkey",
    "token",
];

/// Whether any text has a token of a well-known service.
pub(super) fn has_token(text: &str) -> bool {
    // Placeholders and identifiers lack one of these.
    let classes = [u8::is_ascii_digit, u8::is_ascii_lowercase, u8::is_ascii_uppercase];
    let is_random = |rest: &str| classes.iter().all(|class| rest.as_bytes().iter().any(class));
    text.split(|it: char| !it.is_ascii_alphanumeric() && !"-_".contains(it))
        .filter(|word| word.len() > MIN_TOKEN_LEN)
        .filter_map(|word| TOKEN_PREFIXES.iter().find_map(|prefix| word.strip_prefix(prefix)))
        .any(|rest| rest.len() >= MIN_TOKEN_LEN && is_random(rest))
}

/// Whether the file is one in which tools keep passwords, and holds one.
pub(super) fn has_password(path: &Path, text: &str) -> bool {
    if names::is_of_passwords(path) {
        return !text.is_empty();
    }
    // JSON can have many settings in a line.
    let mut settings = text.split(['\n', '\r', ',', '{']);
    names::is_of_settings(path) && settings.any(|setting| is_secret_setting(setting) || has_password_in_url(setting))
}

fn is_secret_setting(setting: &str) -> bool {
    // The name of a setting of npm has a colon, and a value in base64 can end in `=`.
    ['=', ':'].into_iter().filter_map(|separator| setting.split_once(separator)).any(|(name, value)| {
        let name = name.to_ascii_lowercase().replace(|it: char| !it.is_ascii_alphanumeric(), "");
        SETTINGS.iter().any(|ending| name.ends_with(ending)) && is_literal(value)
    })
}

fn has_password_in_url(setting: &str) -> bool {
    let password = || {
        let authority = setting.split_once("://")?.1.split('/').next()?;
        Some(authority.split_once('@')?.0.split_once(':')?.1)
    };
    password().is_some_and(is_literal)
}

/// False for an empty value, a switch, a variable and a placeholder.
fn is_literal(value: &str) -> bool {
    let value = value.trim_matches([' ', '\t', '"', '\'', '}']);
    !["", "0", "1", "false", "true", "null"].contains(&value) && !value.starts_with(['$', '<', '#'])
}
