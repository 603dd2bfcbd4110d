//! The fields `code` and `retriable` of failures.

use serde_json::json;

use crate::support::{ClosedPort, Folder, Listen, json_lines, node::Node, septa, stderr, stdout};

#[test]
fn every_failure_has_the_code_of_its_cause() {
    let folder = Folder::for_sockets("codes");
    let (listen, closed, absent) = (Listen::start(&[]), ClosedPort::reserve(), folder.file("absent"));
    let own = ["--cluster", "shop", "--key-file", &folder.key("key")];
    let node = Node::start(&folder, "a", &[&own[..], &["--state-keys", "1"]].concat());
    let joining = Node::start(&folder, "b", &[&own[..], &["--seed", &closed.address]].concat());
    node.ask(&["state", "set", "a", "1"]);
    let (refusing, impostor) =
        (format!("{}/p2p/{}", closed.address, node.peer()), format!("{}/p2p/{}", listen.parts().0, node.peer()));
    for (args, code, is_retriable) in [
        (&["ping", &refusing][..], "connection_refused", true),
        (&["identify", &refusing], "connection_refused", true),
        (&["identify", &closed.address, "--any-peer"], "connection_refused", true),
        (&["ping", &impostor], "wrong_peer", false),
        (&["echo", &listen.address, "--protocol", "/none", "--bytes", "1"], "unsupported", false),
        (&["perf", &listen.address, "--upload", "1"], "unsupported", false),
        (&["state", "set", "b", "1", "--socket", &node.socket], "limit_reached", false),
        (&["cache", "put", &"k".repeat(100_000), "1", "--socket", &node.socket], "too_long", false),
        (&["cache", "get", "k", "--socket", &node.socket], "not_found", false),
        (&["cache", "get", "k", "--socket", &joining.socket], "not_ready", true),
        (&["ready", "--socket", &absent], "unreachable", true),
        (&["ping", &closed.address], "usage", false),
        (&["id", "show", &absent], "failed", false),
    ] {
        let failure = json_lines(&stdout(&septa(&[args, &["--json"]].concat()))).pop().unwrap();
        assert_eq!([&failure["code"], &failure["retriable"]], [&json!(code), &json!(is_retriable)], "{failure}");
    }
}

#[test]
fn wrong_arguments_have_an_object_wherever_the_flag_stands() {
    for (args, words) in [
        (&["ping", "--json", "127.0.0.1:1", "--count", "many"][..], "invalid value 'many' for '--count"),
        (&["ping", "--cuont", "1", "--json"], "'--cuont'"),
        (&["--json", "frobnicate"], "'frobnicate'"),
        (&["ping", "--json"], "not provided: <"),
        (&["id", "--json"], "command"),
    ] {
        let output = septa(args);
        assert_eq!(output.status.code(), Some(2), "{args:?}");
        assert!(!stderr(&output).is_empty(), "{args:?}");

        let [failure] = &json_lines(&stdout(&output))[..] else { panic!("{args:?}: {output:?}") };
        assert_eq!([&failure["ok"], &failure["code"]], [&json!(false), &json!("usage")], "{failure}");
        assert!(failure["error"].as_str().unwrap().contains(words), "{failure}");
    }
}

#[test]
fn help_and_errors_without_the_flag_have_no_object() {
    for args in [&["ping", "--json", "--help"][..], &["ping", "--cuont"], &["ping", "--cuont", "--", "--json"]] {
        assert!(!stdout(&septa(args)).contains(r#""ok""#), "{args:?}");
    }
}
