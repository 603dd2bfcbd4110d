//! Behavior when the process runs out of file descriptors.

use std::{
    assert_matches, env, fs, iter,
    process::{Command, Stdio},
};

use futures_util::future::join;
use septa_driver::{AcceptError, ConnectError};

use super::{
    ends::Ends,
    world::{World, exchange, serve_echo},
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
    let (near, far, listener) = world.connected().await;
    serve_echo(&ends.listener, far);
    let mut files = take_all();
    assert!(!files.is_empty());
    exchange(&near, b"without another descriptor").await;
    let failed = world.alice.connect(&listener.local_addr(), world.bobs_id()).await.unwrap_err();
    assert_matches!(failed, ConnectError::Io { .. }, "{failed}");

    // One for the dialer, none for the listener.
    drop(files.pop());
    let accepting = async {
        let failed = listener.accept().await.unwrap_err();
        assert_matches!(failed, AcceptError::Io { .. }, "{failed}");
        exchange(&near, b"while another one waits").await;
        drop(files);
        loop {
            match listener.accept().await {
                Ok(far) => break far,
                Err(AcceptError::Io { .. }) => {}
                Err(error) => panic!("{error}"),
            }
        }
    };
    let (late, far) = join(world.connect(&listener), accepting).await;
    serve_echo(&ends.listener, far);
    exchange(&late, b"at last").await;
    world.end().await;
}
