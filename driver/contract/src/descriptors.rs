//! Behavior when the process runs out of file descriptors.

use std::{
    assert_matches, env, fs, iter,
    process::{Command, Stdio},
};

use futures_util::future::join;
use septa_driver::{
    Node,
    node::{Event, EventFilter, EventKind},
};

use super::{
    ends::Ends,
    world::{World, clean_up, exchange, identity},
};

/// Set in the child process, which has a low descriptor limit.
const CHILD: &str = "SEPTA_TEST_FEW_DESCRIPTORS";
/// That limit: quick to exhaust, but enough for any runtime to start.
const FEW: &str = "64";

/// Runs the calling test, `name`, again in a process with a low descriptor limit.
///
/// That process calls `ends`. Needs a shell with `ulimit -n`.
pub fn descriptors_run_out(name: &str, ends: impl FnOnce() -> Ends) {
    if env::var_os(CHILD).is_some() {
        return ends().run(run_out);
    }
    let child = Command::new("sh")
        .args(["-c", "ulimit -n \"$1\" && shift && exec \"$@\"", "sh", FEW])
        .arg(env::current_exe().unwrap())
        .args(["--exact", name, "--nocapture"])
        .env(CHILD, "1")
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let (out, error) = (String::from_utf8_lossy(&child.stdout), String::from_utf8_lossy(&child.stderr));
    assert!(child.status.success() && out.contains("1 passed"), "{out}\n{error}");
}

/// Opens files until there are no descriptors left.
fn take_all() -> Vec<fs::File> {
    iter::from_fn(|| fs::File::open("/dev/null").ok()).collect()
}

/// Open connections keep working; new ones fail or wait until descriptors are available.
async fn run_out(ends: &Ends) {
    let world = World::new(ends);
    let (near, _far) = world.connected().await;
    world.serve_echo();
    let addr = world.bob.listen_addrs().remove(0);
    let carol = Node::builder(identity(3)).build(ends.dialer.clone()).unwrap();
    let mut failures = world.bob.subscribe(EventFilter::new().kind(EventKind::Failing));
    let mut files = take_all();
    assert!(!files.is_empty());
    exchange(&near, b"without another descriptor").await;
    let failed = carol.connect_to(&addr).await.unwrap_err();
    assert!(failed.to_string().contains("open files"), "{failed}");

    // One for the dialer, none for the listener.
    drop(files.pop());
    let freeing = async {
        assert_matches!(failures.next().await, Some(Event::Failing { cause, .. }) if cause.contains("open files"));
        exchange(&near, b"while another one waits").await;
        drop(files);
    };
    let (late, ()) = join(carol.connect_to(&addr), freeing).await;
    exchange(&late.unwrap(), b"at last").await;
    clean_up(&carol).await;
    world.end().await;
}
