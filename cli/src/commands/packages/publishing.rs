//! `septa publish`, `yank`, `admit` and `remove`.

use std::{env, path::Path};

use indicatif::DecimalBytes;
use septa_core::PeerId;
use septa_driver::registry::Name;

use super::{ServiceClient, read};
use crate::{
    args::{AdmitArgs, PublishArgs, YankArgs},
    commands::source_path,
    failure::Failure,
    output::Output,
    packages::{Action, Crate, Listed, Manifest, Publication, Text},
};

pub(super) async fn publish(link: &mut ServiceClient<'_>, args: PublishArgs, output: Output) -> Result<(), Failure> {
    let response = link.call(Action::Publish(publication(args)?)).await?;
    let (Listed { entry, .. }, follow) = (read(&response["release"])?, read::<String>(&response["follow"])?);
    let copied = if response["copies"] == 0 { "" } else { ", and another node has a copy" };
    let size = DecimalBytes(entry.size);
    output.result(format_args!("published {entry} ({size}){copied}. Others can type:\n\n  {follow}"), response);
    Ok(())
}

/// Combines the flags with the manifest.
fn publication(args: PublishArgs) -> Result<Publication, Failure> {
    let shown = args.path.display();
    let path = source_path::resolve(&args.path, &shown)?;
    #[cfg(unix)]
    if path.metadata().is_ok_and(|found| found.is_file() && std::os::unix::fs::MetadataExt::mode(&found) & 0o100 != 0) {
        crate::output::warn(format_args!(
            "{shown} will arrive without its executable bit; publish a folder to keep it"
        ));
    }
    let packed = Crate::at(&args.path)?;
    let manifest = packed.as_ref().map_or_else(|| Manifest::of(&args.path), Manifest::of_crate)?;
    let version = args.version.or(manifest.version);
    let version = version.ok_or_else(|| Failure::usage("add --version 1.0.0, or write the version into septa.toml"))?;
    let name = match args.name.map(Text).or(manifest.name) {
        Some(name) => name,
        None => Text(name_of(if args.path.file_name().is_some() { &args.path } else { &path })?),
    };
    let mut words = if args.words.is_empty() { manifest.words } else { args.words };
    if let Some(packed) = packed {
        if !packed.is(&name.0, &version) {
            let what = format!("{shown} is a crate, and its Cargo.toml says {}@{}", packed.name(), packed.version());
            return Err(Failure::new(what, "leave out --name and --version"));
        }
        words.push(Crate::WORD.to_owned());
    }
    Ok(Publication {
        path: path.into(),
        name,
        version: Text(version),
        description: args.description.unwrap_or(manifest.description).split_whitespace().collect::<Vec<_>>().join(" "),
        words: words.iter().map(|word| word.trim().to_owned()).filter(|word| !word.is_empty()).collect(),
        needs: if args.needs.is_empty() { manifest.needs } else { args.needs.into_iter().map(Text).collect() },
        publisher: args.publisher.map(Text),
        login: login_name().map(Text),
        copies: args.copies,
    })
}

fn name_of(path: &Path) -> Result<Name, Failure> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.parse().map_err(|why| Failure::new(format_args!("\"{name}\" cannot name a package: {why}"), "add --name NAME"))
}

/// Containers often set no variable for it.
fn login_name() -> Option<Name> {
    let name = ["USER", "USERNAME", "LOGNAME"].into_iter().find_map(|variable| env::var(variable).ok()?.parse().ok());
    name.or_else(|| name_of(&env::home_dir()?).ok())
}

pub(super) async fn yank(link: &mut ServiceClient<'_>, args: YankArgs, output: Output) -> Result<(), Failure> {
    let (package, version) = args.release;
    output.result(format!("yanked {package}@{version}"), link.call(Action::Yank(Text(package), Text(version))).await?);
    Ok(())
}

pub(super) async fn admit(
    link: &mut ServiceClient<'_>,
    AdmitArgs { name, key }: AdmitArgs,
    output: Output,
) -> Result<(), Failure> {
    output.result(format!("admitted {key} as {name}"), link.call(Action::Admit(Text(name), key)).await?);
    Ok(())
}

pub(super) async fn remove(link: &mut ServiceClient<'_>, key: PeerId, output: Output) -> Result<(), Failure> {
    output.result(format!("removed {key}"), link.call(Action::Remove(key)).await?);
    Ok(())
}
