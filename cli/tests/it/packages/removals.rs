//! Removed owners and keys.

use serde_json::json;

use super::person::{Person, text};
use crate::support::stdout;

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
    dan.warns("get", "dan/lib@2.5.0 was published after its publisher was removed as an owner");
    alice.warns("owner lib --add dan", "dan/lib@1.0.1, dan/lib@2.5.0 can now be chosen");
}

#[test]
fn a_yank_outlasts_its_key_unless_that_was_stolen() {
    let [alice, bob, carol] = ["alice", "bob", "carol"].map(Person::new);
    let _node = alice.node("");
    let published = alice.publish("tool@1.0.0", "--copies 0");
    let key = bob.follow(&published);
    alice.ok(&format!("admit bob {key}"));
    alice.ok("owner tool --add bob");
    bob.ok("yank tool@1.0.0");
    alice.sees("search", &[]);

    alice.warns(&format!("remove {key}"), "yanks of alice/tool@1.0.0 stay");
    carol.follow(&published);
    assert_eq!(carol.ok("versions tool")["packages"][0]["yanked"], json!(true));
    let again = stdout(&bob.run(&text(&published["follow"])["septa ".len()..]));
    assert!(again.contains("Your key was removed") && !again.contains("septa admit"), "{again}");

    alice.warns(&format!("remove {key} --stolen"), "alice/tool@1.0.0 can now be chosen");
    assert_eq!(carol.list("search"), ["alice/tool@1.0.0"]);
}
