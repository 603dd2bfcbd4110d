//! Categories, tags, and the names of crates.

use super::*;

fn label(text: &str) -> Label {
    text.parse().unwrap()
}

#[test]
fn a_filter_needs_each_of_its_labels_whole() {
    let mut all = Catalogue::new(key(0));
    let packages = [
        package("client@1.0.0").category(label("Web::HTTP")).tag(label("async")).tag(label("json")),
        package("css@1.0.0").category(label("web")).tag(label("json5")),
        package("hooks@1.0.0").category(label("webhooks")).category(label("json")),
        package("plain@1.0.0").tag(label("json")),
        package("plain@1.1.0"),
    ];
    all.extend(key(0), team().into_iter().chain(packages.map(|package| Record::Release(package, artifact("")))));

    let found = |query, filter| text(all.search_filtered(query, &filter).iter().map(|hit| &hit.name.package));
    let web = || Filter::default().category(label("WEB"));
    assert_eq!(found("", web()), "client css");
    assert_eq!(found("cl", web()), "client");
    assert_eq!(found("", Filter::default().category(label("web::http"))), "client");
    assert_eq!(found("", Filter::default().tag(label("json"))), "client");
    assert_eq!(found("", web().tag(label("json5")).tag(label("async"))), "");
    assert_eq!(["async", "tag", "category"].map(|query| found(query, Filter::default())), ["client", "", ""]);
}

#[test]
fn labels_are_limited() {
    assert_eq!(label(" Command  Line\t").as_str(), "command-line");
    assert_eq!(label(&"a".repeat(MAX_LABEL_LEN)).as_str().len(), MAX_LABEL_LEN);
    for bad in ["", " ", "a,b", "\x1b[2J", "a\u{202e}", &"a".repeat(MAX_LABEL_LEN + 1)] {
        assert_eq!(bad.parse::<Label>(), Err(ParseError::Label));
    }

    for add in [Package::category, Package::tag] {
        let with = |count| {
            let package = (0..count).fold(package("t@1.0.0"), |package, n| add(package, label(&format!("l{n}"))));
            Record::Release(package, artifact(""))
        };
        let (mut node, peer) = member(unpaced(), 1);
        assert_eq!(node.check(&with(MAX_LABELS)), Ok(()));
        assert_eq!(node.check(&with(MAX_LABELS + 1)), Err(PublishError::TooManyLabels));
        peer.serve(&mut node, START, &signed(3, 1, &[with(MAX_LABELS + 1)])).unwrap();
        let release = &node.catalogue().log()[0];
        assert_eq!(release.categories().chain(release.tags()).count(), MAX_LABELS);
    }
}

#[test]
fn a_name_with_an_underscore_at_an_end_stands_for_its_crate() {
    let names = ["x", "_x", "x_", "_x_", "_"].map(|text| text.parse::<Name>().unwrap());
    assert_eq!(alloc::collections::BTreeSet::from(names.clone()).len(), names.len());
    assert_eq!("alice/_X@1".parse::<Spec>().unwrap().package, Name::of_crate("_x"));
    for name in names {
        assert_eq!(Name::exact(name.as_str()), Ok(name));
    }

    // Earlier releases refuse an index with such a name, and blame the follower that has passed it on.
    let mut record = release("ax@1.0.0", "").encode();
    let place = record.windows(2).position(|bytes| bytes == b"ax").unwrap();
    record[place] = b'_';
    assert_eq!(index::entries(&record).unwrap()[0].decode(), Err(Violation));
}
