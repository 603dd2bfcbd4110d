//! The real cargo takes crates from a node.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    process::{Command, Output},
};

use flate2::{Compression, write::GzEncoder};
use serde_json::{Value, json};

use super::person::{Background, Person, text};
use crate::{
    formats::unpack,
    support::{
        json_lines,
        node::{eventually, refused},
        stderr, stdout,
    },
};

/// Runs cargo in a folder. It knows only the registry `team`, at `index`.
fn cargo(person: &Person, index: &str, folder: &str, line: &str) -> Output {
    let config = format!("registries.team.index = 'sparse+http://{index}/'\nnet.retry = 0\nhttp.proxy = ''");
    let provider = ["cargo:token-from-stdout", &person.program, "key", "cargo", "--home", &home(person)];
    person.write("cargo/config.toml", format!("{config}\nregistries.team.credential-provider = {provider:?}"));
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(line.split(' ')).current_dir(person.path(folder)).env("CARGO_HOME", person.path("cargo"));
    refused(cargo.env("CARGO_TARGET_DIR", person.path("target")).env_remove("CARGO_NET_OFFLINE"))
}

fn home(person: &Person) -> String {
    person.path(".septa").display().to_string()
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
fn get(person: &Person, address: &str, host: &str, path: &str) -> String {
    let token = person.ok("key cargo");
    let mut socket = TcpStream::connect(address).unwrap();
    write!(socket, "GET /{path} HTTP/1.1\r\nhost: {host}\r\nauthorization: {}\r\n\r\n", text(&token["token"])).unwrap();

    let mut answer = String::new();
    socket.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn cargo_adds_and_builds_a_crate_of_the_team() {
    let [alice, bob] = ["alice", "bob"].map(Person::new);
    let (origin, (_node, address)) = (alice.node(""), node(&bob));
    // Alice's cargo uses Bob's index, too.
    std::fs::copy(bob.path(".septa/cargo.key"), alice.path(".septa/cargo.key")).unwrap();
    let first = publish(&alice, &address, "Team_Json@1.4.2", "[features]\nfast = []", "cfg!(feature = \"fast\")");
    assert_eq!(first["release"]["description"], "For the team");
    bob.follow(&first);
    let index = &format!("{address}/{}", text(&first["release"]["registry"]));
    let needs =
        "[dependencies]\njson = { package = 'Team_Json', version = '1', registry = 'team', features = ['fast'] }";
    publish(&alice, index, "tool@1.2.0", needs, "json::text()");
    publish(&alice, index, "tool@1.3.0", "", "\"yanked\"");
    alice.ok("yank tool@1.3.0");
    bob.sees("search crate", &["alice/team_json@1.4.2", "alice/tool@1.2.0"]);

    project(&bob, "app@0.1.0", "", "main.rs", "fn main() { print!(\"{}\", tool::text()) }");
    succeeds(cargo(&bob, index, "app", "add tool --registry team"));
    succeeds(cargo(&bob, index, "app", "fetch"));
    assert!(bob.read("app/Cargo.toml").contains("\"1.2.0\""));
    // Bob's node has the crates now.
    drop(origin);
    assert_eq!(succeeds(cargo(&bob, index, "app", "run")), "true");
    fails(cargo(&bob, index, "app", "add other --registry team"), "could not be found");
}

#[test]
fn a_second_publisher_who_was_offline_breaks_no_build() {
    let [alice, bob] = ["alice", "bob"].map(Person::new);
    let origin = alice.node("");
    let first = alice.publish("first@1.0.0", "--copies 0");
    let key = bob.follow(&first);
    alice.ok(&format!("admit bob {key}"));
    bob.ok("follow");
    drop(origin);
    publish(&alice, "127.0.0.1", "tool@1.0.0", "", "1");
    publish(&bob, "127.0.0.1", "tool@1.9.0", "", "2");
    let ((_node, address), _bob) = (node(&alice), bob.node(""));
    let index = &format!("{address}/{}", text(&first["release"]["registry"]));
    alice.sees("search crate", &["alice/tool@1.0.0", "bob/tool@1.9.0"]);
    bob.sees("versions tool", &["alice/tool@1.0.0"]);

    project(&alice, "app@0.1.0", "", "main.rs", "fn main() { print!(\"{}\", tool::text()) }");
    let add = |index: &str| cargo(&alice, index, "app", "add tool --registry team --dry-run");
    assert!(stderr(&add(&format!("{index}/~bob"))).contains("v1.9.0"));
    succeeds(cargo(&alice, index, "app", "add tool --registry team"));
    assert_eq!(succeeds(cargo(&alice, index, "app", "run")), "1");
    alice.obeys(&bob.advice("publish target/package/tool-1.9.0.crate"));
    assert_eq!(succeeds(cargo(&alice, index, "app", "run --locked")), "1");
    succeeds(cargo(&alice, index, "app", "update"));
    assert_eq!(succeeds(cargo(&alice, index, "app", "run")), "2");
    fails(add(&format!("{address}/{key}")), "is not followed");
    fails(add(&address), "septa follow lists the keys");
}

#[test]
fn cargo_builds_whatever_it_has_packaged() {
    let alice = Person::new("alice");
    let (_node, address) = node(&alice);
    let index = &format!("{address}/{}", text(&alice.publish("first@1.0.0", "--copies 0")["release"]["registry"]));
    // These do not compress, so the line takes several records.
    let features =
        String::from_iter((0..3000_u64).map(|n| format!("f{:x} = []\n", n.wrapping_mul(0x9e37_79b9_7f4a_7c15))));
    publish(&alice, index, "_odd@1.0.0-rc.1", &format!("[features]\n{features}"), "\"odd\"");
    let tables = "[features]\nodd = ['dep:renamed']\n[target.'cfg(unix)'.dependencies]\n\
        renamed = { package = '_odd', version = '1.0.0-rc.1', registry = 'team', optional = true, features = ['f0'] }";
    project(&alice, "zip-sys@0.1.0+zlib.1.3", tables, "lib.rs", "pub use renamed::text;");
    let manifest = alice.read("zip-sys/Cargo.toml");
    alice.write("zip-sys/Cargo.toml", manifest.replace("'For the team'", &format!("\"\\u001b\\n{:é<9000}\"", "")));
    succeeds(cargo(&alice, index, "zip-sys", "package --no-verify --allow-dirty"));
    alice.ok("publish target/package/zip-sys-0.1.0+zlib.1.3.crate --copies 0");

    project(&alice, "app@0.1.0", "", "main.rs", "fn main() { print!(\"{}\", zip_sys::text()) }");
    succeeds(cargo(&alice, index, "app", "add zip-sys --registry team --features odd"));
    assert_eq!(succeeds(cargo(&alice, index, "app", "run")), "odd");
    assert!(alice.read("app/Cargo.lock").contains("0.1.0+zlib.1.3"));
    alice.ok("yank zip-sys@0.1.0+zlib.1.3");
    fails(cargo(&alice, index, "app", "generate-lockfile"), "yanked");
}

/// The home folder has `util@1.0.0` of its owner, and knows of Bob's `util@1.0.1`. They have no owners and no details.
#[test]
fn crates_of_version_1_are_served_and_get_their_lines() {
    let [alice, carol, dave] = ["alice", "carol", "dave"].map(Person::new);
    unpack("crates-1.tar.gz", alice.path(""));
    let (origin, address) = node(&alice);
    let registry = &alice.ok("follow")["registries"][0];
    let page = |person: &Person, address: &str| {
        let page = get(person, address, address, &format!("{}/ut/il/util", text(&registry["registry"])));
        page.split_once("\r\n\r\n").unwrap().1.to_owned()
    };
    let expected = page(&alice, &address);
    assert!(json_lines(&expected).iter().map(|line| &line["vers"]).eq(["1.0.0"]), "{expected}");
    let path = format!(".septa/store/registries/{0}/{0}.index", text(&registry["registry"]));
    let len = alice.path(&path).metadata().unwrap().len();
    let _carol = carol.node("");
    carol.follow(registry);
    eventually("the line", || carol.path(&path).metadata().ok().filter(|new| new.len() > len).map(drop).ok_or(len));
    drop(origin);
    dave.follow(&carol.ok("follow")["registries"][0]);
    assert_eq!(page(&dave, &node(&dave).1), expected);
}

/// The home folder of a follower that has no content, and whose publishers are away. Bob has handed `report` over.
#[test]
fn the_owners_and_the_lines_of_crates_in_a_registry_of_f49c62b8_are_read() {
    const REGISTRY: &str = "12D3KooWPPZhm8biDhg9Z7rx2xSj73oyyZ49xfGUXiyqEzn4D8pS";
    let carol = Person::new("carol");
    unpack("owners-1.tar.gz", carol.path(""));

    assert_eq!(carol.ok("owner util")["owners"], json!(["alice", "bob"]));
    assert_eq!(carol.ok("owner report")["owners"], json!(["alice"]));
    assert_eq!(carol.list("versions report"), ["alice/report@0.2.0", "bob/report@0.1.0"]);

    let (_node, address) = node(&carol);
    let page = get(&carol, &address, &address, &format!("{REGISTRY}/ut/il/util"));
    let line: Value = page.split_once("\r\n\r\n").unwrap().1.parse().unwrap();
    assert_eq!(line["vers"], "1.0.0+zlib");
    assert_eq!(line["features"], json!({ "fast": [] }));
    assert_eq!(line["deps"][0]["name"], "log");
    assert_eq!(line["cksum"], "3c8e7e49cd8ebb571a8a7e63e3f7e8ac8b6f16153d5ace9d18f4b68baf6c8e0d");
}

#[test]
fn an_absent_or_false_version_spoils_no_index() {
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
    bob.sees("search crate", &["alice/late@1.0.0", "alice/tool@1.1.0"]);

    // The index does not change with who is online; only the download fails.
    drop(origin);
    succeeds(cargo(&bob, index, "app", "add late --registry team"));
    fails(cargo(&bob, index, "app", "fetch"), "no reachable node has alice/late@1.0.0");
    let _origin = alice.node("");
    eventually("the publisher", || cargo(&bob, index, "app", "fetch").status.success().then_some(()).ok_or("failed"));
}

#[test]
fn a_large_crate_is_published_and_served() {
    let alice = Person::new("alice");
    project(&alice, "tool@1.0.0", "", "lib.rs", "");
    succeeds(cargo(&alice, "127.0.0.1", "tool", "package --no-verify --allow-dirty"));
    let file = fs::File::options().write(true).open(alice.path("target/package/tool-1.0.0.crate")).unwrap();
    file.set_len((512 << 20) + 1).unwrap();
    alice.fails("publish target/package/tool-1.0.0.crate", "longer than 512 MiB");
    file.set_len(33 << 20).unwrap();
    let key = alice.ok("publish target/package/tool-1.0.0.crate")["release"]["registry"].clone();
    let (_node, address) = node(&alice);
    project(&alice, "app@0.1.0", "[dependencies]\ntool = { version = '1', registry = 'team' }", "main.rs", "");
    succeeds(cargo(&alice, &format!("{address}/{}", text(&key)), "app", "fetch"));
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
    let page = get(&alice, &address, &address, &format!("{}/to/ol/tool", text(&key)));
    assert!(page.contains("[2J") && !page.contains('\x1b'), "{page:?}");
}

#[test]
fn neither_a_web_page_nor_another_user_can_read_the_index() {
    let alice = Person::new("alice");
    let (_node, address) = node(&alice);
    let path = format!("{}/config.json", text(&alice.publish("tool@1.0.0", "--copies 0")["release"]["registry"]));
    for (host, status) in [("localhost:1", "200"), ("[::1]", "200"), ("127.0.0.1.example.com", "403"), ("", "403")] {
        assert_eq!(&get(&alice, &address, host, &path)[9..12], status, "{host}");
    }

    let other_user = Person::new("other");
    assert_eq!(&get(&other_user, &address, "localhost", &path)[9..12], "401");
    alice.publish("tool@1.0.0", "--copies 0 --public");
    assert_eq!(&get(&other_user, &address, "localhost", &path)[9..12], "200");
}
