//! The file, the environment and the flags.

use std::fs;

use serde_json::json;

use super::client::{assert_fails, printed};
use crate::support::{
    Folder, command, json_lines,
    node::{Node, refused},
    septa, stderr, stdout,
};

const FILE: &str = "# Zürich\ncluster = 'shop'\nkey-file = 'key'\nsocket = 'a.sock'\nzone = 'file'\n[meta]\nrack = 7\n";

fn save(folder: &Folder, content: impl AsRef<[u8]>) -> String {
    let file = folder.file("node.toml");
    fs::write(&file, content).unwrap();
    file
}

#[test]
fn variables_override_the_file_and_flags_override_both() {
    let folder = Folder::for_sockets("layers");
    let (file, _) = (save(&folder, FILE), folder.key("key"));
    let member = |variables: &[(&str, &str)], flags: &[&str]| {
        let mut command = command(&["node"]);
        let _node = Node::spawn(&folder, "a", command.env("SEPTA_CONFIG", &file).envs(variables.to_vec()).args(flags));
        let response = json_lines(&printed(septa(&["members", "--json", "--config", &file]))).remove(0);
        json!([response["members"][0]["zone"], response["members"][0]["meta"]])
    };
    let variables = [("SEPTA_ZONE", "variable\r\n"), ("SEPTA_META", "a=1, b=2,")];
    assert_eq!(member(&[("SEPTA_ZONE", "")], &[]), json!(["file", { "rack": "7" }]));
    assert_eq!(member(&variables, &[]), json!(["variable", { "a": "1", "b": "2" }]));
    assert_eq!(member(&variables, &["--zone", "flag", "--meta", "c=3"]), json!(["flag", { "c": "3" }]));
}

#[test]
fn all_mistakes_of_all_layers_are_reported_at_once() {
    let folder = Folder::new("mistakes");
    let lines =
        "cluster = shop\nsoket = 'a'\nseeds = ['x:', '127.0.0.1:1', 'y:']\nlog = true\n[meta]\nzone = 'a'\n[node]\n";
    let (file, identity) = (save(&folder, lines), folder.identity("identity"));
    let mut command = command(&["node", "--json", "--config", &file, "--key-file", &identity, "--leave-timeout", "-1"]);
    command.args(["--identity", "", "--listen", "/dns/localhost/tcp/1", "--zone", "'a'", "--zone", &"z".repeat(129)]);
    let output = refused(command.envs([("SEPTA_HTTP", "host:9100"), ("SEPTA_CACHE_MEMORY", "256")]));
    let expected = [
        "node.toml:1: ",
        "node.toml:2: soket: not a setting; did you mean socket?",
        "node.toml:3: seeds: cannot use \"x:\"",
        "node.toml:3: seeds: cannot use \"y:\"",
        "node.toml:4: log: write text in quotes",
        "node.toml:5: meta: zone is a setting",
        "node.toml:7: node: the only table is [meta]",
        "SEPTA_HTTP: cannot use \"host:9100\": write an IP address of this machine",
        "SEPTA_CACHE_MEMORY: cannot use \"256\"",
        "identity holds no cluster key",
        "--leave-timeout: cannot use \"-1\"",
        "--identity: the value is empty",
        "--listen: cannot use",
        "--zone: give one value",
        "--zone: cannot use \"'a'\"",
        "zone can have at most",
    ];
    for words in expected {
        assert_fails(output.clone(), 2, words);
    }
    assert_eq!(json_lines(&stdout(&output))[0]["mistakes"].as_array().unwrap().len(), expected.len(), "{output:?}");
}

#[test]
fn every_layer_takes_a_list_of_addresses() {
    const LIST: &str = "localhost:0, 127.0.0.1:0,";
    let folder = Folder::for_sockets("lists");
    let file = save(&folder, format!("listen = '{LIST}'\nhttp = ':0'"));
    for (variable, flags) in [(LIST, &[][..]), ("", &["--listen", LIST]), ("", &["--config", &file])] {
        let mut command = command(&["node", "--socket", &folder.file("a.sock")]);
        let node = Node::spawn(&folder, "a", command.env("SEPTA_LISTEN", variable).args(flags));
        node.after("READY");
        assert_eq!(node.log().matches("LISTENING /ip4/127.0.0.1/").count(), 2);
    }
}

#[test]
fn settings_that_need_each_other_say_so() {
    assert_fails(refused(&mut command(&["node", "--cluster", "shop"])), 2, "septa key new");
    assert_fails(refused(&mut command(&["node", "--zone", "east"])), 2, "add --cluster");
    assert_fails(refused(&mut command(&["node", "--socket", "a", "--seed", "127.0.0.1:1"])), 2, "add --cluster");
    assert_fails(septa(&["members"]), 2, "--socket");
}

#[test]
fn bad_sizes_and_stores_are_refused() {
    let folder = Folder::new("sizes");
    let member = ["node", "--cluster", "shop", "--key-file", &folder.key("key")];
    for (flag, values, words) in [
        ("--owners", &["0", "6", "-1", "two"][..], "from 1 to 5"),
        ("--max-members", &["0", "1025", "1.5"], "from 1 to 1024"),
        ("--snapshots", &[""], "the value is empty"),
    ] {
        values.iter().for_each(|value| assert_fails(refused(command(&member).args([flag, value])), 2, words));
        assert_fails(refused(&mut command(&["node", flag, "3"])), 2, "add --cluster");
    }
}

#[test]
fn a_key_in_the_wrong_place_is_never_printed() {
    let folder = Folder::new("secret");
    let file = folder.key("key");
    let key = fs::read_to_string(&file).unwrap().trim().to_owned();
    for flags in [["--config", &file], ["--key-file", &key], ["--config", &save(&folder, format!("key = '{key}'"))]] {
        let output = refused(command(&["node"]).args(flags).env("SEPTA_KEY", &key));
        assert!(output.status.code() == Some(2) && !stderr(&output).contains(&key), "{output:?}");
    }
}

#[test]
fn a_misspelt_variable_is_reported_and_those_of_kubernetes_are_not() {
    let folder = Folder::for_sockets("variables");
    let names = ["PORT", "SERVICE_HOST", "SERVICE_PORT_P2P", "PORT_4001_TCP_ADDR", "HTTP_PORT", "SEED_PORT", "ZOME"];
    let variables = names.map(|name| (format!("SEPTA_{name}"), "tcp://127.0.0.1:1"));
    let mut node = Node::spawn(&folder, "a", command(&["node", "--socket", &folder.file("a.sock")]).envs(variables));
    assert_eq!(node.after("SEPTA_ZOME"), " is not a setting and is ignored; did you mean SEPTA_ZONE?");
    node.stop();
    assert_eq!(node.log().matches("not a setting").count(), 1);
}

#[test]
fn the_file_is_read_as_people_save_it() {
    let folder = Folder::for_sockets("saved");
    folder.key("key");
    let windows = format!("\u{feff}{}", FILE.replace('\n', "\r\n"));
    let longest = FILE.to_owned() + &"#".repeat((64 << 10) - FILE.len());
    for content in [
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.into_bytes(),
        FILE.replace("key-file = '", "Key_File = '~/").into_bytes(),
        format!("listen = 'localhost:0'\nhttp = 0\ncache_memory = '64Mi'\nleave-timeout = 7.5\n{FILE}").into_bytes(),
        longest.clone().into_bytes(),
    ] {
        let mut command = command(&["node", "--config", &save(&folder, content)]);
        let node = Node::spawn(&folder, "a", command.env("HOME", folder.file("")));
        assert_eq!(node.ask(&["members"])["members"][0]["zone"], "file");
    }
    for (content, words) in [
        ((longest + "#").as_bytes(), "longer than"),
        (b"\nzone = '\xfc'", "line 2"),
        (b"\n", "is empty"),
        ("log =\u{a0}'warn'".as_bytes(), "no-break spaces"),
    ] {
        assert_fails(refused(&mut command(&["node", "--config", &save(&folder, content)])), 2, words);
    }
}

#[test]
fn a_value_that_was_written_for_a_shell_is_refused() {
    let folder = Folder::for_sockets("literal");
    for (name, value, advice) in [
        ("SEPTA_HOME", "\"/data\"", "remove the quotes"),
        ("SEPTA_HOME", "'data'", "remove the quotes"),
        ("SEPTA_HOME", "data # the volume", "a line of its own"),
        ("SEPTA_HOME", "$HOME/data", "write out"),
        ("SEPTA_SOCKET", "/run/${NAME}.sock", "write out"),
        ("SEPTA_LISTEN", "127.0.0.1,4001", "join it to its host"),
    ] {
        let output = refused(command(&["node"]).env(name, value).current_dir(folder.file("")));
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && error.contains(advice), "{value}: {output:?}");
        assert_eq!(std::fs::read_dir(folder.file("")).unwrap().count(), 0);
    }
}
