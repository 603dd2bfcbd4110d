//! Tells from the name of a file whether its content is secret.
//!
//! 32 random bytes can also be a checksum or a public key, and a manual can have the line `password = example`.

use std::path::Path;

/// Words in the names of files that hold only a key, such as geth's `nodekey` and Prysm's `network-keys`.
const KEY_WORDS: &[&str] = &[
    "identity",
    "jwt",
    "jwtsecret",
    "key",
    "keypair",
    "keys",
    "nodekey",
    "priv",
    "private",
    "privatekey",
    "privkey",
    "psk",
    "secret",
    "secretkey",
];
/// Words in the names of files with secret settings, such as `prod.env` and `credentials.toml`.
const SETTINGS_WORDS: &[&str] =
    &["credentials", "env", "envrc", "kubeconfig", "npmrc", "pypirc", "secret", "secrets", "tfstate", "tfvars"];
/// The endings that tell such a file from source code such as `credentials.py`.
const SETTINGS_ENDINGS: &[&str] = &["cfg", "conf", "ini", "json", "properties", "toml", "txt", "yaml", "yml"];
const TEMPLATE_WORDS: &[&str] = &["dist", "example", "sample", "schema", "template"];

/// Whether a file is worth searching, for a caller that cannot afford to search all.
pub(crate) fn is_suspect(path: &Path) -> bool {
    is_of_key(path, false)
        || is_of_settings(path)
        || is_of_passwords(path)
        || has_word(&name_of(path), &["config", "id", "pem", "pfx", "ppk"])
        || path.parent().is_some_and(|folder| [".ssh", "keystore"].iter().any(|name| folder.ends_with(name)))
}

/// `is_as_created` tells that the file has the mode and length of `septa key new`.
pub(super) fn is_of_team_key(path: &Path, is_as_created: bool) -> bool {
    let name = name_of(path);
    name.ends_with(".key")
        || !is_public(&name) && (is_as_created || has_word(&name, &["key", "privatekey", "psk", "secret"]))
}

pub(super) fn is_of_key(path: &Path, is_private: bool) -> bool {
    let name = name_of(path);
    !is_public(&name) && (is_private || has_word(&name, KEY_WORDS))
}

/// Whether the file usually holds settings, some of which are secret.
pub(super) fn is_of_settings(path: &Path) -> bool {
    let name = name_of(path);
    let ending = name.rsplit('.').next().unwrap_or_default();
    let is_data = name.starts_with('.') || SETTINGS_WORDS.contains(&ending) || SETTINGS_ENDINGS.contains(&ending);
    is_data && has_word(&name, SETTINGS_WORDS) && !has_word(&name, TEMPLATE_WORDS)
        || [".docker/config.json", ".kube/config"].iter().any(|known| path.ends_with(known))
}

/// Whether the file has no other purpose than to hold passwords.
pub(super) fn is_of_passwords(path: &Path) -> bool {
    [".git-credentials", ".htpasswd", ".netrc", "_netrc", ".pgpass", ".vault-token"].contains(&name_of(path).as_str())
}

fn is_public(name: &str) -> bool {
    let is_checksum =
        ["sha", "sum", "hash", "digest", "blake", ".b3"].iter().any(|part| name.replace("shared", "").contains(part));
    is_checksum || has_word(name, &["pub", "pubkey", "public", "publickey", "sig", "signature"])
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().to_lowercase()
}

fn has_word(name: &str, words: &[&str]) -> bool {
    name.split(|it: char| !it.is_alphabetic()).any(|word| words.contains(&word))
}
