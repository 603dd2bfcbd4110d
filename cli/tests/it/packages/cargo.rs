//! The real cargo takes crates from a node.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    process::{Command, Output},
};

use flate2::{Compression, write::GzEncoder};
use serde_json::Value;

use super::person::{Background, Person, text};
use crate::support::{
    json_lines,
    node::{eventually, refused},
    stderr, stdout,
};

/// Runs cargo in a folder. It knows only the registry `team`, at `index`.
fn cargo(person: &Person, index: &str, folder: &str, line: &str) -> Output {
    let config = format!("registries.team.index = 'sparse+http://{index}/'\nnet.retry = 0\nhttp.proxy = ''");
    person.write("cargo/config.toml", config);
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(line.split(' ')).current_dir(person.path(folder)).env("CARGO_HOME", person.path("cargo"));
    refused(cargo.env("CARGO_TARGET_DIR", person.path("target")).env_remove("CARGO_NET_OFFLINE"))
}

#[track_caller]
fn succeeds(output: Output) -> String {
    assert!(output.status.success(), "{output:?}");
    stdout(&output)
}

#[track_caller]
fn fails(output: Output, words: &str) {
    assert!(!output.status.success() && stderr(&output).contains(words), "{output:?}");
}

/// Writes the project of a release, such as `tool@1.0.0`.
fn project(person: &Person, release: &str, tables: &str, file: &str, code: &str) {
    let (name, version) = release.split_once('@').unwrap();
    let package = format!("name = '{name}'\nversion = '{version}'\nedition = '2021'\ndescription = 'For the team'");
    person.write(&format!("{name}/Cargo.toml"), format!("[package]\n{package}\n[workspace]\n{tables}"));
    person.write(&format!("{name}/src/{file}"), code);
}

/// Publishes a library whose function `text` returns `value`.
fn publish(person: &Person, index: &str, release: &str, tables: &str, value: &str) -> Value {
    project(person, release, tables, "lib.rs", &format!("pub fn text() -> String {{ {value}.to_string() }}"));
    succeeds(cargo(person, index, release.split_once('@').unwrap().0, "package --no-verify --allow-dirty"));
    person.ok(&format!("publish target/package/{}.crate --copies 0", release.replace('@', "-")))
}

/// Starts a node, and returns the address of its index.
fn node(person: &Person) -> (Background, String) {
    let node = person.node("--cargo 0");
    let address = node.printed().lines().find_map(|line| line.strip_prefix("CARGO ")).unwrap().to_owned();
    (node, address)
}

/// Returns the whole response, with its head.
fn get(address: &str, host: &str, path: &str) -> String {
    let (mut socket, mut answer) = (TcpStream::connect(address).unwrap(), String::new());
    write!(socket, "GET /{path} HTTP/1.1\r\nhost: {host}\r\n\r\n").unwrap();
    socket.read_to_string(&mut answer).unwrap();
    answer
}

fn await_releases(person: &Person, expected: &[&str]) {
    eventually("the releases", || Some(person.list("search crate")).filter(|all| all != expected).map_or(Ok(()), Err));
}

#[test]
fn cargo_adds_and_builds_a_crate_of_the_team() {
    let [alice, bob] = ["alice", "bob"].map(Person::new);
    let (origin, (_node, address)) = (alice.node(""), node(&bob));
    let first = publish(&alice, &address, "Team_Json@1.4.2", "[features]\nfast = []", "cfg!(feature = \"fast\")");
    assert_eq!(first["release"]["description"], "For the team");
    bob.follow(&first);
    let index = &format!("{address}/{}", text(&first["release"]["registry"]));
    let needs =
        "[dependencies]\njson = { package = 'Team_Json', version = '1', registry = 'team', features = ['fast'] }";
    publish(&alice, index, "tool@1.2.0", needs, "json::text()");
    publish(&alice, index, "tool@1.3.0", "", "\"yanked\"");
    alice.ok("yank tool@1.3.0");
    await_releases(&bob, &["alice/team_json@1.4.2", "alice/tool@1.2.0"]);

    project(&bob, "app@0.1.0", "", "main.rs", "fn main() { print!(\"{}\", tool::text()) }");
    succeeds(cargo(&bob, index, "app", "add tool --registry team"));
    assert!(bob.read("app/Cargo.toml").contains("\"1.2.0\""));
    // Bob's node has the crates now.
    drop(origin);
    assert_eq!(succeeds(cargo(&bob, index, "app", "run")), "true");
    fails(cargo(&bob, index, "app", "add other --registry team"), "could not be found");
}

#[test]
fn no_publisher_is_preferred_to_another() {
    let [alice, bob] = ["alice", "bob"].map(Person::new);
    let ((_node, address), _bob) = (node(&alice), bob.node(""));
    let first = publish(&alice, &address, "tool@1.0.0", "", "1");
    let (key, index) = (bob.follow(&first), &format!("{address}/{}", text(&first["release"]["registry"])));
    alice.ok(&format!("admit bob {key}"));
    eventually("the admission", || bob.ok("follow")["registries"][0]["name"].as_str().map(drop).ok_or("no name"));
    publish(&bob, index, "tool@1.9.0", "", "2");
    await_releases(&alice, &["alice/tool@1.0.0", "bob/tool@1.9.0"]);

    project(&alice, "app@0.1.0", "", "main.rs", "fn main() {}");
    let add = |index: &str| cargo(&alice, index, "app", "add tool --registry team --dry-run");
    fails(add(index), "alice and bob publish tool");
    assert!(stderr(&add(&format!("{index}/~bob"))).contains("v1.9.0"));
    alice.ok(&format!("remove {key}"));
    assert!(stderr(&add(index)).contains("v1.0.0"));
    fails(add(&format!("{address}/{key}")), "is not followed");
    fails(add(&address), "septa follow lists the keys");
}

#[test]
fn a_lost_or_false_version_is_reported_and_spoils_no_other() {
    let [alice, bob] = ["alice", "bob"].map(Person::new);
    let (origin, (node, address)) = (alice.node(""), node(&bob));
    let first = publish(&alice, &address, "tool@1.0.0", "", "1");
    let index = &format!("{address}/{}", text(&first["release"]["registry"]));
    alice.fails("publish target/package/tool-1.0.0.crate --version 1.1.0", "its Cargo.toml says tool@1.0.0");
    alice.write("text.crate", "no archive");
    alice.fails("publish text.crate --version 1.1.0", "cannot be published as a crate");
    fs::copy(alice.path("target/package/tool-1.0.0.crate"), alice.path("copy")).unwrap();
    alice.ok("publish copy --name tool --version 1.1.0 --words crate --copies 0");
    bob.follow(&first);

    project(&bob, "app@0.1.0", "", "main.rs", "fn main() {}");
    let add = |name: &str| cargo(&bob, index, "app", &format!("add {name} --registry team --dry-run"));
    assert!(stderr(&add("tool")).contains("v1.0.0"));
    node.wait_for("alice/tool@1.1.0 is not a crate");
    publish(&alice, index, "late@1.0.0", "", "1");
    await_releases(&bob, &["alice/late@1.0.0", "alice/tool@1.1.0"]);
    drop(origin);
    fails(add("late"), "no reachable node has alice/late@1.0.0");
    let _origin = alice.node("");
    eventually("the publisher", || Some(add("late")).filter(|run| !run.status.success()).map_or(Ok(()), Err));
    node.wait_for("has a version again");
}

#[test]
fn a_crate_can_have_more_versions_than_are_fetched_at_once() {
    let [alice, bob] = ["alice", "bob"].map(Person::new);
    let (_origin, (_node, address)) = (alice.node(""), node(&bob));
    let published =
        Vec::from_iter((0..17).map(|minor| publish(&alice, &address, &format!("tool@1.{minor}.0"), "", "1")));
    bob.follow(&published[0]);
    let page = get(&address, &address, &format!("{}/to/ol/tool", text(&published[0]["release"]["registry"])));
    let entries = json_lines(page.split_once("\r\n\r\n").unwrap().1);
    assert!(entries.iter().map(|entry| &entry["vers"]).eq(published.iter().map(|one| &one["release"]["version"])));
}

#[test]
fn a_crate_is_published_up_to_32_mib() {
    let alice = Person::new("alice");
    project(&alice, "tool@1.0.0", "", "lib.rs", "");
    succeeds(cargo(&alice, "127.0.0.1", "tool", "package --no-verify --allow-dirty"));
    let file = fs::File::options().write(true).open(alice.path("target/package/tool-1.0.0.crate")).unwrap();
    file.set_len((32 << 20) + 1).unwrap();
    alice.fails("publish target/package/tool-1.0.0.crate", "longer than 33554432 bytes");
    file.set_len(32 << 20).unwrap();
    let key = alice.ok("publish target/package/tool-1.0.0.crate")["release"]["registry"].clone();
    let (_node, address) = node(&alice);
    assert!(get(&address, &address, &format!("{}/to/ol/tool", text(&key))).contains(r#""vers":"1.0.0""#));
}

#[test]
fn a_publishers_text_stays_text_in_an_error() {
    let (alice, manifest) = (Person::new("alice"), r#"package = { name = "tool", version = "\u001b[2J" }"#);
    let (mut archive, mut header) =
        (tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast())), tar::Header::new_gnu());
    header.set_size(manifest.len() as u64);
    archive.append_data(&mut header, "tool/Cargo.toml", manifest.as_bytes()).unwrap();
    alice.write("tool", archive.into_inner().unwrap().finish().unwrap());
    let key = alice.ok("publish tool --version 1.0.0 --words crate")["release"]["registry"].clone();
    let (_node, address) = node(&alice);
    let page = get(&address, &address, &format!("{}/to/ol/tool", text(&key)));
    assert!(page.contains("[2J") && !page.contains('\x1b'), "{page:?}");
}

#[test]
fn a_web_page_cannot_read_the_index() {
    let alice = Person::new("alice");
    let (_node, address) = node(&alice);
    let path = format!("{}/config.json", text(&alice.publish("tool@1.0.0", "--copies 0")["release"]["registry"]));
    for (host, status) in [("localhost:1", "200"), ("[::1]", "200"), ("127.0.0.1.example.com", "403"), ("", "403")] {
        assert_eq!(&get(&address, host, &path)[9..12], status, "{host}");
    }
}
