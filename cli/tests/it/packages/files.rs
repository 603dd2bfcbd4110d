//! The lock file, the manifest, the home folder, and mistakes in them.

use std::{fs, net::TcpListener, os::unix::fs::PermissionsExt, process::Stdio};

use serde_json::{Value, json};

use super::person::Person;
use crate::{
    formats::{CLUSTER_KEY, PEER, unpack},
    support::{node::refused, stderr},
};

const LOCK: &str = include_str!("../../formats/lock-1.toml");
const STATE: &str = include_str!("../../formats/state-1.json");

#[test]
fn the_lock_file_holds_versions_until_a_package_is_named() {
    let alice = Person::new("alice");
    let _node = alice.node("");
    alice.publish("json@1.0.0", "");
    alice.publish("tool@1.0.0", "--needs json@1");
    let first = alice.list("get tool");
    alice.publish("json@1.1.0", "");
    alice.publish("json@2.0.0", "");
    assert_eq!(alice.list("get"), first);
    assert_eq!(alice.list("get tool"), ["alice/json@1.1.0", "alice/tool@1.0.0"]);
    assert_eq!(alice.list("get json@=1.0.0"), first);
    assert_eq!(alice.list("get tool"), first);
    alice.publish("tool@1.1.0", "--needs json@1.1,json@2");
    assert_eq!(alice.list("get tool"), ["alice/json@1.1.0", "alice/json@2.0.0", "alice/tool@1.1.0"]);
    alice.fails("get json@=1.0.0", "alice/tool@1.1.0 in septa.lock needs alice/json@1.1.0");
    alice.ok("yank alice/tool@1.1.0");
    alice.fails("publish tool --version 1.1.0 --needs json@1.1,json@2", "was yanked");
    alice.warns("get --into elsewhere", "alice/tool@1.1.0 was yanked");
    assert_eq!(alice.read("elsewhere/alice/tool@1.1.0/data"), "tool@1.1.0");
    assert_eq!(alice.list("get tool"), ["alice/json@1.1.0", "alice/tool@1.0.0"]);
}

#[test]
fn changed_content_is_neither_accepted_nor_overwritten() {
    let alice = Person::new("alice");
    let id = alice.publish("tool@1.0.0", "")["release"]["id"].clone();
    alice.write("tool/data", "changed");
    alice.fails("publish tool --version 1.0.0", "choose a new version");
    alice.ok("get tool");
    let data = "septa_packages/alice/tool@1.0.0/data";
    alice.write(data, "my notes");
    alice.fails("get", "differs from the published alice/tool@1.0.0");
    assert_eq!(alice.read(data), "my notes");
    alice.ok("get --into clean");
    assert_eq!(alice.read("clean/alice/tool@1.0.0/data"), "tool@1.0.0");
    alice.write("septa.lock", alice.read("septa.lock").replace(id.as_str().unwrap(), &"0".repeat(64)));
    alice.fails("get tool", "septa.lock has alice/tool@1.0.0 with other content");
}

#[test]
fn files_of_version_1_are_read_and_damaged_ones_are_left_alone() {
    let bob = Person::new("bob");
    bob.write(".septa/state.json", STATE);
    bob.write("septa_packages/alice/tool@1.2.0", "tool\n");
    bob.write("septa_packages/alice/json@1.4.2", "json\n");
    for saved in [LOCK.to_owned(), format!("\u{feff}{}", LOCK.replace('\n', "\r\n"))] {
        bob.write("septa.lock", saved);
        assert_eq!(bob.list("get"), ["alice/json@1.4.2", "alice/tool@1.2.0"]);
    }
    for (from, to, words) in [
        ("version = 1", "version = 2", "newer version"),
        ("\"alice/json\"", "\"../json\"", "septa.lock:5: cannot use \"../json\""),
        ("\"1.4.2\"", "\"1.4.2/../..\"", "septa.lock:6: "),
        ("id = \"", "id = \"f", "septa.lock:8: "),
        ("\"alice/json\"", "\"alice/tool\"", "alice/tool@1 twice"),
        ("[[package]]", "<<<<<<< HEAD", "merge conflict"),
        ("[[package]]", "[[packages]]", "unknown field"),
        ("#", &"#".repeat(4 << 20), "longer than"),
        ("[[package]]", &format!("[{}a]", "a.".repeat(32)), "septa.lock:4: it has more than 32 levels"),
        ("\"alice/json\"", &format!("'{}'", "a".repeat(1000)), "aaa...aaa"),
    ] {
        let damaged = LOCK.replacen(from, to, 1);
        bob.write("septa.lock", &damaged);
        bob.fails("get tool", words);
        assert!(bob.read("septa.lock") == damaged);
    }
    for (state, words) in [("{\"version\":2}", "newer version"), (&STATE[..20], "is damaged")] {
        bob.write(".septa/state.json", state);
        bob.fails("search", words);
        assert_eq!(bob.read(".septa/state.json"), state);
    }
}

/// The home folder of a member of a closed team, whose other node is away. Its owner has also yanked `json@1.5.0`,
/// and has admitted and removed a third key.
#[test]
fn a_home_folder_of_version_1_opens_whole() {
    const OWNER: &str = "12D3KooWHwZoFpueirjkutNYAp9eba43VcJWDctuniVfF4K6uFSN";
    let bob = Person::new("bob");
    unpack("home-1.tar.gz", bob.path(""));
    let (lock, node) = (bob.read("septa.lock"), bob.node(""));

    let registry = &bob.ok("follow")["registries"][0];
    assert_eq!(registry["publishers"], json!([{"key": OWNER, "name": "alice"}, {"key": PEER, "name": "bob"}]));
    assert_eq!(registry["follow"], format!("septa follow {OWNER} 127.0.0.37:4001 {} --key-file FILE", bob.address));
    assert_eq!(registry["key"], PEER);
    assert_eq!(bob.list("search"), ["alice/json@1.4.2", "bob/report@0.1.0", "alice/tool@1.2.0"]);
    let tool = &bob.ok("search pretty")["packages"][0];
    let fields = ["description", "words", "needs"].map(|field| &tool[field]);
    assert_eq!(json!(fields), json!(["Formats JSON", ["format", "pretty"], ["alice/json@1.4.0"]]));

    assert_eq!(bob.list("get"), ["alice/json@1.4.2", "alice/tool@1.2.0", "bob/report@0.1.0"]);
    for (file, content) in [
        ("alice/json@1.4.2", "json\n"),
        ("alice/tool@1.2.0/README", "hello\n"),
        ("alice/tool@1.2.0/bin/run", "echo run\n"),
        ("alice/tool@1.2.0/día 1/notes", "rain\n"),
        ("bob/report@0.1.0/text", "sales\n"),
    ] {
        let path = format!("septa_packages/{file}");
        let is_executable = bob.path(&path).metadata().unwrap().permissions().mode() & 0o100 != 0;
        assert_eq!((&*bob.read(&path), is_executable), (content, file.ends_with("run")), "{file}");
    }
    assert!(bob.path("septa_packages/alice/tool@1.2.0/empty").is_dir());
    node.stop();

    assert_eq!(bob.read("septa.lock"), lock);
    assert_eq!(bob.read(".septa/group.key").trim_end(), CLUSTER_KEY);
    assert_eq!(bob.read(".septa/state.json").parse::<Value>().unwrap()["keep"], 1 << 30);
    assert!(bob.read(".septa/book").contains(OWNER) && !bob.path(".septa/book.corrupt-1").exists());
    let relay = bob.spawn(bob.command("relay --listen /ip4/127.0.0.1/tcp/0"));
    relay.wait_for("/p2p/12D3KooWH31vfihq7FM5RebLFaVh4eajaTbACQRa731qGeWVn8CM");
}

/// The home folder of a follower with a secp256k1 key, in a private network, who has also opened a chat to guests.
#[test]
#[cfg(all(feature = "secp256k1", feature = "ssh"))]
fn a_home_folder_of_6db5465c_opens_whole() {
    use crate::formats::{SECP256K1_PEER, sample};

    const OWNER: &str = "12D3KooWHCUTDQkfKk4idpeZqPXXsoVgsjWd6xeSPAXdQgWKCfMA";
    let bob = Person::new("bob");
    unpack("home-1-6db5465c.tar.gz", bob.path(""));
    let lock = bob.read("septa.lock");
    let node = bob.node("");

    let registry = &bob.ok("follow")["registries"][0];
    assert_eq!(registry["key"], SECP256K1_PEER);
    assert_eq!(registry["publishers"], json!([{"key": OWNER, "name": "alice"}]));
    assert_eq!(bob.list("search --category text --tag cli"), ["alice/tool@1.0.0"]);
    assert_eq!(bob.list("get"), ["alice/tool@1.0.0"]);
    assert_eq!(bob.read("septa_packages/alice/tool@1.0.0/data"), "tool@1.0.0");

    // The node was started without the flag, so it has the key from its folder.
    bob.write("swarm.key", fs::read(sample("swarm-key-1.txt")).unwrap());
    let identify = format!("identify {}/p2p/{SECP256K1_PEER}", bob.address);
    bob.fails(&identify, "add --swarm-key");
    bob.obeys(&format!("septa {identify} --swarm-key swarm.key"));
    node.stop();

    assert_eq!(bob.read("septa.lock"), lock);
    assert!(bob.read(".septa/book").contains(OWNER) && !bob.path(".septa/book.corrupt-1").exists());

    bob.write("guests", "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAINttaoiBNGLdT1h7RqQIFCp/1FUuGE6Cxh+CVu5Jo56v");
    let chat = bob.spawn(bob.command("chat --ssh 127.0.0.1:0 --authorized-keys guests"));
    chat.wait_for("SHA256:S5x14BCCiEQrBCxhJ4cTY6o1vwSerEFuCfo0qltR+ME");
}

#[test]
fn the_next_command_deletes_the_keys_that_a_killed_one_has_left() {
    let bob = Person::new("bob");
    bob.ok("follow");
    let left = ["identity.key.4711-0.tmp", "group.septa-tmp", "state.septa-tmp"].map(|name| format!(".septa/{name}"));
    left.iter().for_each(|name| bob.write(name, "secret"));
    bob.ok("follow");
    assert_eq!(left.iter().find(|name| bob.path(name).exists()), None);
}

#[test]
fn a_replaced_team_key_is_kept_and_a_node_that_cannot_listen_replaces_none() {
    let bob = Person::new("bob");
    let [team, shop] = ["team", "shop"].map(|name| {
        assert!(bob.run(&format!("key new --out {name}")).status.success());
        bob.read(name)
    });
    bob.ok("follow --key-file team");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    bob.fails(&format!("node --key-file shop --listen {}", taken.local_addr().unwrap()), "address in use");
    assert_eq!(bob.read(".septa/group.key"), team);

    for (file, number) in [("shop", 1), (".septa/group.key.old-1", 2), ("shop", 1)] {
        bob.warns(&format!("follow --key-file {file}"), &format!(".septa/group.key.old-{number}"));
        assert_eq!(bob.read(".septa/group.key"), bob.read(file));
    }
    bob.write(".septa/group.key", "half a key");
    bob.warns("follow --key-file team", "was replaced; the old one is kept as");
    assert_eq!([1, 2, 3].map(|n| bob.read(&format!(".septa/group.key.old-{n}"))), [&team, &shop, "half a key"]);
    assert_eq!(bob.path(".septa/group.key.old-1").metadata().unwrap().permissions().mode() & 0o077, 0);
}

#[test]
fn the_advice_for_a_damaged_file_of_the_home_folder_works() {
    let bob = Person::new("bob");
    bob.publish("tool@1.0.0", "");
    for (name, start, len, cost) in [
        ("book", "noise", 5, "loses only the learned addresses"),
        ("book", "{\"version\":", 1 << 30, "loses only the learned addresses"),
        ("identity.key", "noise", 5, "must be admitted again"),
        ("identity.key", "", 1 << 20, "must be admitted again"),
        ("group.key", "noise", 5, "leave the team"),
        ("state.json", "", 1 << 20, "run septa follow again"),
    ] {
        let file = format!(".septa/{name}");
        bob.write(&file, start);
        fs::File::options().write(true).open(bob.path(&file)).unwrap().set_len(len).unwrap();
        let error = stderr(&bob.run("search"));
        assert!([name, " away", cost].iter().all(|part| error.contains(part)), "{error}");
        assert!(!["--book", "another file", " new --out"].iter().any(|part| error.contains(part)), "{error}");
        fs::rename(bob.path(&file), bob.path("away")).unwrap();
        if name == "state.json" {
            bob.ok("follow");
        } else {
            assert_eq!(bob.list("search"), ["bob/tool@1.0.0"], "{name}");
        }
    }
}

#[test]
fn the_latest_eight_addresses_of_a_registry_are_kept() {
    let (bob, absent) = (Person::new("bob"), ["absent"; 9].map(Person::new));
    let key = absent[0].ok("follow")["key"].as_str().unwrap().to_owned();
    for person in &absent {
        bob.fails(&format!("follow {key} {}", person.address), "stays followed");
    }
    let state = bob.read(".septa/state.json");
    let is_kept = |person: &Person| state.contains(&person.address.replace(':', "/tcp/"));
    assert!(!is_kept(&absent[0]) && absent[1..].iter().all(is_kept), "{state}");
}

#[test]
fn the_manifest_is_read_as_people_save_it() {
    let alice = Person::new("alice");
    let saved =
        "\u{feff}name = 'Tool'\r\nversion = 'v1.0.0'\r\ndescription = '''\r\nGrüße\r\nan alle'''\r\nkeywords = ['a']";
    alice.write("x/Septa.toml", saved.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>());
    let release = &alice.ok("publish x/ --as al --words b,c")["release"];
    let fields = ["name", "version", "description", "words"].map(|field| &release[field]);
    assert_eq!(json!(fields), json!(["al/tool", "1.0.0", "Grüße an alle", ["b", "c"]]));
    for (saved, words) in [
        ("\nneed = []", "Septa.toml:2: unknown field `need`"),
        ("version = '1.2'", "three numbers"),
        ("name = “tool”", "straight quotes"),
        ("needs = ['tool@<2']", "a version looks like"),
        ("", "add --version"),
    ] {
        alice.write("x/Septa.toml", saved);
        alice.fails("publish x", words);
    }
}

#[test]
fn a_pipe_or_a_deleted_file_is_refused_with_its_cause() {
    let alice = Person::new("alice");
    alice.write("gone", "data");
    let deleted = fs::File::open(alice.path("gone")).unwrap();
    fs::remove_file(alice.path("gone")).unwrap();
    let mut inputs = vec![(Stdio::piped(), "but a pipe")];
    if cfg!(target_os = "linux") {
        inputs.push((deleted.into(), "was deleted"));
    }
    for (input, cause) in inputs {
        let error = stderr(&refused(alice.command("publish /dev/stdin --version 1.0.0").stdin(input)));
        assert!(error.contains(cause) && error.contains("save the data in a file"), "{error}");
    }
}

#[test]
fn mistakes_name_their_cause_and_publish_nothing() {
    let alice = Person::new("alice");
    alice.publish("tool@1.0.0", "");
    fs::create_dir(alice.path("größe")).unwrap();
    for (line, words) in [
        ("publish . --version 1.0.0", "holds the private files"),
        ("publish .septa/identity.key --version 1.0.0", "holds the private files"),
        ("publish missing --version 1.0.0", "cannot read missing"),
        ("publish größe --version 1.0.0", "add --name"),
        ("publish tool --version 2.0.0 --needs nothing", "no package nothing"),
        ("publish tool --version 2.0.0 --as bob", "your name in this registry is alice"),
        ("publish tool --version 2.0.0 --description \u{1b}[2J", "control characters"),
        ("admit bob 12D3KooW", "a key has 52"),
        ("yank tool", "name the version"),
        ("yank bob/tool@1.0.0", "not yours"),
        ("get tool@2", "the newest is 1.0.0"),
        ("get ../tool", "a name has"),
        ("get", "no septa.lock"),
        ("node --keep 100", "such as 100G"),
        ("node --mirror --cluster shop", "serves no packages"),
    ] {
        alice.fails(line, words);
    }
    assert_eq!(alice.list("search"), ["alice/tool@1.0.0"]);
}
