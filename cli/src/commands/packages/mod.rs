//! `septa publish`, `follow`, `get` and the other commands for packages.

mod following;
mod get;
mod link;
mod publishing;

use septa_core::PeerId;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{
    args::{HomeArgs, PackageCommand},
    context::Context,
    failure::Failure,
    signals,
};
use link::ServiceClient;
pub(super) use link::take_over;

/// Runs a command against the node of its home folder.
pub(crate) async fn run(context: &Context, command: PackageCommand) -> Result<(), Failure> {
    let ((node, registry), output) = (scope(&command), context.output);
    let link = &mut ServiceClient::new(context, node, registry)?;
    let is_endless = matches!(command, PackageCommand::Subscribe(_));
    let work = async {
        match command {
            PackageCommand::Publish(args) => publishing::publish(link, args.own, output).await,
            PackageCommand::Yank(args) => publishing::yank(link, args.own, output).await,
            PackageCommand::Owner(args) => publishing::owner(link, args.own, output).await,
            PackageCommand::Admit(args) => publishing::admit(link, args.own, output).await,
            PackageCommand::Remove(args) => publishing::remove(link, args.own, output).await,
            PackageCommand::Follow(args) => following::follow(link, args.own, output).await,
            PackageCommand::Unfollow(args) => following::unfollow(link, args.own.key, output).await,
            PackageCommand::Search(args) => following::search(link, args.own, output).await,
            PackageCommand::Versions(args) => following::versions(link, args.own.package, output).await,
            PackageCommand::Subscribe(_) => following::subscribe(link, output).await,
            PackageCommand::Get(args) => get::run(link, args.own, output).await,
        }
    };
    let outcome = tokio::select! {
        outcome = work => outcome,
        by = signals::stop_requested() => if is_endless { Ok(()) } else { Err(Failure::stopped(by)) },
    };
    let stored = link.close().await;
    outcome.and(stored).map_err(|failure| link.advise(failure))
}

/// Returns the node and the registry that a command is about.
fn scope(command: &PackageCommand) -> (&HomeArgs, Option<PeerId>) {
    match command {
        PackageCommand::Publish(args) => (&args.node, args.own.registry.only),
        PackageCommand::Yank(args) => (&args.node, args.own.registry.only),
        PackageCommand::Search(args) => (&args.node, args.own.registry.only),
        PackageCommand::Owner(args) => (&args.node, args.own.registry.only),
        PackageCommand::Versions(args) => (&args.node, args.own.registry.only),
        PackageCommand::Get(args) => (&args.node, args.own.registry.only),
        PackageCommand::Subscribe(args) => (&args.node, args.own.only),
        PackageCommand::Admit(args) => (&args.node, None),
        PackageCommand::Follow(args) => (&args.node, None),
        PackageCommand::Remove(args) => (&args.node, None),
        PackageCommand::Unfollow(args) => (&args.node, None),
    }
}

/// Reads a part of the node's response.
fn read<T: DeserializeOwned>(value: &Value) -> Result<T, Failure> {
    T::deserialize(value).map_err(|error| {
        Failure::new(format_args!("the node's answer is not understood: {error}"), "use the node's version of septa")
    })
}
