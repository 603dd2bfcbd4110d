//! Mistakes in the use of packages, and the commands that their errors recommend.

use std::{fs, os::unix::fs::symlink, process::Command};

use serde_json::json;

use super::person::{Person, text};
use crate::support::{stderr, stdout};

const TOOL: &str = "septa_packages/alice/tool@1.0.0";

#[test]
fn only_owners_publish_under_a_name() {
    let [alice, bob, carol] = ["alice", "bob", "carol"].map(Person::new);
    let _node = alice.node("");
    let first = alice.publish("first@1.0.0", "--copies 0");
    for (name, person) in [("bob", &bob), ("carol", &carol)] {
        person.follow(&first);
        person.write("tool/data", name);
        alice.obeys(&person.advice("publish tool --version 1.0.0").replace("NAME", name));
    }
    bob.publish("tool@0.9.0", "--dry-run");
    bob.publish("tool@1.0.0", "--copies 0");
    alice.sees("versions tool", &["bob/tool@1.0.0"]);
    carol.fails("publish tool --version 1.1.0 --dry-run", "the name tool belongs to bob");
    assert_eq!(carol.advice("owner tool --add carol"), "septa owner tool --add carol");
    bob.obeys(&carol.advice("publish tool --version 1.1.0"));
    assert_eq!(carol.ok("owner tool")["owners"], json!(["bob", "carol"]));
    bob.ok("get tool");
    let _carol = carol.node("");
    carol.publish("tool@1.1.0", "--copies 0");
    alice.sees("versions tool", &["carol/tool@1.1.0", "bob/tool@1.0.0"]);
    assert_eq!(bob.list("get tool"), ["carol/tool@1.1.0"]);

    alice.write("tool/data", "alice");
    assert_eq!(alice.advice("yank carol/tool@1.1.0"), alice.advice("publish tool --version 1.2.0"));
    alice.obeys(&alice.advice("yank tool@1.1.0"));
    assert_eq!(alice.ok("owner tool --remove bob,carol")["owners"], json!(["alice"]));
    alice.fails("owner tool --remove alice", "the only owner");
    bob.fails("publish tool --version 1.3.0", "belongs to alice");
    alice.ok("yank carol/tool@1.1.0");
    assert_eq!(alice.ok("versions tool")["packages"][0]["yanked"], true);
    assert!(alice.obeys(&alice.advice("get tool@1.1")).contains("yanked"));
}

#[test]
fn what_git_ignores_is_not_published() {
    let alice = Person::new("alice");
    for (name, content) in [(".gitignore", ".env\n*.log"), (".env", "TOKEN"), ("main.py", ""), ("a.log", "")] {
        alice.write(&format!("tool/{name}"), content);
    }
    symlink("main.py", alice.path("tool/link.py")).unwrap();
    let Ok(init) = Command::new("git").args(["init", "-q"]).current_dir(alice.path("tool")).status() else {
        eprintln!("SKIPPED: git is not installed");
        return;
    };
    assert!(init.success());
    alice.write("tool/notes.swp", "");
    alice.write(".config/git/ignore", "*.swp");
    let expected = [".gitignore", "link.py", "main.py"];
    assert_eq!(alice.ok("publish tool --dry-run")["files"], json!(expected));
    assert_eq!(alice.ok("publish tool --dry-run --no-ignore")["files"].as_array().unwrap().len(), 6);
    assert!(stdout(&alice.run("publish tool --dry-run")).starts_with(&expected.join("\n")));
    alice.fails("search", "no registry is followed");
    alice.fails("publish tool --dry-run --home tool/new", "holds the private files");

    alice.warns("publish tool --version 1.0.0", "leaving out 3 hidden or ignored entries");
    alice.write("crate/Cargo.toml", "");
    alice.warns("publish crate --dry-run", "cargo package");
    alice.write("tool/.env", "ANOTHER");
    alice.ok("publish tool --version 1.0.0");
    alice.ok("get tool");
    assert_eq!(fs::read_dir(alice.path(TOOL)).unwrap().count(), expected.len());
    assert!(expected.iter().all(|name| alice.path(TOOL).join(name).symlink_metadata().unwrap().is_file()));
    assert!(fs::read_dir(alice.path(".septa")).unwrap().all(|entry| !format!("{entry:?}").contains("publish-")));
}

#[test]
fn what_get_could_not_save_is_not_published() {
    let alice = Person::new("alice");
    let longest = format!("1.0.0-{:a<244}", "");
    alice.publish(&format!("tool@{longest}+build.7"), "");
    alice.fails(&format!("publish tool --version {longest}a"), "choose a shorter version");
    alice.publish("json@1.0.0", "");
    alice.fails("publish json --version 1.1.0-rc.1 --needs json@1", "only one release of a major");
    alice.publish("json@1.1.0", "--needs json@1");
    alice.publish("json@1.2.0-rc.1", "");
    alice.fails("publish tool --version 2.0.0 --needs json@1,json@1.2.0-rc.1", "only one release of a major");
    alice.write("nothing", "");
    fs::create_dir(alice.path("void")).unwrap();
    for name in ["nothing", "void"] {
        alice.ok(&format!("publish {name} --version 1.0.0"));
    }
    assert_eq!(alice.list("get tool json nothing void").len(), 4);
    assert_eq!(alice.list("get").len(), 4);
}

#[test]
fn a_used_or_edited_package_blocks_no_other_and_can_be_repaired() {
    let alice = Person::new("alice");
    alice.publish("tool@1.0.0", "");
    alice.publish("other@1.0.0", "");
    for (into, flag) in [("septa_packages", ""), ("it's", " --into it's")] {
        let file = |name: &str| format!("{into}/alice/tool@1.0.0/{name}");
        alice.ok(&format!("get tool{flag}"));
        alice.write(&file("__pycache__/data.pyc"), "");
        symlink("data", alice.path(&file("link"))).unwrap();
        alice.warns(&format!("get{flag}"), "files that were not published: __pycache__, link");
        alice.write(&file("data"), "TOOL@1.0.0");
        alice.warns(&format!("get other{flag}"), "differs from the published alice/tool@1.0.0 in data");
        assert_eq!(alice.read(&format!("{into}/alice/other@1.0.0/data")), "other@1.0.0");
        alice.fails(&format!("get tool{flag}"), "in data");
        alice.obeys(&alice.advice(&format!("get{flag}")));
        assert_eq!(alice.read(&file("data")), "tool@1.0.0");
        assert_eq!(stderr(&alice.run(&format!("get{flag}"))), "");
        assert_eq!(fs::read_dir(alice.path(into).join("alice")).unwrap().count(), 2);
    }
}

#[test]
fn a_yank_leads_to_an_older_release_but_breaks_no_lock_file() {
    let alice = Person::new("alice");
    let _node = alice.node("");
    for (release, flags) in [
        ("json@1.0.0", ""),
        ("json@1.5.0", ""),
        ("text@1.0.0", ""),
        ("app@1.0.0", "--needs json@1.5,text"),
        ("tool@1.0.0", "--needs json@1"),
        ("tool@1.1.0", "--needs json@1.5"),
    ] {
        alice.publish(release, format!("{flags} --copies 0").trim());
    }
    let locked = alice.list("get app");
    let lock = alice.read("septa.lock");
    alice.write("septa.lock", lock.split("\n[[package]]").take(2).collect::<Vec<_>>().join("\n[[package]]"));
    alice.obeys(&alice.advice("get"));
    assert_eq!(alice.list("get"), locked);

    alice.write("septa.lock", lock);
    alice.ok("yank json@1.5.0");
    alice.warns("get tool", "alice/tool@1.1.0 is passed over");
    assert_eq!(alice.list("get"), [&locked[..], &["alice/tool@1.0.0".into()]].concat());
    assert!(alice.obeys(&alice.advice("get app")).contains("alice/json  1.0.0"));
}

#[test]
fn advice_keeps_the_home_folder() {
    let alice = Person::new("alice");
    alice.publish("tool@1.0.0", "--home work");
    assert!(alice.obeys(&alice.advice("get tool@2 --home work")).contains("1.0.0"));
    alice.ok("get tool --home work");
    alice.write(&format!("{TOOL}/data"), "");
    alice.obeys(&alice.advice("get --home work"));
    alice.warns("yank tool@1.0.0 --home work", "run septa node --home work until");
    assert!(!alice.path(".septa").exists());
}

#[test]
fn a_fresh_clone_needs_only_get_and_hears_of_a_yank() {
    let [alice, bob, carol] = ["alice", "bob", "carol"].map(Person::new);
    let origin = alice.node("");
    let key = alice.publish("tool@1.0.0", "--copies 0 --public")["release"]["registry"].clone();
    alice.ok("get tool");
    bob.write("septa.lock", alice.read("septa.lock"));
    bob.warns("get", "following the registry in septa.lock");
    assert_eq!(bob.read(&format!("{TOOL}/data")), "tool@1.0.0");
    bob.ok("get tool");
    assert_eq!(bob.read("septa.lock"), alice.read("septa.lock"));
    alice.ok("yank tool@1.0.0");
    bob.warns("get", "alice/tool@1.0.0 was yanked");

    drop(origin);
    bob.warns("get", "news may be missing");
    let _mirror = bob.node("");
    carol.write("septa.lock", alice.read("septa.lock"));
    let unknown = carol.advice(&format!("search --registry {}", text(&key)));
    let mirror = carol.advice("get --timeout 0.5");
    assert!(unknown.starts_with(&mirror));
    carol.obeys(&mirror.replace("ADDRESS", &bob.address));
    assert_eq!(carol.list("get"), ["alice/tool@1.0.0"]);
}

#[test]
fn a_fresh_clone_gets_only_its_locked_releases_of_a_private_registry() {
    let [alice, bob] = ["alice", "bob"].map(Person::new);
    let _origin = alice.node("");
    alice.publish("tool@1.0.0", "--copies 0");
    alice.ok("get tool");
    alice.publish("secret@1.0.0", "--copies 0");

    bob.write("septa.lock", alice.read("septa.lock"));
    bob.warns("get", "need its --read-key");
    assert_eq!(bob.read(&format!("{TOOL}/data")), "tool@1.0.0");
    bob.fails("get secret", "need its --read-key");
    let key = alice.ok("follow")["registries"][0]["registry"].clone();
    bob.fails(&format!("follow {} --timeout 2", text(&key)), "ask a member for the line");
    alice.warns("publish ./tool --version 2.0.0 --copies 0 --public", "your registry is public now");
}

#[test]
fn a_publication_without_copies_warns_if_no_node_has_heard_of_it() {
    let alice = Person::new("alice");
    alice.write("tool/data", "text");
    alice.warns("publish ./tool --version 1.0.0 --copies 0", "no other node has heard of this yet");
}
