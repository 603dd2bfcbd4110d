//! The C and Python examples, which use only installed files, against stock peers and the `septa` program.

mod messages;
mod restarts;
mod typed;

use std::{
    path::{Path, PathBuf},
    process::Stdio,
};

use septa_interop::ECHO;
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::{Child, Command},
    time::timeout,
};

use crate::{
    cli::septa,
    peer::{ANSWER, Peer, Program},
};

const LENGTH: usize = 16 << 20;

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// A program that `script` has installed below the product's target folder.
pub(crate) fn installed(program: &str, script: &str) -> Command {
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or(PathBuf::from("target"), PathBuf::from);
    let program = repository().join(target).join(program);
    assert!(program.exists(), "{} is missing: run `{script} --install` first", program.display());
    let mut command = Command::new(program);
    // Cargo puts its build folders there, which must not stand in for the installed library.
    command.env_remove("LD_LIBRARY_PATH").kill_on_drop(true);
    command
}

pub(crate) fn python(script: &str) -> Command {
    let mut command = installed("python/venv/bin/python", "python/check");
    // Isolated, so that `septa` can only come from the wheel.
    command.arg("-I").arg(repository().join(script));
    command
}

fn c_example() -> Command {
    installed("c/echo", "capi/check")
}

fn python_example() -> Command {
    python("python/examples/echo.py")
}

/// Runs a program, which must succeed, and returns its output.
async fn run(command: &mut Command) -> String {
    let output = timeout(ANSWER, command.output()).await;
    let output = output.unwrap_or_else(|_| panic!("{command:?} did not end within {ANSWER:?}")).unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// A program whose first line ends with its address. It is killed when this is dropped.
struct Listener {
    process: Child,
    addr: String,
}

impl Listener {
    async fn start(command: &mut Command) -> Self {
        let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let line = timeout(ANSWER, lines.next_line()).await;
        let Ok(Ok(Some(line))) = line else { panic!("{command:?} printed no address: {line:?}") };
        tokio::spawn(async move {
            while let Ok(Some(line)) = lines.next_line().await {
                println!("listener: {line}");
            }
        });
        Self { process, addr: line.rsplit(' ').next().unwrap().to_owned() }
    }

    async fn example(mut example: Command) -> Self {
        Self::start(example.args(["listen", "0", ECHO.as_ref()])).await
    }

    fn id(&self) -> &str {
        self.addr.rsplit('/').next().unwrap()
    }

    async fn dialed_by(&self, program: Program) -> Peer {
        let mut peer = Peer::start(program, 1).await;
        peer.ask(&format!("dial {}", self.addr)).await;
        peer
    }

    fn assert_is_running(mut self) {
        assert_eq!(self.process.try_wait().unwrap(), None);
    }
}

/// The example compares the echo with what it sent.
async fn dials(mut example: Command, addr: &str, agent: &str) {
    let output = run(example.args(["dial", addr, ECHO.as_ref(), &LENGTH.to_string()])).await;
    for start in ["ping ", &format!("agent {agent}"), &format!("echoed {LENGTH} bytes ")] {
        assert!(output.lines().any(|line| line.starts_with(start)), "no line starts with {start:?}: {output}");
    }
}

async fn listens(example: Command, program: Program) {
    let listener = Listener::example(example).await;
    let (mut peer, id) = (listener.dialed_by(program).await, listener.id());
    // First, because peers also record a protocol when they have used it.
    assert_names_protocols(&peer.ask(&format!("identify {id}")).await);
    peer.ask(&format!("ping {id}")).await;
    assert_eq!(peer.ask(&format!("exchange {id} echo {LENGTH} 1 1")).await, LENGTH.to_string());
    listener.assert_is_running();
}

async fn dials_septa(example: Command) {
    let listener = Listener::start(septa().await.args(["listen", "--echo", ECHO.as_ref()])).await;
    dials(example, &listener.addr, "septa/").await;
}

async fn listens_for_septa(example: Command) {
    let listener = Listener::example(example).await;
    let (addr, length) = (&listener.addr, &LENGTH.to_string());
    assert_names_protocols(&run(septa().await.args(["identify", addr])).await);
    for security in ["noise", "tls"] {
        run(septa().await.args(["ping", addr, "--count", "1", "--security", security])).await;
    }
    let echoed =
        run(septa().await.args(["--json", "echo", addr, "--protocol", ECHO.as_ref(), "--bytes", length])).await;
    assert!(echoed.contains(length), "{echoed}");
    listener.assert_is_running();
}

fn assert_names_protocols(identified: &str) {
    for protocol in ["/ipfs/ping/1.0.0", ECHO.as_ref()] {
        assert!(identified.contains(protocol), "{protocol} is missing: {identified}");
    }
}

/// A reset after the reply would make some peers discard it. Python's `close` and `septa_close` run the same code.
async fn closes_before_the_peer_finishes(program: Program) {
    let listener = Listener::start(&mut python("interop/tests/peers/close_early.py")).await;
    let mut peer = listener.dialed_by(program).await;
    // The longer request exceeds the credit of a stream, so its FIN cannot arrive before the close.
    for length in [1, 300_000] {
        let received = peer.ask(&format!("exchange {} reply {length} 1 20", listener.id())).await;
        assert_eq!(received, (20 * septa_interop::exchange::REPLY_LENGTH).to_string(), "requests of {length} bytes");
    }
}

/// Names a test for each example and each end that dials: `bindings::go::c_dials`.
macro_rules! both_ways {
    ($dials:expr, $listens:expr) => {
        both_ways! { c_dials: $dials, c_example }
        both_ways! { c_listens: $listens, c_example }
        both_ways! { python_dials: $dials, python_example }
        both_ways! { python_listens: $listens, python_example }
    };
    ($name:ident: $case:expr, $example:ident) => {
        #[tokio::test]
        async fn $name() {
            let case = $case;
            case($example()).await;
        }
    };
}

macro_rules! stock_peers {
    ($($peer:ident: $program:ident, $agent:literal;)*) => {$(
        mod $peer {
            use super::*;

            both_ways! {
                async |example| dials(example, &Peer::start(Program::$program, 1).await.addr, $agent).await,
                |example| listens(example, Program::$program)
            }

            #[tokio::test]
            async fn an_early_close_loses_no_reply() {
                closes_before_the_peer_finishes(Program::$program).await;
            }
        }
    )*};
}

// go-libp2p's default agent is the name of the program's module.
stock_peers! {
    go: Go, "septa/interop/go";
    js: Js, "js-libp2p/";
    py: Py, "py-libp2p/";
}

mod program {
    use super::*;

    both_ways! { dials_septa, listens_for_septa }
}
