//! Removed owners and keys.

use serde_json::json;

use super::person::{Person, text};
use crate::{
    formats::unpack,
    support::{stderr, stdout},
};

/// Runs a command that must succeed, and checks that its warnings have each of the `parts`.
#[track_caller]
fn warns_of(person: &Person, line: &str, parts: &[&str]) -> String {
    let output = person.run(line);
    let warnings = stderr(&output);
    assert!(output.status.success() && parts.iter().all(|part| warnings.contains(part)), "{line}: {output:?}");
    warnings
}

#[test]
fn a_removed_owner_who_is_offline_changes_nothing() {
    let [alice, dan] = ["alice", "dan"].map(Person::new);
    let node = alice.node("");
    let key = dan.follow(&alice.publish("app@0.1.0", "--copies 0"));
    alice.ok(&format!("admit dan {key}"));
    dan.publish("lib@2.0.0", "--copies 0");
    alice.sees("versions lib", &["dan/lib@2.0.0"]);
    alice.publish("app@1.0.0", "--needs lib@2 --copies 0");
    alice.ok("owner lib --add alice --remove dan");
    node.stop();

    dan.ok("yank lib@2.0.0 --timeout 0.1");
    dan.publish("lib@1.0.1", "--copies 0 --timeout 0.1");
    dan.publish("lib@2.5.0", "--copies 0 --timeout 0.1");
    dan.ok("get lib --timeout 0.1");
    let _nodes = [alice.node(""), dan.node("")];
    dan.publish("marker@1.0.0", "--copies 0");
    alice.sees("search marker", &["dan/marker@1.0.0"]);

    assert_eq!(alice.list("versions dan/lib"), ["dan/lib@2.0.0"]);
    assert_eq!(alice.list("get app"), ["alice/app@1.0.0", "dan/lib@2.0.0"]);
    let late = "dan/lib@2.5.0 was published after its publisher was removed as an owner";
    warns_of(&dan, "get", &[late, "to replace it, add lib@2 to this command"]);
    assert_eq!(dan.list("get lib@2"), ["dan/lib@2.0.0"]);
    let effects = ["dan/lib@1.0.1, dan/lib@2.5.0 can now be chosen", "dan/lib@2.0.0 can no longer be chosen"];
    warns_of(&alice, "owner lib --add dan", &effects);
}

#[test]
fn a_yank_outlasts_its_key_unless_that_was_stolen() {
    let [alice, bob, carol] = ["alice", "bob", "carol"].map(Person::new);
    let _node = alice.node("");
    let published = alice.publish("tool@1.0.0", "--copies 0");
    let key = bob.follow(&published);
    alice.ok(&format!("admit bob {key}"));
    alice.ok("owner tool --add bob");
    alice.publish("app@1.0.0", "--needs tool@1 --copies 0");
    bob.ok("yank tool@1.0.0");
    alice.sees("search tool", &[]);
    alice.fails("get app", "needs alice/tool@1.0.0 or a compatible later release, but alice/tool@1.0.0 is yanked");
    assert!(alice.obeys(&alice.advice("get app")).contains("1.0.0"));

    let effects = ["yanks of alice/tool@1.0.0 stay", "tool (from alice and bob to alice)"];
    assert!(!warns_of(&alice, &format!("remove {key}"), &effects).contains("changes to the owners"));
    alice.fails("owner tool --add bob", "the registry has no publisher bob");
    carol.follow(&published);
    assert_eq!(carol.ok("versions tool")["packages"][0]["yanked"], json!(true));
    let again = stdout(&bob.run(&bob.follow_command(&published)));
    assert!(again.contains("Your key was removed") && !again.contains("septa admit"), "{again}");

    alice.warns(&format!("remove {key} --stolen"), "alice/tool@1.0.0 can now be chosen");
    assert_eq!(carol.list("search tool"), ["alice/tool@1.0.0"]);
}

#[test]
fn the_releases_of_a_removed_key_leave_the_lock_file_and_its_owners_are_named() {
    let [alice, bob, carol] = ["alice", "bob", "carol"].map(Person::new);
    let _node = alice.node("");
    let published = alice.publish("tool@1.0.0", "--copies 0");
    let key = bob.follow(&published);
    alice.ok(&format!("admit bob {key}"));
    alice.ok(&format!("admit carol {}", carol.follow(&published)));
    alice.ok("owner tool --add bob");
    let _bobs_node = bob.node("");
    bob.sees("versions tool", &["alice/tool@1.0.0"]);
    bob.ok("owner tool --add carol");
    bob.publish("tool@1.1.0", "--copies 0");
    bob.publish("tool@2.0.0", "--copies 0");
    alice.sees("versions tool@2", &["bob/tool@2.0.0"]);
    alice.publish("app@1.0.0", "--needs tool@1.1 --copies 0");
    assert_eq!(alice.list("get tool@1 tool@2"), ["bob/tool@1.1.0", "bob/tool@2.0.0"]);

    let owners = "the key's changes to the owners of tool stay";
    let hidden = "bob/tool@1.1.0, bob/tool@2.0.0 can no longer be chosen";
    warns_of(&alice, &format!("remove {key}"), &[owners, hidden, "alice/app@1.0.0 can now be fetched only"]);
    alice.warns(&format!("remove {key} --stolen"), owners);
    alice.fails("get app", "but the key of bob that it relies on was removed");
    assert!(alice.obeys(&alice.advice("get app")).contains("alice/tool"));

    warns_of(&alice, "get", &["to replace it, add tool@1 to", "to replace it, add tool to"]);
    assert_eq!(alice.list("get tool@1"), ["alice/tool@1.0.0", "bob/tool@2.0.0"]);
    assert_eq!(alice.list("get tool"), ["alice/tool@1.0.0"]);

    let new_key = Person::new("bob").follow(&published);
    alice.warns(&format!("admit bob {new_key}"), "tool (from alice and carol to alice and bob and carol)");
}

#[test]
fn the_removals_and_labels_of_a_stored_registry_are_read() {
    check_stored_removals("removals-1.tar.gz");
}

#[test]
fn the_removals_and_labels_that_6db5465c_has_stored_are_read() {
    check_stored_removals("removals-1-6db5465c.tar.gz");
}

/// Opens the home folder of a registry's owner, whose publishers are away. It has every kind of record that removals leave.
///
/// Bob's key is removed, and has yanked `tool@1.0.0`. Eve's was stolen, and has yanked `tool@1.1.0`. Dan is a former
/// owner of `lib`, and has since yanked 1.0.0 and published 0.9.0. Dan has also replaced Alice by Carol as an
/// owner of `web`, which Alice's node has not confirmed, and Carol has published `web@9.0.0`.
fn check_stored_removals(sample: &str) {
    let alice = Person::new("alice");
    unpack(sample, alice.path(""));
    let _node = alice.node("");

    let versions = alice.ok("versions tool");
    assert_eq!([&versions["packages"][0]["yanked"], &versions["packages"][1]["yanked"]], [false, true]);
    assert_eq!(alice.list("search --category text --tag cli"), ["alice/tool@1.1.0"]);
    assert_eq!(alice.list("versions lib"), ["dan/lib@1.0.0"]);
    assert_eq!(alice.list("search lib"), ["dan/lib@1.0.0"]);
    for (name, owners) in [("tool", json!(["alice"])), ("lib", json!(["alice"])), ("web", json!(["dan", "carol"]))] {
        assert_eq!(alice.ok(&format!("owner {name}"))["owners"], owners);
    }
    warns_of(&alice, "owner lib --add dan", &["dan/lib@0.9.0 can now be", "dan/lib@1.0.0 can no longer be"]);

    let followed = alice.ok("follow");
    let mut publishers = followed["registries"][0]["publishers"].as_array().unwrap().iter();
    let dan = text(&publishers.find(|publisher| publisher["name"] == "dan").unwrap()["key"]);
    let effects = ["web (from dan and carol to alice)", "carol/web@9.0.0 can now be found only by the full name"];
    assert!(!warns_of(&alice, &format!("remove {dan} --stolen"), &effects).contains("changes to the owners"));
}
