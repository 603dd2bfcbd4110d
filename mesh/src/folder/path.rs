//! The rules for paths that come from a peer.

use alloc::string::String;

/// The most bytes in a name, as on the usual file systems.
pub const MAX_NAME_LEN: usize = 255;
/// The most bytes in a path.
pub const MAX_PATH_LEN: usize = 1024;

/// Why a path or a name is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PathError {
    /// It could lead out of the folder. An absolute path begins with an empty name.
    #[error("a name is empty, \".\" or \"..\"")]
    NotRelative,
    /// It exceeds [`MAX_NAME_LEN`] or [`MAX_PATH_LEN`].
    #[error("a name has over {MAX_NAME_LEN} bytes, or the path over {MAX_PATH_LEN}")]
    TooLong,
    /// It has a control character, or one that Windows reserves.
    #[error("the character {0:?} is not allowed in names on every system")]
    Character(char),
    /// Windows would open a device or another file.
    #[error("Windows reserves device names, and names that end with a dot or a space")]
    Reserved,
}

/// Checks a relative path whose names are separated by `/`.
///
/// # Errors
/// The path is too long, or one of its names fails [`check_name`].
pub fn check_path(path: &str) -> Result<(), PathError> {
    if path.len() > MAX_PATH_LEN {
        return Err(PathError::TooLong);
    }
    path.split('/').try_for_each(check_name)
}

/// Checks that `name`, joined to a folder, names an ordinary entry of that folder on every system.
///
/// # Errors
/// See [`PathError`].
pub fn check_name(name: &str) -> Result<(), PathError> {
    if matches!(name, "" | "." | "..") {
        Err(PathError::NotRelative)
    } else if name.len() > MAX_NAME_LEN {
        Err(PathError::TooLong)
    } else if let Some(character) = name.chars().find(|&character| is_forbidden(character)) {
        Err(PathError::Character(character))
    } else if name.ends_with(['.', ' ']) || is_device(name) {
        Err(PathError::Reserved)
    } else {
        Ok(())
    }
}

/// Returns a similar name that passes [`check_name`]. A long name loses its beginning, and so keeps its extension.
pub fn portable_name(name: &str) -> String {
    let mut name = String::from(name.trim_end_matches(['.', ' ']));
    loop {
        match check_name(&name) {
            Ok(()) => return name,
            Err(PathError::Character(character)) => name = name.replace(character, "_"),
            Err(PathError::TooLong) => _ = name.remove(0),
            Err(_) => {
                name.insert(0, '_');
                return if check_name(&name).is_ok() { name } else { "_".into() };
            }
        }
    }
}

fn is_forbidden(character: char) -> bool {
    character.is_control()
        || matches!(character, '/' | '\\' | ':' | '<' | '>' | '"' | '|' | '?' | '*')
        // Line separators, and the controls of direction that show "gpj.exe" as "exe.jpg".
        || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Windows ignores the extension of a device name, and spaces before it.
fn is_device(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or(name).trim_end_matches(' ');
    let is_among = |text: &str, names: &[&str]| names.iter().any(|name| name.eq_ignore_ascii_case(text));
    is_among(stem, &["con", "prn", "aux", "nul", "conin$", "conout$"])
        || stem
            .strip_suffix(|last| matches!(last, '0'..='9' | '¹' | '²' | '³'))
            .is_some_and(|port| is_among(port, &["com", "lpt"]))
}

/// Returns a key that is equal for paths that differ only in case.
///
/// Names are separated by NUL, so that the entries of a folder sort directly after it.
pub(super) fn caseless(path: &str) -> String {
    // Neither direction alone suffices: 'ς' and 'σ' share a capital, 'K' and the Kelvin sign a small letter.
    path.to_lowercase().to_uppercase().replace('/', "\0")
}
