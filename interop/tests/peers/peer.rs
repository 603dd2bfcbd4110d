//! Peers as processes that are asked line by line.

use std::{
    fmt,
    path::Path,
    process::Stdio,
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::Multiaddr;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, Lines},
    process::{Child, ChildStdout, Command},
    time::timeout,
};

use crate::transport::{TRANSPORT, Transport, variables};

/// The bound of an answer; far above what the slowest case needs on a busy machine.
pub(crate) const ANSWER: Duration = Duration::from_secs(90);

/// The programs that can be started.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Program {
    Go,
    Helia,
    Js,
    Js2,
    OldGo,
    Py,
    Rust,
    Septa,
}

impl Program {
    /// Septa, or who takes its place to see whether a case works between two stock peers.
    pub(crate) fn septa() -> Self {
        match std::env::var("INSTEAD_OF_SEPTA").as_deref() {
            Ok("go") => Self::Go,
            Ok("js") => Self::Js,
            Ok("js2") => Self::Js2,
            Ok("old_go") => Self::OldGo,
            Ok("py") => Self::Py,
            Ok("rust") => Self::Rust,
            Ok(other) => panic!("INSTEAD_OF_SEPTA={other}: there are go, js, js2, old_go, py and rust"),
            Err(_) => Self::Septa,
        }
    }

    /// Key types that its nodes can have, besides Ed25519.
    pub(crate) fn key_types(self) -> &'static [&'static str] {
        match self {
            Self::Go | Self::OldGo | Self::Rust => &["rsa", "ecdsa", "secp256k1"],
            Self::Js | Self::Js2 | Self::Py => &["rsa", "secp256k1"],
            Self::Helia | Self::Septa => &[],
        }
    }

    fn command(self) -> Command {
        let here = Path::new(env!("CARGO_MANIFEST_DIR"));
        let built = |program: &str| {
            let program = here.join("target/peers").join(program);
            assert!(program.exists(), "{} is missing: run interop/build first", program.display());
            program
        };
        let script = |interpreter: &Path, script: &str| {
            let mut command = Command::new(interpreter);
            command.arg(here.join(script));
            command
        };
        match self {
            Self::Go => Command::new(built("go")),
            Self::Helia => script(Path::new("node"), "helia/peer.js"),
            Self::Js => script(Path::new("node"), "js/peer.js"),
            Self::Js2 => script(Path::new("node"), "js2/peer.js"),
            Self::OldGo => Command::new(built("old_go")),
            Self::Py => script(&built("py/bin/python"), "py/peer.py"),
            Self::Rust => Command::new(env!("CARGO_BIN_EXE_rust-peer")),
            Self::Septa => Command::new(env!("CARGO_BIN_EXE_septa-peer")),
        }
    }
}

/// Returns a command that runs the program of another, with its arguments, on a host of a network of namespaces.
pub(crate) fn on(host: &str, inner: &Command) -> Command {
    let (mut command, inner) = (Command::new("nsenter"), inner.as_std());
    command.arg(format!("--net=/run/netns/{host}")).arg(inner.get_program()).args(inner.get_args()).kill_on_drop(true);
    command
}

/// A running peer. It ends when it is dropped.
pub(crate) struct Peer {
    pub(crate) program: Program,
    /// Its host in `lab/run`.
    host: Option<&'static str>,
    seed: u8,
    process: Child,
    /// The arguments after the port.
    pub(crate) options: String,
    answers: Lines<BufReader<ChildStdout>>,
    errors: Arc<Mutex<String>>,
    /// Where it listens, with its peer id.
    pub(crate) addr: String,
}

impl Peer {
    /// Starts a peer whose key is made from `seed`.
    pub(crate) async fn start(program: Program, seed: u8) -> Self {
        Self::start_on(program, "ed25519", seed, 0, "").await
    }

    /// Starts a peer with a new key of another type.
    pub(crate) async fn start_with_key(program: Program, key_type: &str) -> Self {
        Self::start_on(program, key_type, 0, 0, "").await
    }

    /// Starts a peer with the arguments that `README.md` describes.
    pub(crate) async fn start_on(program: Program, key_type: &str, seed: u8, port: u16, options: &str) -> Self {
        Self::spawn(None, program, key_type, seed, port, options).await
    }

    /// Starts a peer on a host of `lab/run`, with the port that a router of the kind `mapped` forwards.
    pub(crate) async fn start_in_lab(host: &'static str, program: Program, seed: u8, options: &str) -> Self {
        Self::spawn(Some(host), program, "ed25519", seed, 4001, options).await
    }

    async fn spawn(
        host: Option<&'static str>,
        program: Program,
        key: &str,
        seed: u8,
        port: u16,
        options: &str,
    ) -> Self {
        let mut process = host
            .map_or_else(|| program.command(), |host| on(host, &program.command()))
            .args([key, &seed.to_string(), &port.to_string()])
            .args(options.split_whitespace())
            .envs(variables())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap_or_else(|error| panic!("{program:?} does not start: {error}"));
        let errors = Arc::new(Mutex::new(String::new()));
        let (mut stderr, log) = (process.stderr.take().unwrap(), errors.clone());
        tokio::spawn(async move {
            let mut buffer = [0; 4096];
            while let Ok(length @ 1..) = stderr.read(&mut buffer).await {
                log.lock().unwrap().push_str(&String::from_utf8_lossy(&buffer[..length]));
            }
        });
        let options = options.to_owned();
        let answers = BufReader::new(process.stdout.take().unwrap()).lines();
        let mut peer = Self { program, host, seed, process, options, answers, errors, addr: String::new() };
        let ready = peer.answer("start").await;
        peer.addr = ready.strip_prefix("ready ").unwrap_or_else(|| panic!("{peer:?} says {ready}")).to_owned();
        // A peer that ignores the variable would pass its cases over TCP.
        if TRANSPORT.get() != Transport::Tcp {
            assert_eq!(peer.addr.parse::<Multiaddr>().unwrap().transport(), Some(TRANSPORT.get()), "{}", peer.addr);
        }
        peer
    }

    /// The peer id.
    pub(crate) fn id(&self) -> &str {
        self.addr.rsplit('/').next().unwrap()
    }

    /// Returns what a command came to.
    ///
    /// # Panics
    /// It failed, or took too long.
    pub(crate) async fn ask(&mut self, command: &str) -> String {
        self.try_ask(command).await.unwrap_or_else(|error| panic!("{self:?} was told to `{command}`: {error}"))
    }

    /// Returns the result of a command, or the line that reports its failure.
    pub(crate) async fn try_ask(&mut self, command: &str) -> Result<String, String> {
        self.process.stdin.as_mut().unwrap().write_all(format!("{command}\n").as_bytes()).await.unwrap();
        let answer = self.answer(command).await;
        match answer.strip_prefix("ok") {
            Some(result) => Ok(result.trim().to_owned()),
            None => Err(answer),
        }
    }

    async fn answer(&mut self, command: &str) -> String {
        match timeout(ANSWER, self.answers.next_line()).await {
            Ok(Ok(Some(line))) => line,
            Ok(_) => panic!("{self:?} has ended; it was told to `{command}`"),
            Err(_) => panic!("{self:?} was told to `{command}`, and nothing came of it within {ANSWER:?}"),
        }
    }

    /// Kills the process and starts another one in its place, with its key and its port.
    pub(crate) async fn restart(&mut self) {
        self.process.kill().await.unwrap();
        let port = self.addr.split('/').nth(4).unwrap().parse().unwrap();
        self.start_again(port).await;
    }

    /// Ends the peer's input, and waits until it has shut down.
    pub(crate) async fn quit(&mut self) {
        drop(self.process.stdin.take());
        assert!(timeout(ANSWER, self.process.wait()).await.is_ok(), "{self:?} does not quit");
    }

    /// Starts another process with the same key and options.
    pub(crate) async fn start_again(&mut self, port: u16) {
        *self = Self::spawn(self.host, self.program, "ed25519", self.seed, port, &self.options).await;
    }
}

impl fmt::Debug for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.program)?;
        match self.errors.lock().unwrap().trim() {
            "" => Ok(()),
            errors => write!(f, " (stderr: {errors})"),
        }
    }
}

/// Runs a program to its end. Returns its standard output, or its standard error if it fails.
pub(crate) async fn output(command: &mut Command) -> Result<Vec<u8>, String> {
    let ended = timeout(ANSWER, command.stdin(Stdio::null()).kill_on_drop(true).output()).await;
    let ended = ended.unwrap_or_else(|_| panic!("{command:?} does not end within {ANSWER:?}"));
    let output = ended.unwrap_or_else(|error| panic!("{command:?} does not start: {error}; see interop/build"));
    if output.status.success() { Ok(output.stdout) } else { Err(String::from_utf8_lossy(&output.stderr).into()) }
}
