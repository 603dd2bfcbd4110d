//! Commands name what they leave out, replace or break.

use super::person::Person;
use crate::support::{stderr, stdout};

#[test]
fn publishing_again_names_the_changes_that_have_no_effect() {
    let alice = Person::new("alice");
    let _node = alice.node("");
    alice.write("tool/septa.toml", "version = '1.0.0'\ntags = ['a', 'b']\ncategories = ['Web']\nwords = ['Sales']");
    let publish = "publish tool --copies 0";
    assert_eq!(
        stderr(&alice.run(publish)),
        "septa: warning: your login name, alice, is now your name in this registry\n"
    );
    let same = alice.run(&format!("{publish} --tag b,a"));
    assert_eq!(stderr(&same), "septa: warning: alice/tool@1.0.0 was already published with these files\n");

    for (flags, changes) in [
        ("--tag a,b,c", "adding tag:c"),
        ("--tag a --dry-run", "removing tag:b"),
        ("--category web,text", "adding category:text"),
        ("--words Sales,more --description new", "changing the description, adding more"),
    ] {
        let output = alice.run(&format!("{publish} {flags}"));
        assert!(stderr(&output).contains(&format!("has no effect: {changes}; publish a new version")), "{output:?}");
        assert!(output.status.success() && !stdout(&output).starts_with("published"), "{output:?}");
    }
}

#[test]
fn metadata_that_a_release_lacks_is_named() {
    let alice = Person::new("alice");
    alice.write("tool/septa.toml", "needs = ['json@1', 'log@1']");
    alice.warns("publish tool --dry-run --version 1.0.0+linux", "leaving out +linux");
    alice.warns("publish tool --dry-run --needs json@2", "leaving out log@1, because --needs");

    alice.write("c/Cargo.toml", format!("[package]\nname = 'c'\nversion = '1.0.0'\ndescription = '{:01001}'", 0));
    alice.obeys("tar czf c.crate c");
    alice.warns("publish c.crate --dry-run", "cannot hold all of the crate's description");

    // Some file systems ignore case.
    if !alice.path("tool/Septa.toml").exists() {
        alice.write("tool/Septa.toml", "");
        alice.fails("publish tool --dry-run", "describe the package; rename or delete one");
    }
}

#[test]
fn get_and_yank_name_what_they_replace_delete_and_break() {
    let alice = Person::new("alice");
    let _node = alice.node("");
    alice.publish("json@1.0.0", "--copies 0");
    alice.publish("json@1.1.0", "--copies 0");
    alice.publish("tool@1.0.0", "--copies 0 --needs json@1");
    alice.ok("get tool");
    assert_eq!(stderr(&alice.run("yank json@1.1.0")), "");
    alice.warns("get tool", "septa.lock no longer has alice/json@1.1.0;");
    alice.warns("yank json@1.0.0", "alice/tool@1.0.0 can now be fetched only by a lock file");

    alice.obeys("cd septa_packages/alice/tool@1.0.0; echo mine | tee data notes");
    alice.fails("get", "also has files that were not published: notes");
    alice.warns("get --repair", "by deleting files that were not published: notes");
}
