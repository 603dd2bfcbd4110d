//! Names, searching and resolving.

use super::*;

fn catalogue(records: impl IntoIterator<Item = (usize, Record)>) -> Catalogue {
    let mut catalogue = Catalogue::new(key(0));
    catalogue.extend(key(0), team());
    records.into_iter().for_each(|(author, record)| catalogue.extend(key(author), [record]));
    catalogue
}

fn needing(text: &str, needs: &[(usize, &str)]) -> Record {
    let need =
        |&(n, text): &(usize, &str)| Need { key: key(n), package: package(text).name, at_least: package(text).version };
    Record::Release(Package { needs: needs.iter().map(need).collect(), ..package(text) }, artifact(text))
}

fn get(catalogue: &Catalogue, specs: &str) -> String {
    let specs = Vec::from_iter(specs.split(' ').map(|spec| spec.parse().unwrap()));
    catalogue.resolve(&specs).map_or_else(|error| error.to_string(), text)
}

#[test]
fn malformed_names_and_versions_are_refused() {
    let long = "a".repeat(MAX_NAME_LEN + 1);
    for bad in ["", "..", "-rf", "a.", "a b", "a\\b", "a/b/c", "/a", "t\u{43e}ol", "a\x1b[2Jb", "nul", "COM1.x", &long]
    {
        assert!(bad.parse::<Spec>().is_err(), "{bad:?}");
    }
    for bad in ["a@", "a@<2", "a@~1.2", "a@=1", "a@1.2.3.4", "a@18446744073709551616"] {
        assert_eq!(bad.parse::<Spec>(), Err(ParseError::Version), "{bad}");
    }
    for (typed, read) in [(" Alice/Tool@v1.2\n", "alice/tool@1.2"), ("a@latest", "a"), (&long[1..], &long[1..])] {
        assert_eq!(typed.parse::<Spec>().unwrap().to_string(), read);
    }
}

#[test]
fn a_search_ranks_by_where_the_words_stand_and_ties_by_name() {
    let tagged = Package { words: vec!["JSON".into()], ..package("tagged@1.0.0") };
    let mut records = vec![
        (1, described("b@1.0.0", &"json ".repeat(50))),
        (1, described("a@1.0.0", "Reads JSON, ÜBER fast")),
        (0, described("a@1.0.0", "json")),
        (1, Record::Release(tagged, artifact(""))),
        (1, described("jsonnet@1.0.0", "")),
        (1, described("fast-json@1.0.0", "")),
        (3, described("json@1.0.0", "")),
        (3, described("old@1.0.0", "json")),
        (3, described("old@2.0.0", "geojson")),
    ];
    for _ in 0..2 {
        let all = catalogue(records.clone());
        let found = |query| text(all.search(query).iter().map(|hit| &hit.name));
        assert_eq!(found("Json"), "carol/json bob/fast-json bob/jsonnet bob/tagged alice/a bob/a bob/b");
        assert_eq!(found("js fa"), "bob/fast-json bob/a");
        assert_eq!([found("über"), found("alice/a"), found("json xml")], ["bob/a", "alice/a", ""]);
        assert_eq!(all.search("").len(), 8);
        records.reverse();
    }
}

#[test]
fn words_past_the_limit_do_not_count() {
    let words = |count| text((0..count).map(|n| format!("w{n}x")));
    let all = catalogue([(1, described("a@1.0.0", &words(1000)))]);
    // The name and the publisher are two words.
    assert_eq!([MAX_WORDS - 2, MAX_WORDS - 1, 10_000].map(|count| all.search(&words(count)).len()), [1, 0, 0]);
}

#[test]
fn a_spec_takes_the_newest_of_its_major() {
    let most = format!("{0}.{0}.{0}", u64::MAX);
    let versions = ["1.10.0", "1.9.0", "1.11.0", "1.12.0-rc.1", "0.3.1", "0.4.0", &most];
    let releases = versions.map(|version| (1, release(&format!("t@{version}"), "")));
    let all = catalogue(releases.into_iter().chain([(2, yank("t@1.11.0")), (3, yank("t@1.10.0"))]));
    let cases = [("1", "1.10.0"), ("1.9.0", "1.10.0"), ("=1.9.0", "1.9.0"), ("0.3", "0.3.1"), ("0", "0.4.0")];
    for (spec, version) in cases.into_iter().chain([("1.12.0-a", "1.12.0-rc.1"), ("latest", &most)]) {
        assert_eq!(get(&all, &format!("t@{spec}")), format!("bob/t@{version}"));
    }
    assert_eq!(get(&all, "t@1.11"), format!("no release fits t@1.11; the newest is {most}"));
    let need = |spec: &str| all.need(&spec.parse().unwrap()).map(|need| need.at_least.to_string());
    assert_eq!(
        ["t@1.2", "t@0", "t@=1.9.0"].map(need),
        [Ok("1.2.0".into()), Ok("0.4.0".into()), Err(ResolveError::Pinned)]
    );
}

#[test]
fn a_short_name_of_two_publishers_chooses_neither() {
    let mut all = catalogue([(1, release("t@1.0.0", "")), (3, release("t@9.0.0", "")), (1, yank("t@1.0.0"))]);
    assert_eq!(get(&all, "t"), "several publishers have this package; choose one of bob/t, carol/t");
    assert_eq!(get(&all, "alice/t@1"), "the registry has no package alice/t");
    all.extend(key(0), [Record::Remove(key(1))]);
    assert_eq!(get(&all, "t"), "carol/t@9.0.0");
}

#[test]
fn resolving_ends_on_cycles_and_keeps_majors_side_by_side() {
    let all = catalogue([
        (0, needing("app@1.0.0", &[(1, "lib@1.1.0"), (1, "lib@0.3.0")])),
        (1, needing("lib@1.0.0", &[])),
        (2, needing("lib@1.4.2", &[(0, "app@1.0.0"), (1, "lib@1.0.0")])),
        (1, needing("lib@0.3.5", &[])),
        (3, needing("lib@1.9.0", &[])),
    ]);
    assert_eq!(get(&all, "app"), "alice/app@1.0.0 bob/lib@1.4.2 bob/lib@0.3.5");
    assert!(get(&all, "app bob/lib@=1.0.0").starts_with("both bob/lib@1.0.0 and bob/lib@1.4.2 are needed"));
}

#[test]
fn an_older_release_takes_the_place_of_one_whose_dependencies_do_not_fit() {
    let all = catalogue([
        (1, needing("base@1.0.0", &[])),
        (1, needing("base@1.1.0", &[])),
        (1, needing("base@1.2.0-rc.1", &[])),
        (1, needing("base@2.0.0", &[])),
        (1, yank("base@2.0.0")),
        (1, needing("lib@1.0.0", &[(1, "base@1.0.0")])),
        (1, needing("lib@1.1.0", &[(1, "base@1.1.0")])),
        (1, needing("lib@1.2.0", &[(1, "base@2.0.0")])),
        (0, needing("app@1.0.0", &[(1, "lib@1.0.0")])),
        (0, needing("app@2.0.0", &[(1, "lib@1.2.0")])),
        (0, needing("eager@1.0.0", &[(1, "base@1.0.0")])),
        (0, needing("eager@1.1.0", &[(1, "base@1.2.0-rc.1")])),
    ]);
    for (specs, expected) in [
        ("app", "alice/app@1.0.0 bob/lib@1.1.0 bob/base@1.1.0"),
        ("app base@=1.0.0", "alice/app@1.0.0 bob/base@1.0.0 bob/lib@1.0.0"),
        ("eager", "alice/eager@1.1.0 bob/base@1.2.0-rc.1"),
        ("eager lib", "alice/eager@1.0.0 bob/lib@1.1.0 bob/base@1.1.0"),
        ("lib eager", "bob/lib@1.1.0 alice/eager@1.0.0 bob/base@1.1.0"),
        ("app@2", "bob/lib@1.2.0 needs bob/base@2.0.0, which is yanked, removed or has not arrived yet"),
    ] {
        assert_eq!(get(&all, specs), expected, "{specs}");
    }
}

#[test]
fn the_search_for_an_older_release_is_limited() {
    // Each attempt examines one release more than the last.
    let limit = (2 * crate::registry::catalogue::resolve::MAX_EXAMINED).isqrt();
    for (count, is_found) in [(limit - 2, true), (limit + 2, false)] {
        let broken = (1..=count).map(|minor| (1, needing(&format!("t@1.{minor}.0"), &[(1, "lost@1.0.0")])));
        let all = catalogue(broken.chain([(1, release("t@1.0.0", ""))]));
        assert_eq!(get(&all, "t") == "bob/t@1.0.0", is_found);
    }
}

#[test]
fn the_heir_of_a_name_does_not_slip_into_dependencies() {
    let all = catalogue([
        (0, needing("app@1.0.0", &[(3, "lib@1.0.0")])),
        (3, release("lib@1.0.0", "first")),
        (0, Record::Remove(key(3))),
        (0, admit("carol", 4)),
        (4, release("lib@1.0.0", "second")),
        (4, release("lib@1.1.0", "")),
    ]);
    assert!(get(&all, "app").starts_with("alice/app@1.0.0 needs carol/lib@1.0.0, which"));
    let locked = all.release(&"carol/lib".parse().unwrap(), &Version::new(1, 0, 0)).unwrap();
    assert_eq!((locked.id, all.conflicts().len()), (artifact("first").id, 1));
}

#[test]
fn only_the_owner_admits_and_a_removal_undoes_a_thief() {
    let mut all = catalogue([
        (1, release("t@1.0.0", "")),
        (2, yank("t@1.0.0")),
        (2, release("t@1.0.1", "")),
        (2, Record::Remove(key(1))),
        (2, admit("eve", 9)),
        (9, release("strange@1.0.0", "")),
    ]);
    assert_eq!(text(all.search("")), "bob/t@1.0.1");
    all.extend(key(0), [Record::Remove(key(2)), admit("bob", 2)]);
    assert_eq!((text(all.search("")), all.publishers().count()), ("bob/t@1.0.0".into(), 3));
}

#[test]
fn keys_and_conflicts_are_limited() {
    let mut all = catalogue((0..MAX_CONFLICTS + 2).map(|n| (1, release("t@1.0.0", &n.to_string()))));
    all.extend(key(0), (4..=MAX_PUBLISHERS).map(|n| admit("crowd", n)));
    assert_eq!((all.publishers().count(), all.conflicts().len()), (MAX_PUBLISHERS, MAX_CONFLICTS));
    assert_eq!(all.check(key(0), &admit("late", MAX_PUBLISHERS)), Err(PublishError::TooManyPublishers));
}
