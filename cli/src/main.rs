//! The `septa` command: talk to libp2p peers from a terminal.

mod args;
mod bar;
mod commands;
mod console;
mod context;
mod control;
mod echo;
mod escape;
mod failure;
mod http;
mod identity_file;
mod key_file;
mod key_import;
mod key_log;
mod log;
mod monitor;
mod output;
mod own_sockets;
mod packages;
mod settings;
mod signals;
mod small_file;
mod statistics;
mod table;
mod terminal;
mod whole_file;

use std::process::ExitCode;

use tokio::runtime::Runtime;

use args::{Cli, Command, IdCommand, KeyCommand};
use context::World;
use failure::Failure;
use output::Output;

fn main() -> ExitCode {
    let Cli { json, command } = args::parse();
    let has_node = !matches!(
        command,
        Command::Id { .. } | Command::Key { .. } | Command::Control(_) | Command::Sim(_) | Command::Completions { .. }
    );
    // The output of a listener, a relay, a chat or a node is a log. That of any other command ends with its result.
    let has_result = !matches!(command, Command::Listen(_) | Command::Relay(_) | Command::Chat(_) | Command::Node(_));
    let output = if has_node { Output::new(json) } else { Output::new(json).lossless() };
    let code = match begin(has_node, output) {
        Ok((runtime, world)) => {
            // The outcome is printed as soon as it is known, because closing connections takes time.
            let code = report(runtime.block_on(run(command, &world)), output);
            runtime.block_on(world.end());
            // A resolver or a disk can block a thread for minutes.
            runtime.shutdown_background();
            code
        }
        Err(failure) => report(Err(failure), output),
    };
    let is_urgent = || !has_result || signals::requested_stop().is_some();
    let code = match console::STDOUT.finish(is_urgent) {
        Ok(()) => code,
        Err(error) => {
            let message = format_args!("the output could not be written: {error}");
            let failure = Failure::new(message, "free some space at its destination and try again");
            // Even with `--json`, since standard output is what has failed.
            report(Err(failure), Output::new(false)).max(code)
        }
    };
    // If standard error cannot be written, the failure cannot be reported.
    let _ = console::STDERR.finish(is_urgent);
    ExitCode::from(code)
}

fn begin(has_node: bool, output: Output) -> Result<(Runtime, World), Failure> {
    // Commands without a node have nothing to close, so a signal ends them immediately.
    if has_node {
        signals::watch()?;
    }
    let runtime = Runtime::new()
        .map_err(|error| Failure::new(format_args!("cannot start: {error}"), "check the limits of this process"))?;
    let world = {
        let _context = runtime.enter();
        World::new(output)?
    };
    Ok((runtime, world))
}

async fn run(command: Command, world: &World) -> Result<(), Failure> {
    match command {
        Command::Demo { timeout } => commands::demo::run(world, timeout).await,
        Command::Id { command: IdCommand::New { out } } => commands::id::new(world, &out),
        Command::Id { command: IdCommand::Import { file, out } } => commands::id::import(world, &file, &out),
        Command::Id { command: IdCommand::Show { file } } => commands::id::show(world, &file),
        Command::Send(args) => commands::transfer::send::run(world, args).await,
        Command::Recv(args) => commands::transfer::recv::run(world, args).await,
        Command::Listen(args) => commands::listen::run(world, args).await,
        Command::Relay(args) => commands::relay::run(world, args).await,
        Command::Chat(args) => commands::chat::run(world, args).await,
        Command::Key { command: KeyCommand::New { out } } => commands::key::new(world, &out),
        Command::Node(flags) => commands::node::run(world, flags).await,
        Command::Packages(command) => commands::packages::run(world, command).await,
        Command::Control(command) => commands::control::run(command, world.output).await,
        Command::Ping { dial, count, interval } => commands::ping::run(world, dial, count, interval).await,
        Command::Dht { command } => commands::dht::run(world, command).await,
        Command::Identify { dial } => commands::identify::run(world, dial).await,
        Command::Echo { dial, protocol, bytes, streams } => {
            commands::echo::run(world, dial, protocol, bytes, streams).await
        }
        Command::Perf { dial, upload, download, verbose } => {
            commands::perf::run(world, dial, upload, download, verbose).await
        }
        Command::Sim(args) => commands::sim::run(&args, world.output),
        Command::Completions { shell } => {
            commands::completions::run(shell);
            Ok(())
        }
    }
}

/// Prints how a command failed, if it did, and returns its exit code.
fn report(outcome: Result<(), Failure>, output: Output) -> u8 {
    let Err(failure) = outcome else { return 0 };
    if failure.is_printed() {
        output.fail(&failure);
    }
    failure.exit_code()
}
