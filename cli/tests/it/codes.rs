//! The fields `code` and `retriable` of failures.

use serde_json::json;

use crate::support::{ClosedPort, Folder, Listen, json_lines, node::Node, septa, stdout};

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
