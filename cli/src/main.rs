//! The `septa` command: talk to libp2p peers from a terminal.

mod args;
mod bar;
mod commands;
mod console;
mod context;
mod control;
mod echo;
mod error_code;
mod escape;
mod failure;
#[cfg(test)]
mod fuzz;
mod git_pattern;
mod http;
mod identity_file;
mod key_file;
mod key_import;
mod key_log;
mod key_mismatch;
mod log;
mod monitor;
mod otlp;
mod output;
mod own_sockets;
mod packages;
mod port_map;
mod process;
mod secrets;
mod settings;
mod shell;
mod short_list;
mod signals;
mod small_file;
mod statistics;
mod table;
mod terminal;
mod toml_limits;
mod websocket;
mod whole_file;

use std::process::ExitCode;

use tokio::runtime::Runtime;

use args::{Cli, Command, IdCommand, KeyCommand};
use context::Context;
use failure::Failure;
use output::Output;

fn main() -> ExitCode {
    let Cli { json, command } = args::parse();
    // A simulation has no secret keys, and a dump helps to debug it.
    if !matches!(command, Command::Sim(_)) {
        process::forbid_core_dumps();
    }
    process::raise_file_limit();

    let has_node = !matches!(
        command,
        Command::Id { .. } | Command::Key { .. } | Command::Control(_) | Command::Sim(_) | Command::Completions { .. }
    );
    // The output of a listener, a relay, a chat or a node is a log. That of any other command ends with its result.
    let has_result = !matches!(command, Command::Listen(_) | Command::Relay(_) | Command::Chat(_) | Command::Node(_));
    let output = match &command {
        Command::Recv(args) if args.is_piped() => Output::new(json).on_stderr(),
        _ if has_node => Output::new(json),
        _ => Output::new(json).lossless(),
    };
    let code = match begin(has_node, output) {
        Ok((runtime, context)) => {
            let outcome = runtime.block_on(run(command, &context));
            if let Err(failure) = &outcome {
                context.key_mismatch.explain(failure);
            }

            // The outcome is printed as soon as it is known, because closing connections takes time.
            let code = report(outcome, output);
            let ended = runtime.block_on(context.end());
            let code = if code == 0 { report(ended, output) } else { code };
            otlp::flush();
            // A resolver or a disk can block a thread for minutes.
            runtime.shutdown_background();
            code
        }
        Err(failure) => report(Err(failure), output),
    };
    let is_urgent = || !has_result || signals::requested_stop().is_some();
    let has_data = console::STDOUT.has_data();
    let code = match console::STDOUT.finish(|| if has_data { signals::requested_stop().is_some() } else { is_urgent() })
    {
        Ok(()) if console::STDOUT.lost() > 0 => {
            let what = format!("{} lines have not reached the output", console::STDOUT.lost());
            report(Err(Failure::new(what, "read the output faster").with_code(("lost", true))), Output::new(false))
                .max(code)
        }
        Ok(()) => code,
        Err(error) => {
            let message = format!("the output could not be written: {error}");
            let failure = Failure::new(message, "free some space at its destination and try again");
            // Even with `--json`, since standard output is what has failed.
            report(Err(failure), Output::new(false)).max(code)
        }
    };
    // If standard error cannot be written, the failure cannot be reported.
    let _ = console::STDERR.finish(is_urgent);
    ExitCode::from(code)
}

fn begin(has_node: bool, output: Output) -> Result<(Runtime, Context), Failure> {
    // Commands without a node have nothing to close, so a signal ends them immediately.
    if has_node {
        signals::watch()?;
    }
    let runtime = Runtime::new()
        .map_err(|error| Failure::new(format_args!("cannot start: {error}"), "check the limits of this process"))?;
    let context = {
        let _entered = runtime.enter();
        // `nohup` takes the terminal away, so this does not undo it.
        if has_node && std::io::IsTerminal::is_terminal(&std::io::stderr()) {
            signals::watch_hangup();
        }
        Context::new(output)?
    };
    Ok((runtime, context))
}

async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    if let Some(transport) = command.transport() {
        context.set_congestion(transport.congestion);
        let file = transport.swarm_key.clone().or_else(shell::swarm_key_variable);
        context.set_swarm_key(file.as_deref().map(key_file::load_swarm_key).transpose()?);
    }

    match command {
        Command::Demo { timeout, .. } => commands::demo::run(context, timeout).await,
        Command::Id { command: IdCommand::New { out, key_type } } => commands::id::new(context, &out, key_type),
        Command::Id { command: IdCommand::Import { file, out, key_type } } => {
            commands::id::import(context, &file, &out, key_type)
        }
        Command::Id { command: IdCommand::Show { file } } => commands::id::show(context, &file),
        Command::Send(args) => commands::transfer::send::run(context, args).await,
        Command::Recv(args) => commands::transfer::recv::run(context, args).await,
        Command::Listen(args) => commands::listen::run(context, args).await,
        Command::Relay(args) => commands::relay::run(context, args).await,
        Command::Chat(args) => commands::chat::run(context, args).await,
        Command::Key { command: KeyCommand::New { out, swarm: false } } => commands::key::new(context, &out),
        Command::Key { command: KeyCommand::New { out, swarm: true } } => commands::key::new_swarm_key(context, &out),
        Command::Key { command: KeyCommand::Cargo { home } } => commands::key::cargo(context, &home),
        Command::Node(flags) => commands::node::run(context, flags).await,
        Command::Packages(command) => commands::packages::run(context, command).await,
        Command::Control(command) => commands::control::run(command, context.output).await,
        Command::Ping { dial, count, interval } => commands::ping::run(context, dial, count, interval).await,
        Command::Dht { command } => commands::dht::run(context, command).await,
        Command::Identify { dial } => commands::identify::run(context, dial).await,
        Command::Echo { dial, protocol, bytes, streams } => {
            commands::echo::run(context, dial, protocol, bytes, streams).await
        }
        Command::Perf { dial, upload, download, verbose } => {
            commands::perf::run(context, dial, upload, download, verbose).await
        }
        Command::Sim(args) => commands::sim::run(&args, context.output),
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
