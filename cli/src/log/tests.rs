use std::cell::RefCell;

use septa_core::logging::Escaped;
use septa_sim::{plan_of, play, suite};

use super::*;

thread_local! {
    static LINES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Returns what `work` logs on this thread. The subscriber is global, since a scoped one races with other tests.
fn logged(work: impl FnOnce()) -> Vec<String> {
    static START: std::sync::Once = std::sync::Once::new();
    START.call_once(|| {
        let keep = |line| LINES.with_borrow_mut(|lines| lines.push(line));
        tracing::subscriber::set_global_default(
            tracing_subscriber::registry().with(layer("debug".parse().unwrap(), keep)),
        )
        .unwrap();
    });
    LINES.take();
    work();
    LINES.take()
}

#[test]
fn every_crate_logs_and_the_golden_runs_stay_the_same() {
    let lines = logged(|| {
        for name in ["gossip", "cluster-rollout"] {
            let scenario = suite::find(name).unwrap();
            let run = format!("{name} 1 {}", play(&*scenario, &plan_of(&*scenario, 1, None)).hash);
            let golden = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../sim/golden.txt"));
            assert!(golden.unwrap().contains(&run), "{run}");
        }
    });
    for (source, message) in [
        ("DEBUG septa_core::", "connection opened peer=12D3"),
        ("DEBUG septa_driver::", "listening addr="),
        ("DEBUG septa_mesh::", "subscribed topic=news"),
        ("INFO septa_cluster::", "member joined peer=12D3"),
        ("DEBUG septa_sim_engine::", "fault began fault="),
    ] {
        assert!(lines.iter().any(|line| line.contains(source) && line.contains(message)), "{source} {message}");
    }
}

#[test]
fn text_of_peers_stays_on_its_line() {
    assert_eq!(Escaped(&"it's ü\n\u{1b}[2J\u{9b}\u{202e}").to_string(), r"it's ü\n\u{1b}[2J\u{9b}\u{202e}");
    let lines = logged(|| {
        // Only the macro escapes a zero-width space.
        septa_core::log!(WARN, "ours", text = "a\n\u{200b}b");
        tracing::warn!(text = %"a\nb", "theirs");
    });
    assert!(lines[0].ends_with(r"ours text=a\n\u{200b}b") && lines[1].ends_with(r"theirs text=a\nb"), "{lines:?}");
}

#[test]
fn a_filter_takes_levels_and_modules() {
    let enables = |text: &str, module, level| text.parse::<Filter>().unwrap().0.would_enable(module, &level);
    assert!(enables("Warning, septa-cluster = DEBUG,", "septa_cluster::cache", Level::DEBUG));
    assert!(!enables("warn,septa_cluster=debug", "septa_core", Level::INFO));
    assert!(enables("septa_cluster=off", "septa_core", Level::INFO));
    assert!(enables("septa_sim=debug", "septa_sim_engine::player", Level::DEBUG));
    assert!(!enables("", "septa_core", Level::DEBUG));
    for mistake in ["degub", "septa_core", "septa_core=", "info,septa_core=loud"] {
        assert!(mistake.parse::<Filter>().unwrap_err().contains("is not a level"), "{mistake}");
    }
}
