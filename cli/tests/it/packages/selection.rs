//! What `publish` refuses to choose, and the advice that it gives then.

use std::{fs, os::unix::fs::MetadataExt};

use super::person::Person;
use crate::support::{PROGRAM, node::refused, stderr, stdout};

const DRY: &str = "publish p --dry-run";
const PEM: &str = include_str!("../../keys/ed25519.pkcs8.pem");

fn author() -> Person {
    let alice = Person::new("alice");
    alice.write("p/main.py", "print()");
    alice
}

/// Runs a line in a shell. Returns the files that it lists, or else its error.
fn listed(person: &Person, line: &str) -> Result<String, String> {
    let output = refused(&mut person.shell(line));
    let list = stdout(&output).replace("this was a dry run; nothing was published", "");
    if output.status.success() { Ok(Vec::from_iter(list.split_whitespace()).join(" ")) } else { Err(stderr(&output)) }
}

#[test]
fn septas_own_keys_are_refused_wherever_they_are() {
    let alice = author();
    for (create, what) in [("id", "the private key of a node"), ("key", "a team's key")] {
        alice.obeys(&format!("septa {create} new --out p/mine"));
        alice.fails(DRY, &format!("p/mine looks like {what}; move it away, or add --no-ignore"));
        alice.fails("publish p/mine --dry-run", what);
        alice.warns(&format!("{DRY} --no-ignore"), &format!("p/mine looks like {what}, and is part of the package"));
        alice.obeys("rm p/mine");
    }
    assert_eq!(alice.ok(DRY)["files"][0], "main.py");

    alice.write("c-1.0.0/Cargo.toml", "[package]\nname = 'c'\nversion = '1.0.0'");
    alice.write("c-1.0.0/test.pem", PEM);
    alice.obeys("septa id new --out c-1.0.0/node.key; tar czf c.crate c-1.0.0");
    alice.fails("publish c.crate --dry-run", "c-1.0.0/node.key in");
    alice.obeys("rm c-1.0.0/node.key; tar czf c.crate c-1.0.0");
    alice.warns("publish c.crate --dry-run", "looks like a private key, and is part of the package");
}

#[test]
fn another_private_key_is_refused_unless_git_tracks_it() {
    let alice = author();
    alice.write("p/server.pem", PEM);
    let wide_advice = "add --no-ignore, which also publishes all hidden and ignored files";
    alice.fails(DRY, &format!("p/server.pem looks like a private key; move it away, or {wide_advice}"));
    if !refused(&mut alice.shell("git init -q p")).status.success() {
        return eprintln!("SKIPPED: git is not installed");
    }
    alice.write("p/.env", "TOKEN");
    alice.write("p/.git/info/exclude", ".env");
    let error = stderr(&alice.run(DRY));
    alice.obeys(error.split_once("track it: ").expect(&error).1.trim_end());
    alice.warns(DRY, "p/server.pem looks like a private key, and is part of the package");
    assert_eq!(listed(&alice, &format!("septa {DRY}")).unwrap(), "main.py server.pem");

    // Tracking does not help with these.
    alice.obeys("septa id new --out p/node.key");
    alice.fails(DRY, wide_advice);
    alice.obeys("rm p/node.key; git init -q p/nested; cp p/server.pem p/nested");
    alice.fails(DRY, wide_advice);
}

#[test]
fn what_no_option_includes_is_left_out_without_a_warning() {
    let alice = author();
    alice.obeys("mkdir p/.hg p/septa_packages; mkfifo p/pipe");
    assert_eq!(stderr(&alice.run(DRY)), "");
    alice.write("p/.env", "");
    alice.warns(DRY, "leaving out 1 hidden or ignored entry");
    alice.obeys("rm p/.env p/main.py");
    alice.fails(DRY, "has no file to publish");
}

#[test]
fn the_global_list_is_obeyed_with_and_without_git_and_must_be_readable() {
    let alice = author();
    for name in ["p/a.tmp", "p/b.bak"] {
        alice.write(name, "");
    }
    alice.write(".config/git/ignore", "*.tmp\r");
    alice.write("my list", "*.bak");
    let runs = [format!("septa {DRY}"), format!("PATH=/nowhere '{PROGRAM}' {DRY}")];
    for run in &runs {
        assert_eq!(listed(&alice, run).unwrap(), "b.bak main.py");
    }
    alice.write(".gitconfig", "[core]\n\texcludesFile = \"~/my list\"\n");
    for run in &runs {
        assert_eq!(listed(&alice, run).unwrap(), "a.tmp main.py");
    }

    let is_root = fs::metadata(alice.path("")).unwrap().uid() == 0;
    let wrapper = if is_root { "setpriv --bounding-set=-dac_override,-dac_read_search" } else { "" };
    let error = listed(&alice, &format!("chmod 0 'my list'; {wrapper} septa {DRY}")).unwrap_err();
    assert!(error.contains("my list: Permission denied"), "{error}");
    alice.write(".gitconfig", "[include]\npath = other");
    alice.write("other", "[core]\nexcludesFile = ~/included");
    alice.write("included", "*.bak\n*.tmp");
    assert!(listed(&alice, &runs[1]).unwrap_err().contains("install git"));
    if listed(&alice, "git --version").is_ok() {
        assert_eq!(listed(&alice, &runs[0]).unwrap(), "main.py");
    }
}

#[test]
fn the_advice_for_a_broken_repository_and_an_ignored_folder_works() {
    let alice = author();
    if !refused(&mut alice.shell("git init -q p")).status.success() {
        return eprintln!("SKIPPED: git is not installed");
    }
    alice.write("p/.git/index", "damaged");
    let error = stderr(&alice.run(DRY));
    let (cause, command) = error.split_once("; fix what this reports: ").expect(&error);
    assert!(cause.ends_with(listed(&alice, command).unwrap_err().trim_end()), "{error}");

    // A hook of another repository has these variables.
    alice.obeys(
        "rm p/.git/index; echo '*' >p/.git/info/exclude; git init -q other; touch other/main.py; git -C other add .",
    );
    let error = listed(&alice, &format!("GIT_INDEX_FILE=$PWD/other/.git/index septa {DRY}")).unwrap_err();
    assert!(error.contains("is hidden or ignored; add --no-ignore"), "{error}");
    assert_eq!(listed(&alice, &format!("septa {DRY} --no-ignore")).unwrap(), "main.py");
}
