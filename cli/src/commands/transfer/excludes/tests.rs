use std::fs;

use tempfile::TempDir;

use super::*;
use crate::git_pattern::generated::{Generator, git, has_git};

fn excludes(patterns: &[impl ToString]) -> Excludes {
    Excludes::new(&Vec::from_iter(patterns.iter().map(ToString::to_string))).unwrap()
}

/// Returns the files below `folder` that a transfer takes.
fn sent(excludes: &Excludes, folder: &Path) -> Vec<PathBuf> {
    let entries = folder.read_dir().unwrap().map(|entry| entry.unwrap().path());
    let included = entries.filter(|path| excludes.includes(path, path.is_dir()));
    included.flat_map(|path| if path.is_dir() { sent(excludes, &path) } else { vec![path] }).collect()
}

/// Creates `files` in a folder `build`, and sends `roots` from its parent. Returns what is left out, and the warnings.
fn left_out(files: &str, roots: &[&str], patterns: &[&str]) -> (String, String) {
    let top = TempDir::new().unwrap();
    let place = |path: &str| top.path().join("build").join(path);
    for file in files.split(' ') {
        fs::create_dir_all(place(file).parent().unwrap()).unwrap();
        fs::write(place(file), "").unwrap();
    }
    let top = top.path().to_str().unwrap();
    let mut excludes = excludes(&Vec::from_iter(patterns.iter().map(|it| it.replace("TOP", top))));

    let mut kept = Vec::from_iter(roots.iter().map(|root| place(root)));
    kept.retain(|real| {
        let name = Path::new(real.file_name().unwrap());
        excludes.add_root(name, &Path::new("./build").join(name), real, roots.len() == 1)
    });
    if let Err(failure) = excludes.check_flaws() {
        return ("refused".into(), failure.to_string());
    }
    let kept =
        Vec::from_iter(kept.into_iter().flat_map(|it| if it.is_dir() { sent(&excludes, &it) } else { vec![it] }));
    let lost = Vec::from_iter(files.split(' ').filter(|file| !kept.contains(&place(file))));
    (lost.join(" "), excludes.warnings().join("\n").replace(top, "TOP"))
}

#[test]
fn generated_patterns_leave_out_what_git_ignores() {
    if !has_git() {
        return;
    }
    // One run of git judges all cases, each in a folder with a `.gitignore` of its own.
    let top = TempDir::new().unwrap();
    let mut ours = BTreeSet::new();
    let mut generator = Generator::new(0);
    for case in 0..150 {
        // Only wildcards can match the folder's own name, but patterns do name the folders above it.
        let root = top.path().join(format!("{case}/build/app/sent"));
        generator.tree(&root, 2);
        let patterns = generator.patterns(5);
        let mut excludes = excludes(&patterns);
        excludes.add_root("sent".as_ref(), "build/app/sent".as_ref(), &root, true);
        let files = sent(&excludes, &root);

        // A pattern that also matches as a plain name is the one difference, and is reported.
        if excludes.warnings().iter().any(|warning| warning.contains("as a plain name")) {
            fs::remove_dir_all(root).unwrap();
            continue;
        }
        ours.extend(files.iter().map(|file| file.strip_prefix(&top).unwrap().to_owned()));
        fs::write(root.join(".gitignore"), patterns.join("\n") + "\n.gitignore\n").unwrap();
    }
    git(top.path(), &["init", "-q"]);
    let theirs = git(top.path(), &["-c", "core.ignoreCase=false", "ls-files", "-z", "-o", "--exclude-standard"]);

    assert!(theirs.len() > 500);
    if let Some(path) = ours.symmetric_difference(&theirs).next() {
        let lines = fs::read_to_string(top.path().join(PathBuf::from_iter(path.iter().take(4))).join(".gitignore"));
        panic!("{path:?} is sent: {}, with {lines:?}", ours.contains(path));
    }
}

#[test]
fn wildcards_apply_only_inside_the_folder() {
    let files = "app/a.key app/build/o app/src/b.key";
    assert_eq!(left_out(files, &["app"], &["**/build/**"]), ("app/build/o".into(), String::new()));
    assert_eq!(left_out(files, &["app"], &["build/**"]).0, "app/build/o");
    assert_eq!(left_out(files, &["app"], &["*/*.key"]).0, "app/src/b.key");
    assert_eq!(left_out(files, &["app"], &["*.key", "!*/*.key"]).0, "app/a.key");
    assert_eq!(left_out("app/a.key b", &["app", "b"], &["*.key", "!*/*.key", "**/build/**"]).0, "app/a.key");
}

#[test]
fn a_pattern_can_begin_with_the_path_of_the_folder() {
    let files = "app/out/o app/src/out/o app/app/main";
    for pattern in ["/out", "./out", "app/out", "app/o*", "build/app/out/", "./build/app/out", "TOP/build/app/out"] {
        assert_eq!(left_out(files, &["app"], &[pattern]), ("app/out/o".into(), String::new()), "{pattern}");
    }
    assert_eq!(left_out(files, &["app"], &["out", "!app/out"]).0, "app/src/out/o");
}

#[test]
fn a_pattern_with_two_meanings_has_that_of_git_and_names_the_other() {
    let files = "app/config/a app/app/config/b app/c";
    let (lost, warning) = left_out(files, &["app"], &["app/config"]);
    assert_eq!(lost, "app/app/config/b");
    let advice = warning.rsplit_once("add --exclude ").unwrap().1;
    assert_eq!(
        left_out(files, &["app"], &["app/config", advice]),
        ("app/config/a app/app/config/b".into(), String::new())
    );
}

#[test]
fn several_paths_are_like_the_entries_of_a_folder() {
    let (files, roots) = ("a.log app/c app/out/o lib/c lib/out/o", ["a.log", "app", "lib"]);
    for (pattern, lost) in [
        ("*.log", "a.log"),
        ("build/*.log", "a.log"),
        ("/lib", "lib/c lib/out/o"),
        ("lib/out", "lib/out/o"),
        ("/out", "app/out/o lib/out/o"),
        ("*/out", "app/out/o lib/out/o"),
        ("build/**/o", "app/out/o lib/out/o"),
    ] {
        assert_eq!(left_out(files, &roots, &[pattern]), (lost.into(), String::new()), "{pattern}");
    }
}

#[test]
fn each_surprise_gets_a_warning() {
    let files = "app/a.log app/keep.log app/#a# app/a,b app/[1] app/d/e";
    for (patterns, lost, warning) in [
        (&["#a#"][..], "app/#a#", "has matched as a plain name"),
        (&["[1]"], "app/[1]", "has matched as a plain name"),
        (&["{a,{keep,x}}.log"], "app/a.log app/keep.log", "has matched as a list in braces"),
        (&["a,b", "a.log,b"], "app/a,b", "\"a.log,b\" matches nothing; give one --exclude for each"),
        (&["#*"], "", "write \\# for a # at the start"),
        (&["d\\e"], "", "write / between folders"),
        (&[""], "", "\"\" matches nothing"),
        (&["!keep.log", "*.log\r"], "app/a.log app/keep.log", "brings nothing back"),
        (&["d", "!d/e"], "app/d/e", "brings nothing back"),
        (&["*", "!*/"], files, "leaves no file in \"./build/app\""),
    ] {
        let (found, warnings) = left_out(files, &["app"], patterns);
        assert!(found == lost && warnings.contains(warning) && !warnings.contains('\n'), "{found}: {warnings}");
    }
    for patterns in [&["\\#*"][..], &["d/e"], &["*.log", "a.*", "!keep.log"]] {
        assert_eq!(left_out(files, &["app"], patterns).1, "");
    }
}

#[test]
fn a_pattern_that_cannot_be_applied_is_refused() {
    assert!(Excludes::new(&["{a,b}".repeat(10)]).is_ok());
    for pattern in ["bin\\".to_owned(), "*.[oa".to_owned(), "[[:digits:]]".to_owned(), "{a,b}".repeat(11)] {
        assert!(Excludes::new(&[pattern]).is_err());
    }
}

#[test]
fn a_single_bracket_or_brace_is_refused_unless_a_name_has_it() {
    let (files, roots) = ("app/a.pem app/d/[b app/d/{c [e", ["app", "[e"]);
    for pattern in ["*.{pem,key", "*.pem,key}", "{a,{b,c}", "[a", "![a", "app/[a"] {
        let (outcome, error) = left_out(files, &roots, &[pattern]);
        assert!(outcome == "refused" && error.contains("matches nothing; correct the pattern"), "{pattern}: {error}");
    }
    for (pattern, lost) in [("[b", "app/d/[b"), ("app/d/[b", "app/d/[b"), ("{*", "app/d/{c"), ("[e", "[e")] {
        assert_eq!(left_out(files, &roots, &[pattern]).0, lost, "{pattern}");
    }
    for pattern in [r"\[a", r"*.\{pem", "[{]a"] {
        assert_eq!(left_out(files, &roots, &[pattern]).0, "", "{pattern}");
    }
}
