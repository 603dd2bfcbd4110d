//! `--swarm-key`, and identities with a secp256k1 key.

use std::fs;

use crate::support::{Folder, Listen, command, json_lines, septa, stderr, stdout};

fn new_key(folder: &Folder, name: &str) -> String {
    let file = folder.file(name);
    assert!(septa(&["key", "new", "--swarm", "--out", &file]).status.success());
    file
}

#[track_caller]
fn failure(words: &[&str]) -> String {
    let output = septa(words);
    assert!(!output.status.success(), "{words:?}: {output:?}");
    stderr(&output)
}

#[test]
fn only_the_same_swarm_key_reaches_a_listener() {
    let folder = Folder::new("swarm-key");
    let key = new_key(&folder, "swarm.key");
    let other = new_key(&folder, "other.key");
    let listen = Listen::start(&["--listen", "127.0.0.1:0", "--swarm-key", &key]);
    let (socket, _) = listen.parts();

    for words in
        [&["ping", &listen.address, "--count", "1"][..], &["identify", socket, "--any-peer", "--security", "tls"]]
    {
        let output = septa(&[words, &["--swarm-key", &key]].concat());
        assert!(output.status.success(), "{output:?}");
        let error = failure(&[words, &["--swarm-key", &other]].concat());
        assert!(error.contains("probably has another swarm key"), "{error}");
        let error = failure(words);
        assert!(error.contains("add --swarm-key FILE"), "{error}");
    }

    let output = command(&["identify", &listen.address]).env("SEPTA_SWARM_KEY", &key).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let error = failure(&["listen", "--listen", "quic://127.0.0.1:0", "--swarm-key", &key]);
    assert!(error.contains("cannot protect QUIC"), "{error}");
}

#[test]
fn a_command_that_dials_in_the_background_names_the_key_when_it_fails() {
    let folder = Folder::new("swarm-key-background");
    let listen = Listen::start(&["--listen", "127.0.0.1:0", "--swarm-key", &new_key(&folder, "swarm.key")]);

    let error = failure(&["dht", "get", "--no-mdns", "--network", "test", "key", &listen.address]);
    assert!(error.contains("add --swarm-key FILE"), "{error}");
}

#[test]
fn a_damaged_or_pasted_swarm_key_stops_the_command_and_is_not_printed() {
    let folder = Folder::new("swarm-key-damaged");
    let file = new_key(&folder, "swarm.key");
    let content = fs::read_to_string(&file).unwrap();
    let digits = content.lines().last().unwrap();
    fs::write(&file, &content[..content.len() - 2]).unwrap();

    for (value, cause) in [(&*file, "holds no swarm key"), (&content, "not a path"), (digits, "not a path")] {
        for words in [&["listen"][..], &["node", "--socket", "unused.sock"]] {
            let error = failure(&[words, &["--swarm-key", value]].concat());
            assert!(error.contains(cause) && !error.contains(&digits[..16]), "{error}");
        }
    }
}

#[test]
#[cfg(feature = "secp256k1")]
fn a_secp256k1_key_is_created_imported_and_used() {
    let folder = Folder::new("secp256k1");
    let [created, raw, imported, refused] = ["created", "raw", "imported", "refused"].map(|name| folder.file(name));
    let shown = json_lines(&stdout(&septa(&["id", "new", "--type", "secp256k1", "--out", &created, "--json"])));
    assert_eq!(shown[0]["key_type"], "Secp256k1");

    fs::write(&raw, &fs::read(&created).unwrap()[4..]).unwrap();
    assert!(septa(&["id", "import", &raw, "--type", "secp256k1", "--out", &imported]).status.success());
    let listen = Listen::start(&["--identity", &imported]);
    assert_eq!(shown[0]["peer_id"], listen.parts().1);
    assert!(septa(&["identify", &listen.address]).status.success());

    let error = failure(&["id", "import", &created, "--type", "ed25519", "--out", &refused]);
    assert!(error.contains("of type Secp256k1"), "{error}");
}

#[test]
#[cfg(feature = "secp256k1")]
fn an_import_warns_only_if_it_guesses_the_type() {
    let folder = Folder::new("guessed-type");
    let [raw, typed, guessed, copy] = ["raw", "typed", "guessed", "copy"].map(|name| folder.file(name));
    fs::write(&raw, "5c".repeat(32)).unwrap();
    let exact = septa(&["id", "import", &raw, "--type", "secp256k1", "--out", &typed]);
    assert_eq!(stderr(&exact), "");
    assert_eq!(stderr(&septa(&["id", "import", &typed, "--out", &copy])), "");

    let guess = septa(&["id", "import", &raw, "--out", &guessed]);
    assert!(guess.status.success() && stdout(&guess).starts_with("12D3KooW"), "{guess:?}");
    let warning = stderr(&guess);
    assert!(warning.contains(stdout(&exact).trim()) && warning.contains("--type secp256k1"), "{warning}");
}

#[test]
fn a_note_after_a_swarm_key_is_ignored_with_a_warning() {
    let folder = Folder::new("swarm-note");
    let key = new_key(&folder, "swarm.key");
    let listen = Listen::start(&["--swarm-key", &key]);
    fs::write(&key, fs::read_to_string(&key).unwrap() + "added in May\n").unwrap();

    let output = septa(&["identify", &listen.address, "--swarm-key", &key]);
    assert!(output.status.success() && stderr(&output).contains("has data after"), "{output:?}");
}
