//! Keeps the page on consistency tied to its tests.

use std::{fs, path::Path};

#[test]
fn every_test_that_the_page_on_consistency_names_exists() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference");
    let page = fs::read_to_string(docs.join("consistency.md")).unwrap();
    let links = Vec::from_iter(page.split("[`").skip(1));
    assert!(!links.is_empty());
    for link in links {
        let (test, rest) = link.split_once("`][").expect("a link to a test");
        let definition = format!("[{}]: ", rest.split_once(']').unwrap().0);
        let file = page.lines().find_map(|line| line.strip_prefix(&definition)).expect(&definition);
        let source = fs::read_to_string(docs.join(file)).expect(file);
        assert!(source.contains(&format!("fn {test}(")), "{file} has no test {test}");
    }
}
