//! Categories, tags, names of crates, and the codes of failures.

use flate2::{Compression, write::GzEncoder};
use serde_json::json;

use super::person::Person;
use crate::support::{json_lines, stdout};

#[test]
fn a_search_filters_by_the_labels_of_flags_manifests_and_crates() {
    let alice = Person::new("alice");
    let _node = alice.node("");
    alice.write("report/septa.toml", "categories = ['Office Tools']\ntags = ['pdf', 'old']\nwords = ['sales']");
    let report = &alice.publish("report@1.0.0", "--tag PDF,json --copies 0")["release"];
    let labels = json!([report["categories"], report["tags"], report["words"]]);
    assert_eq!(labels, json!([["office-tools"], ["pdf", "json"], ["sales"]]));

    let manifest = "[package]\nname = '_x'\nversion = '1.0.0'\nkeywords = ['json', '']\ncategories = ['web::http']";
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    let mut header = tar::Header::new_gnu();
    header.set_size(manifest.len() as u64);
    archive.append_data(&mut header, "_x-1.0.0/Cargo.toml", manifest.as_bytes()).unwrap();
    alice.write("x.crate", archive.into_inner().unwrap().finish().unwrap());
    alice.ok("publish x.crate --copies 0");

    let odd = &alice.list("versions _x")[0];
    assert_eq!(alice.list("search --tag json"), [odd, "alice/report@1.0.0"]);
    assert_eq!(alice.list("search --tag json --category web"), [odd.as_str()]);
    assert_eq!(alice.list("search sal --category office-tools"), ["alice/report@1.0.0"]);
    assert_eq!(alice.list("search --tag old"), [""; 0]);
    let tags = Vec::from_iter((0..17).map(|n| n.to_string())).join(",");
    alice.fails(&format!("publish report --version 2.0.0 --tag {tags}"), "16 tags");

    alice.publish("x_@1.0.0", "--needs _x --copies 0");
    assert_eq!(alice.list("get x_").len(), 2);
    alice.ok("yank _x@1.0.0");
    alice.write("report/data", "other");
    for (line, code) in [
        ("get none", "unknown_package"),
        ("get report@2", "no_version"),
        ("get x_", "unmet_dependency"),
        ("publish report --version 1.0.0", "already_exists"),
        ("owner report --add eve", "not_admitted"),
    ] {
        let output = alice.run(&format!("{line} --json"));
        let failure = json_lines(&stdout(&output)).pop().unwrap();
        assert_eq!((output.status.code(), &failure["code"]), (Some(1), &json!(code)), "{line}");
    }
}
