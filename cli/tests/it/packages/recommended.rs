//! Runs the commands that the messages about packages recommend, as they are printed.

use super::person::{Person, text};
use crate::support::{ClosedPort, stderr};

/// Words that end a command within a sentence.
const ENDS: [&str; 5] = [";", ", with ", " until ", " lists ", "\n"];

/// Runs `line`, and returns the last command in its messages.
#[track_caller]
fn recommended(person: &Person, line: &str) -> Option<String> {
    let messages = stderr(&person.run(line));
    let (_, command) = messages.rsplit_once(" septa ")?;
    let end = ENDS.iter().filter_map(|end| command.find(end)).min()?;
    Some(format!("septa {}", &command[..end]))
}

/// Everyone has a `--home`, and Alice follows two registries with the same packages, so advice must name both.
#[test]
fn each_recommended_command_works() {
    let [alice, bob, other] = ["alice", "bob", "other"].map(Person::new);
    let _nodes = [alice.node("--home work"), other.node("")];
    let first = alice.publish("tool@1.0.0", "--copies 0 --home work");
    let foreign = other.publish("tool@1.0.0", "--copies 0");
    other.publish("lib@1.0.0", "--copies 0");
    let team = text(&first["release"]["registry"]);
    let foreign = text(&foreign["release"]["registry"]);
    let bobs_key = bob.ok("follow --home work")["key"].clone();
    bob.write("tool/data", "bob");
    bob.write("lib/data", "bob");

    let closed = ClosedPort::reserve();
    let fill = |line: &str| {
        let address = if line.contains(foreign) { &other.address } else { &alice.address };
        let line = line.replace("ADDRESS", address).replace("NAME", "bob").replace("BOB", text(&bobs_key));
        line.replace("TEAM", team).replace("FOREIGN", foreign).replace("CLOSED", &closed.address)
    };
    // Who types which command, who follows its advice, and the command that must succeed afterwards.
    for (person, line, helper, then) in [
        (&bob, "search --registry TEAM", &bob, "search --registry TEAM"),
        (&bob, "publish lib --version 1.0.0", &alice, "publish lib --version 1.0.0 --copies 0"),
        (&alice, "search --registry FOREIGN", &alice, "search --registry FOREIGN"),
        (&alice, "get none", &alice, ""),
        (&alice, "get tool@2 --registry TEAM", &alice, ""),
        (&alice, "publish tool --version 2.0.0 --needs lib@2", &alice, ""),
        (&alice, "remove FOREIGN", &alice, ""),
        (&alice, "owner tool --add eve --registry TEAM", &alice, ""),
        (&alice, "yank lib@1.0.0", &alice, "owner lib --remove bob --registry TEAM"),
        (&bob, "yank lib@1.0.0", &alice, "yank lib@1.0.0"),
        (&bob, "publish tool --version 1.1.0", &alice, "owner tool --remove bob"),
        (&bob, "owner tool --add bob --remove alice", &alice, "publish tool --version 1.1.0 --copies 0"),
        (&alice, "remove BOB", &alice, ""),
        (&alice, "follow BOB CLOSED --timeout 0.1", &alice, ""),
    ] {
        let line = fill(&format!("{line} --home work"));
        let mut command = fill(&recommended(person, &line).expect(&line));
        // A message cannot know the options that another person needs.
        if helper.address != person.address {
            assert!(!command.contains("--home"), "{command}");
            command += " --home work";
            if command.starts_with("septa owner") {
                command += &format!(" --registry {team}");
            }
        }
        helper.obeys(&command);
        if !then.is_empty() {
            person.ok(&fill(&format!("{then} --home work")));
        }
    }
    assert!(!alice.path(".septa").exists() && !bob.path(".septa").exists());
}

#[test]
fn get_recommends_only_a_command_that_completes_the_lock_file() {
    let alice = Person::new("alice");
    let _node = alice.node("");
    for (release, needs) in [
        ("lib@1.0.0", ""),
        ("lib@1.1.0", ""),
        ("stuck@1.0.0", " --needs lib@1.1"),
        ("app@1.0.0", " --needs lib@1.0"),
        ("app@1.1.0", " --needs lib@1.1"),
    ] {
        alice.publish(release, &format!("--copies 0{needs}"));
    }
    let [with_app, with_stuck] = ["app", "stuck"].map(|name| {
        alice.write("septa.lock", "version = 1");
        alice.ok(&format!("get {name}"));
        alice.read("septa.lock")
    });
    let without_lib = Vec::from_iter(with_app.split("\n[[package]]").take(2)).join("\n[[package]]");
    alice.ok("yank lib@1.1.0");

    for (lock, line) in [(&with_app, "get lib"), (&with_app, "get lib@=1.0.0"), (&without_lib, "get")] {
        alice.write("septa.lock", lock);
        let printed = alice.obeys(&recommended(&alice, &format!("{line} --into it's")).unwrap());
        assert!(printed.contains("it's/alice/app@1.0.0") && printed.contains("it's/alice/lib@1.0.0"), "{printed}");
    }

    alice.write("septa.lock", &with_stuck);
    assert_eq!(recommended(&alice, "get lib"), None);
    alice.fails("get lib", "to go on without alice/stuck@1.0.0, delete its entry");
    let entries = with_stuck.split("\n[[package]]").filter(|entry| !entry.contains("alice/stuck"));
    alice.write("septa.lock", Vec::from_iter(entries).join("\n[[package]]"));
    assert_eq!(alice.list("get lib"), ["alice/lib@1.0.0"]);
}
