use std::process::Command;

use super::*;
use crate::git_pattern::generated::{Generator, git, has_git};

/// Runs a script in an empty folder, and returns the files that are chosen in its folder `p`.
fn chosen(script: &str, obeys_ignore_files: bool) -> String {
    let folder = TempDir::new().unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-ec", &format!("mkdir -p p/sub; touch p/a p/.env p/sub/b.log p/sub/c; {script}")]);
    assert!(shell.current_dir(folder.path()).env("HOME", folder.path()).status().unwrap().success());
    let (root, home) = (folder.path().join("p").canonicalize().unwrap(), Home(folder.path().join("home")));
    let selection = match Selection::of(&root, obeys_ignore_files, &home) {
        Ok(selection) => selection.unwrap(),
        Err(failure) => return failure.to_string().replace(root.to_str().unwrap(), "p"),
    };
    let staged = selection.stage(&home).unwrap();
    let published = Selection::of(staged.as_ref().map_or(&root, TempDir::path), false, &home).unwrap().unwrap();
    assert!(published.files.keys().eq(selection.files.keys()) && !published.needs_staging);
    Vec::from_iter(selection.files.keys().map(|name| name.to_str().unwrap())).join(" ")
}

#[test]
fn the_ignore_files_apply_as_in_cargo() {
    if !has_git() {
        return;
    }
    for (script, expected) in [
        ("mkdir p/empty; mkfifo p/pipe", "a empty sub/b.log sub/c"),
        ("printf '*.log\\n!.env' > p/.gitignore; echo a > .gitignore", ".env a sub/c"),
        ("git init -q p; echo '*.log' > p/sub/.gitignore; echo /a > p/.git/info/exclude", "sub/.gitignore sub/c"),
        ("git init -q; printf '.env\\n/p/sub/*' > .gitignore; mkdir p/septa_packages", "a"),
        ("git init -q; git add p/sub; rm p/sub/c; printf 'sub\\n.env' > .gitignore", "a sub/b.log"),
        ("git init -q; echo .env > mine; git config core.excludesFile \"$PWD/mine\"", "a sub/b.log sub/c"),
        ("git init -q; printf '.env\n*.log' > .gitignore; git init -q p/sub; touch p/sub/.env", "a sub/c"),
        (
            "echo 449415588c21780b8016dab8fe719afb0e97ba5b1866bf5df730c4b328cdec63 > p/a.key",
            "p/a.key looks like a team's key; move it away, or add --no-ignore, which also publishes all hidden and ignored files",
        ),
        ("git init -q; echo p/ > .gitignore; echo c > p/.gitignore", "a sub/b.log"),
        ("git init -q; echo '*' > .gitignore", "a sub/b.log sub/c"),
        ("git init -q p; echo '*' > p/.git/info/exclude", "everything in p is hidden or ignored; add --no-ignore"),
    ] {
        assert_eq!(chosen(script, true).trim_end_matches(" to publish it anyway"), expected, "{script}");
    }
    assert_eq!(chosen("git init -q p; echo '*' > p/.git/info/exclude", false), ".env a sub/b.log sub/c");
}

#[test]
fn a_hidden_file_of_a_repository_must_be_tracked_or_named() {
    if !has_git() {
        return;
    }
    for (script, hidden) in [
        ("touch p/sub/.token; mkdir p/.aws; touch p/.aws/config", ""),
        ("git add p/.env", ".env "),
        ("mkdir p/.cargo; touch p/.cargo/config p/.cargo/login; git add p/.cargo/config", ".cargo/config "),
        ("echo '!.env' > .gitignore; echo TOKEN=abc > p/.env", ".env "),
        (r"printf '!p/**\n!*.env' > .gitignore", ""),
        ("git init -q p/sub; touch p/sub/.env", ""),
        ("mkdir .above; mv p .above; ln -s .above/p p; git add .above/p/a", ""),
    ] {
        assert_eq!(chosen(&format!("git init -q; {script}"), true), format!("{hidden}a sub/b.log sub/c"), "{script}");
    }
    assert!(chosen("git init -q; ln -s .env p/l", true).contains("p/l leads to a file that is ignored"));
}

#[test]
fn a_link_stands_for_a_file_that_could_be_published() {
    if !has_git() {
        return;
    }
    let project = "git init -q; printf '.env\\n*.log' > .gitignore; touch LICENSE top.log; ";
    let chosen = |script: &str| chosen(&format!("{project}{script}"), true);
    assert_eq!(chosen("ln -s ../LICENSE p; ln -s sub p/same"), "LICENSE a same/c sub/c");
    for (script, refusal) in [
        ("ln -s .env p/l", "the link p/l leads to a file that is ignored"),
        ("ln -s ../top.log p/l", "the link p/l leads to a file that is ignored"),
        ("ln -s /bin/sh p/l", "outside the project"),
        ("ln -s lost p/l", "the link p/l leads nowhere"),
        ("ln -s .. p/sub/l", "is part of a loop"),
        ("mkdir p/other; ln -s ../other p/sub/l; ln -s ../sub p/other/l", "is part of a loop"),
        ("mkdir home; touch home/identity.key; ln -s ../home/identity.key p/l", "holds the private files"),
    ] {
        assert!(chosen(script).contains(refusal), "{script}");
    }
}

#[test]
fn generated_rules_leave_out_what_git_ignores() {
    if !has_git() {
        return;
    }
    for seed in 0..2 {
        let folder = TempDir::new().unwrap();
        let top = folder.path().canonicalize().unwrap().join("top");
        let mut generator = Generator::new(seed);
        for case in 0..30 {
            for folder in generator.tree(&top.join(format!("case{case}")), 2) {
                if generator.below(3) > 0 {
                    fs::write(folder.join(".gitignore"), generator.patterns(4).join("\n")).unwrap();
                }
            }
        }
        git(&top, &["init", "-q"]);
        git(&top, &["config", "core.ignoreCase", ["false", "true"][usize::from(seed)]]);
        git(&top, &["config", "core.excludesFile", "../global"]);
        fs::write(folder.path().join("global"), "*.key\nab\n.gitignore").unwrap();
        fs::write(top.join(".git/info/exclude"), "!ab\n/*/1").unwrap();
        let expected = git(&top, &["ls-files", "-z", "--others", "--exclude-standard"]);
        assert!(expected.len() > 100);

        // With the rules of a folder, git's own list cannot make up for a file that the patterns have missed.
        for rules in [Rules::Repository, Rules::Folder] {
            let chosen = Walk::run(rules, &top, &top, &top).unwrap().leaves;
            let chosen = BTreeSet::from_iter(chosen.iter().map(|leaf| leaf.strip_prefix(&top).unwrap().to_owned()));
            assert_eq!(chosen.symmetric_difference(&expected).next(), None, "seed {seed}");
        }
    }
}

#[test]
fn a_folder_that_is_ignored_as_a_whole_keeps_the_other_rules() {
    if !has_git() {
        return;
    }
    for whole in ["p", "/p/", "p/*", "p/**", "*"] {
        let script = format!("git init -q; printf '{whole}\\n*.log\\n!/q/a' > .gitignore; echo a > .git/info/exclude");
        assert_eq!(chosen(&script, true), "sub/c", "{whole}");
    }
    assert_eq!(chosen("git init -q; printf 'p\\n*.log\\n!.env' > .gitignore", true), "a sub/c");
    assert_eq!(chosen("git init -q; printf 'p\\np/*/' > .gitignore", true), "a");
    assert_eq!(chosen("git init -q; printf 'p/**\\np/sub/*' > .gitignore", true), "a");
    let only_ignored_files = "git init -q; mkdir p/empty; printf 'a\\n.env\\n*.log\\nc' > .gitignore";
    assert!(chosen(only_ignored_files, true).starts_with("everything in p is hidden or ignored"));
}

#[test]
fn rules_that_choose_among_files_hold_when_they_leave_none() {
    if !has_git() {
        return;
    }
    for script in [
        r"printf 'p/*\n!p/example' > .gitignore",
        r"printf 'p/**\n!/?/sub/example' > .gitignore",
        r"printf '*\n!*/\n!*.txt' > .gitignore",
        r"printf '*\n!*.txt' > .gitignore",
        r"printf '*\n!/p' > .gitignore",
        r"echo 'p/*' > .git/info/exclude; echo '!example' > p/.gitignore",
        r"echo '*' > p/.gitignore",
        r"rm p/a p/.env; echo 'p/*/' > .gitignore",
    ] {
        let outcome = chosen(&format!("git init -q; {script}"), true);
        assert!(outcome.starts_with("everything in p is hidden or ignored"), "{script}: {outcome}");
    }
}

#[test]
fn ignore_files_are_obeyed_as_editors_save_them() {
    for content in [
        r"a\r*.log\r",
        r"# Schl\374ssel\r\na\r\n*.log",
        r"\357\273\277a\n\357\273\277*.log",
        r"\377\376a\0\r\0\n\0*\0.\0l\0o\0g\0",
        r"Icon\r\r\nData[\r]\na\n*.lo[[:alpha:]]\n{c,d}",
    ] {
        assert_eq!(chosen(&format!("printf '{content}' > p/.gitignore"), true), "sub/c", "{content}");
    }
    let at_limit = "{ printf '#%01048573d\\n' 0; printf a; } > p/.gitignore";
    assert_eq!(chosen(at_limit, true), "sub/b.log sub/c");
    assert!(chosen(&format!("{at_limit}; echo >> p/.gitignore"), true).contains("longer than 1048576 bytes"));
}

#[test]
fn rules_that_cannot_be_read_or_applied_stop_the_selection() {
    if !has_git() {
        return;
    }
    for (script, refusal) in [
        (r"printf 'a\nc\0\r\0\n\0' > p/.gitignore", "line 2 of p/.gitignore is not UTF-8"),
        (r"printf '\377\376a\0\n\0c\n' > p/.gitignore", "mixes UTF-16 and UTF-8"),
        (r"printf 'schl\374ssel' > p/sub/.gitignore", "line 1 of p/sub/.gitignore is not UTF-8"),
        (r"printf 'a\r*.[lo' > p/.gitignore", "line 2 of p/.gitignore has a [ without a ]"),
        ("ln -s lost p/.gitignore", "cannot read p/.gitignore"),
        ("ln -s /dev/zero p/.gitignore", "p/.gitignore is not a file"),
        ("git init -q; mkfifo .gitignore", ".gitignore is not a file"),
        ("git init -q p/sub; ln -sf lost p/sub/.git/info/exclude", "cannot read p/sub/.git/info/exclude"),
        ("git init -q p; mkdir d; git -C p config core.excludesFile ../d", "d is not a file"),
        ("git init -q p; echo damaged > p/.git/index", "git cannot tell which files are ignored in p"),
        ("git init -q p; echo [ >> p/.git/config", "git cannot tell which files are ignored in p"),
        ("echo gitdir: lost > p/sub/.git", "p/sub/.git leads to no repository"),
    ] {
        let outcome = chosen(script, true);
        assert!(outcome.contains(refusal), "{script}: {outcome}");
    }
}

#[test]
fn the_rules_of_worktrees_and_nested_repositories_apply() {
    if !has_git() {
        return;
    }
    let commit = "git -c user.name=a -c user.email=a@b commit -q --allow-empty -m a";
    let worktree = format!("git init -q r; cd r; {commit}; git worktree add -q ../p/w; echo x > .git/info/exclude");
    assert_eq!(chosen(&format!("{worktree}; touch ../p/w/x ../p/w/y"), true), "a sub/b.log sub/c w/y");
    assert_eq!(chosen("git init -q p/sub; echo /c > p/sub/.git/info/exclude", true), "a sub/b.log");
    // Git still lists the files of a folder that has become a link.
    let replaced =
        "git init -q p; git -C p add sub; mv p/sub out; ln -s ../out p/sub; printf '.*\\nsub' > p/.gitignore";
    assert_eq!(chosen(replaced, true), "a");
}
