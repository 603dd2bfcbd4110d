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

#[test]
fn each_difference_from_git_is_named() {
    let alice = author();
    if !refused(&mut alice.shell("git init -q p")).status.success() {
        return eprintln!("SKIPPED: git is not installed");
    }
    alice.obeys("git init -q lib; cd lib; touch a; git add a; git -c user.name=a -c user.email=a@b commit -qm a");
    alice.obeys("for name in here absent; do git -C p -c protocol.file.allow=always submodule add ~/lib $name; done");
    alice.obeys("cd p; touch gone; mkdir sub; ln -s ../main.py sub/link; git add .");
    assert_eq!(stderr(&alice.run(DRY)), "");

    alice.obeys("cd p; rm -rf gone absent .git/modules/absent; mkdir absent; echo a | tee main.py here/a new .token");
    let warnings = stderr(&alice.run(DRY));
    for part in
        ["entry: .token;", "not track: new\n", "git: here/a, main.py, sub/link\n", "checked out: absent, gone\n"]
    {
        assert!(warnings.contains(part), "{part}: {warnings}");
    }
    alice.warns("publish p/sub --dry-run", "in place of links: link");
    let without_git = stderr(&refused(alice.command(DRY).env("PATH", "/nowhere")));
    assert!(without_git.contains("whether they are tracked: .gitmodules, .token"), "{without_git}");

    // A file of the same length has to be compared, for which git would run its filter.
    alice.write("p/main.py", "PRINT()");
    alice.write("p/.gitattributes", "* filter=mark");
    alice.obeys("cd p; git config filter.mark.clean 'touch ~/ran; cat'; git config filter.mark.required true");
    alice.warns(DRY, "main.py");
    assert!(!alice.path("ran").exists());
}

#[test]
fn a_password_is_refused_until_the_advice_is_followed() {
    let alice = author();
    let published = "prod.env looks like a file with a password or token, and is part of the package";
    alice.write("p/prod.env", "TOKEN=abc");
    alice.fails(DRY, "add the line !prod.env to a .gitignore beside it");
    alice.write("p/.gitignore", "!prod.env");
    alice.warns(DRY, published);

    alice.write("p/Cargo.toml", "[package]\nname = 'p'\nversion = '1.0.0'");
    alice.write("p/.cargo_vcs_info.json", r#"{"git": {"dirty": true}}"#);
    alice.obeys("tar czf clean.crate p/*; tar czf dirty.crate p/.cargo_vcs_info.json p/*");
    alice.warns("publish clean.crate --dry-run", "p/prod.env in");
    alice.fails("publish dirty.crate --dry-run", "add --no-ignore");
    alice.warns("publish dirty.crate --dry-run --no-ignore", "p/prod.env in");

    alice.obeys("tar cf p.tar p; tar czf p.tgz p; echo a | tee p.zip damaged.tgz");
    for archive in ["p.tar", "p.tgz"] {
        alice.fails(&format!("publish {archive} --name p --dry-run"), "p/prod.env in");
    }
    for archive in ["p.zip", "damaged.tgz"] {
        alice.warns(&format!("publish {archive} --name p --dry-run"), "cannot search the files in");
    }

    if !refused(&mut alice.shell("rm p/.gitignore; git init -q p; git -C p add .")).status.success() {
        return eprintln!("SKIPPED: git is not installed");
    }
    alice.write("p/prod.env", "TOKEN=the-real-one");
    let error = stderr(&alice.run(DRY));
    alice.obeys(error.split_once("track it: ").expect(&error).1.trim_end());
    alice.warns(DRY, published);
}
