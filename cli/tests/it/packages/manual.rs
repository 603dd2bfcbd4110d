//! Types the page "Packages for a team" into shells, and compares the output.

use std::{collections::BTreeMap, fs, process::Command};

use super::person::Person;
use crate::support::{node::refused, stdout};

/// The values of the page's placeholders.
type Values = BTreeMap<String, String>;

fn shell(person: &Person, line: &str, values: &Values) -> Command {
    let words: Vec<_> = line.split(' ').map(|word| values.get(word).map_or(word, String::as_str)).collect();
    person.shell(&words.join(" "))
}

/// Compares a line up to its `...`. A placeholder takes the first value that is printed in its place.
fn compare(shown: &str, printed: &str, values: &mut Values) {
    let mut words = printed.split_whitespace();
    for expected in shown.split_whitespace().take_while(|word| *word != "...") {
        let word = words.next().unwrap_or_default();
        let is_placeholder = expected.ends_with("_KEY") || expected.ends_with("_ADDRESS");
        let expected =
            if is_placeholder { values.entry(expected.into()).or_insert(word.into()).as_str() } else { expected };
        assert_eq!(word, expected, "{printed}");
    }
    assert!(shown.ends_with("...") || words.next().is_none(), "{printed}");
}

#[test]
fn the_page_works_as_written() {
    let page = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/cli/packages.md")).unwrap();
    let people = BTreeMap::from(["alice", "bob", "server", "carol"].map(|name| (name, Person::new(name))));
    let (mut values, mut running, mut printed) = (Values::new(), Vec::new(), Vec::new());
    for block in page.split("```").skip(1).step_by(2) {
        if let Some(file) = block.strip_prefix("toml\n") {
            people["bob"].write(&file.lines().next().unwrap()[2..], file);
        }
        for line in block.strip_prefix("console\n").unwrap_or_default().lines() {
            let Some((name, typed)) = line.split_once("$ ") else {
                compare(line, &printed.pop().unwrap_or_else(String::new), &mut values);
                continue;
            };
            let person = &people[name];
            match typed.strip_suffix(" &") {
                // Without a terminal, only JSON shows when it has begun.
                Some("septa subscribe") => running.insert(0, person.subscribe()),
                Some(typed) => {
                    running.push(person.spawn(shell(person, &format!("exec {typed}"), &values)));
                    running.last().unwrap().wait_for("READY");
                }
                None => {
                    let output = refused(&mut shell(person, typed, &values));
                    assert!(output.status.success(), "{line}: {output:?}");
                    printed = stdout(&output).lines().rev().map(str::to_owned).collect();
                }
            }
            if typed.contains("publish ./report") {
                running[0].hears(&["bob/report@0.1.0"]);
            }
        }
    }
    assert_eq!((values.len(), running.len()), (6, 4));
    running.into_iter().for_each(|process| process.stop());
}
