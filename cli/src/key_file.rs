//! Files with the key of a cluster or of a private network.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write},
    path::Path,
};

use septa_core::{SwarmKey, group::Key};

use crate::{failure::Failure, output::warn, small_file, whole_file::sync_name};

/// Maximum length of a key file, in bytes.
const MAX_LEN: usize = 4096;

/// Reads the key of a cluster or a team.
pub(crate) fn load(file: &Path) -> Result<Key, Failure> {
    let invalid = |_| {
        Failure::new(
            format_args!("{} holds no cluster key, which is 32 random bytes in hex or base64", file.display()),
            "copy the key again, or create another file with septa key new --out FILE",
        )
    };
    load_with(file, |content| Key::from_saved(content).map_err(invalid))
}

/// Reads the read key of a registry, from standard input if `file` is `-`.
pub(crate) fn load_read_key(file: &Path) -> Result<Key, Failure> {
    let hint = "type the whole line that septa publish or septa follow prints, with its echo";
    let parse = |content: &[u8]| {
        Key::from_saved(content).map_err(|_| Failure::new("--read-key needs a key of 64 hexadecimal digits", hint))
    };
    if file != "-" {
        return load_with(file, parse);
    }
    parse(&small_file::read_from(io::stdin(), MAX_LEN).map_err(|error| small_file::cannot_read("the input", &error))?)
}

/// Reads the key of a private network.
pub(crate) fn load_swarm_key(file: &Path) -> Result<SwarmKey, Failure> {
    let invalid = |_| {
        Failure::new(
            format_args!(
                "{} holds no swarm key, which is /key/swarm/psk/1.0.0/, /base16/ and 64 digits",
                file.display()
            ),
            "copy the whole swarm.key again, or start a new network with septa key new --swarm --out FILE",
        )
    };
    load_with(file, |content| {
        if SwarmKey::has_trailing_data(content) {
            let name = file.display();
            warn(format_args!("{name} has data after the 32 bytes of its key, which is ignored, as in Kubo"));
        }
        SwarmKey::from_saved(content).map_err(invalid)
    })
}

/// Reads the key in `file`, and warns if every user can read it.
fn load_with<K>(file: &Path, parse: impl FnOnce(&[u8]) -> Result<K, Failure>) -> Result<K, Failure> {
    // The usual error quotes the path, which would put the key into a log.
    let is_key = |text: Option<&str>| text.is_some_and(|text| text.len() == 64 && text.parse::<Key>().is_ok());
    let is_content = file.to_string_lossy().contains("/key/swarm/psk/");
    if (is_content || is_key(file.file_name().and_then(|name| name.to_str()))) && !file.exists() {
        return Err(Failure::new("this is a key, not a path", "save it in a file and name that"));
    }

    let key = parse(&small_file::read(file, MAX_LEN)?)?;

    // The group is allowed, because Kubernetes gives a secret to a pod's user that way.
    #[cfg(unix)]
    if fs::metadata(file).is_ok_and(|found| std::os::unix::fs::MetadataExt::mode(&found) & 0o004 != 0) {
        let name = file.display();
        let file = crate::shell::path(file);
        warn(format_args!("every user can read the key in {name}; protect it with chmod 600 {file}"));
    }
    Ok(key)
}

/// Writes a key to `file`, which must not exist. Only this user can read it.
pub(crate) fn save(file: &Path, key: &Key) -> Result<(), Failure> {
    save_text(file, &key.to_hex())
}

/// Works like [`save`], for the key of a private network.
pub(crate) fn save_swarm_key(file: &Path, key: &SwarmKey) -> Result<(), Failure> {
    save_text(file, key.to_saved().trim_end())
}

fn save_text(file: &Path, text: &str) -> Result<(), Failure> {
    create(file, text).map_err(|error| {
        let hint = match error.kind() {
            ErrorKind::AlreadyExists => "choose another name; keys are never overwritten",
            _ => "check the path, its permissions and the free space of the disk",
        };
        Failure::new(format_args!("cannot write {}: {error}", file.display()), hint)
    })
}

fn create(path: &Path, text: &str) -> io::Result<()> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.write(true).create_new(true).open(path)?;
    let saved = writeln!(file, "{text}").and_then(|()| file.sync_all()).and_then(|()| sync_name(path));
    saved.inspect_err(|_| _ = fs::remove_file(path))
}
