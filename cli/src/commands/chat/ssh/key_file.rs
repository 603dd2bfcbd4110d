//! Keeps the authorized keys in step with their file.

use std::{path::Path, time::Duration};

use tokio::{sync::watch, task::spawn_blocking, time::sleep};

use crate::{commands::chat::authorized_keys::AuthorizedKeys, failure::Failure, small_file};

/// Maximum length of the file, in bytes: more than 1,000 RSA keys of 4,096 bits.
const MAX_LEN: usize = 1024 * 1024;
const REREAD_INTERVAL: Duration = Duration::from_secs(5);
/// A change counts once it has lasted this long. An editor empties or removes the file for a moment when it saves.
const SETTLING: Duration = Duration::from_millis(250);

pub(super) fn load(file: &Path) -> Result<AuthorizedKeys, Failure> {
    let keys = AuthorizedKeys::parse(&small_file::read_text(file, MAX_LEN)?);
    match &keys.mistake {
        Some(mistake) => Err(Failure::new(
            format_args!("{}: {mistake}", file.display()),
            "give each guest one line, as in a file such as id_ed25519.pub",
        )),
        None => Ok(keys),
    }
}

/// Rereads the file, and tells the owner what has changed.
pub(super) async fn watch(file: &Path, keys: &watch::Sender<AuthorizedKeys>, tell: impl Fn(String)) {
    let (name, mut current) = (file.display(), keys.borrow().clone());
    let describe = |keys: &AuthorizedKeys| match (&keys.mistake, &keys.skipped) {
        (Some(mistake), _) => format!("no one can log in until {name} is corrected: {mistake}"),
        _ if keys.keys.is_empty() => format!("no one can log in until {name} has an Ed25519, ECDSA or RSA key"),
        (None, Some(skipped)) => format!("keys in {name}: {}; {skipped}, and is skipped", keys.keys.len()),
        (None, None) => format!("keys in {name}: {}", keys.keys.len()),
    };
    tell(describe(&current));
    // A pipe, as from `<(curl ...)`, can be read only once.
    if !file.is_file() {
        return;
    }
    loop {
        sleep(REREAD_INTERVAL).await;
        let changed = reread(file, &current).await;
        if changed != current {
            sleep(SETTLING).await;
            if reread(file, &current).await == changed {
                current = changed;
                keys.send_replace(current.clone());
                tell(describe(&current));
            }
        }
    }
}

/// A missing file has no keys. One that cannot be read keeps the sessions, because the cause may be a lack of descriptors.
async fn reread(file: &Path, before: &AuthorizedKeys) -> AuthorizedKeys {
    let (file, before) = (file.to_owned(), before.clone());
    let read = spawn_blocking(move || match small_file::read_text(&file, MAX_LEN) {
        Ok(text) => AuthorizedKeys::parse(&text),
        Err(failure) => {
            let kept = if matches!(file.try_exists(), Ok(false)) { AuthorizedKeys::default() } else { before };
            AuthorizedKeys { mistake: Some(failure.to_string()), ..kept }
        }
    });
    read.await.unwrap_or_default()
}
