//! Files that are endless, huge, or one long mistake.

use std::{assert_matches, fs};

use crate::support::{Folder, septa, stderr};

fn error(args: &[&str]) -> String {
    let output = septa(args);
    assert_matches!(output.status.code(), Some(1 | 2), "{args:?}: {}", output.status);
    stderr(&output)
}

#[test]
fn a_file_beyond_its_limit_is_refused_with_the_limit() {
    let folder = Folder::new("large-limits");
    let (file, out) = (folder.file("file"), folder.file("out"));
    for (args, limit) in [
        (&["sim", "--plan"][..], 4 << 20),
        (&["id", "import", "--out", &out], 1 << 20),
        (&["id", "show"], 4096),
        (&["node", "--config"], 64 << 10),
    ] {
        for len in [limit, limit + 1] {
            fs::File::create(&file).unwrap().set_len(len).unwrap();
            let error = error(&[args, &[&file]].concat());
            assert_eq!(error.contains(&format!(" {limit} bytes")), len > limit, "{args:?}");
        }
    }
}

#[test]
fn an_error_quotes_little_of_its_input() {
    let folder = Folder::new("large-quotes");
    let file = folder.file("file");
    for (args, text, lines) in [
        (["sim", "--plan"], "a".repeat(5000), 1),
        (["node", "--config"], "a".repeat(5000) + " = 1", 2),
        (["node", "--config"], "=\n".repeat(101), 101),
    ] {
        fs::write(&file, text).unwrap();
        let error = error(&[args[0], args[1], &file]);
        assert!(error.lines().count() == lines && error.lines().all(|line| line.len() < 1000), "{args:?}");
    }
}

#[test]
fn settings_cannot_nest_deep_enough_to_overflow_the_stack() {
    let folder = Folder::new("large-nesting");
    let file = folder.file("file");
    for levels in [32, 33] {
        fs::write(&file, format!("\n{}a = 1", "a.".repeat(levels))).unwrap();
        assert_eq!(error(&["node", "--config", &file]).contains(":2: it has more than 32 levels"), levels > 32);
    }
}
