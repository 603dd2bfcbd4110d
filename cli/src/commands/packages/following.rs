//! `septa follow`, `unfollow`, `search`, `versions` and `subscribe`.

use std::{collections::BTreeSet, mem};

use indicatif::DecimalBytes;
use septa_core::PeerId;
use septa_driver::registry::{Access, Spec};
use serde::Deserialize;
use serde_json::json;

use super::{ServiceClient, read};
use crate::{
    args::{FollowArgs, SearchArgs},
    failure::Failure,
    key_file,
    output::{Output, warn},
    packages::{Action, Event, Listed, Text},
    table,
};

#[derive(Deserialize)]
struct Followed {
    registry: PeerId,
    key: PeerId,
    name: Option<String>,
    packages: usize,
    publishers: Vec<Publisher>,
    conflicts: Vec<String>,
    follow: String,
}

#[derive(Deserialize)]
struct Publisher {
    name: String,
    key: String,
}

#[derive(Deserialize)]
struct Versioned {
    #[serde(flatten)]
    release: Listed,
    yanked: bool,
}

pub(super) async fn follow(link: &mut ServiceClient<'_>, args: FollowArgs, output: Output) -> Result<(), Failure> {
    let Some(key) = args.key else { return list(link, output).await };
    link.access = match args.read_key {
        Some(file) => Some(Access::ReadKey(key_file::load_read_key(&file)?)),
        None => args.public.then_some(Access::Public),
    };

    let response = link.call(Action::Follow(key, args.address)).await?;
    let Followed { registry, key, name, packages, .. } = read(&response)?;
    let role = match name {
        Some(name) => format!("You publish as {name}."),
        None if key == registry => "It is your own.".to_owned(),
        None if response["removed"] == true => "Your key was removed from it, and cannot publish again.".to_owned(),
        None => format!("To publish, ask its owner to type:\n\n  septa admit NAME {key}"),
    };
    let plural = if packages == 1 { "" } else { "s" };
    output.result(format_args!("following a registry with {packages} package{plural}. {role}"), response);
    Ok(())
}

async fn list(link: &mut ServiceClient<'_>, output: Output) -> Result<(), Failure> {
    let response = link.call(Action::List).await?;
    let mut text = format!("your key: {}", read::<PeerId>(&response["key"])?);
    for Followed { follow, publishers, conflicts, .. } in read::<Vec<_>>(&response["registries"])? {
        let rows: BTreeSet<_> = publishers.into_iter().map(|Publisher { name, key }| [name, key]).collect();
        text += &format!("\n\n{follow}\n{}", table::format(["PUBLISHER", "KEY"], rows));
        conflicts.iter().for_each(warn);
    }
    output.result(text, response);
    Ok(())
}

pub(super) async fn unfollow(link: &mut ServiceClient<'_>, key: PeerId, output: Output) -> Result<(), Failure> {
    output.result(format!("not following {key}"), link.call(Action::Unfollow(key)).await?);
    Ok(())
}

pub(super) async fn search(link: &mut ServiceClient<'_>, args: SearchArgs, output: Output) -> Result<(), Failure> {
    let query = args.words.join(" ");
    let categories = Vec::from_iter(args.categories.into_iter().map(Text));
    let tags = Vec::from_iter(args.tags.into_iter().map(Text));
    let action = match categories.is_empty() && tags.is_empty() {
        true => Action::Search(query),
        false => Action::SearchFiltered { query, categories, tags },
    };
    let response = link.call(action).await?;
    let hits: Vec<Listed> = read(&response["packages"])?;
    let row = |Listed { entry, description, .. }| {
        [entry.name.to_string(), entry.version.to_string(), DecimalBytes(entry.size).to_string(), description]
    };
    let text = match hits.is_empty() {
        true => "no package matches".to_owned(),
        false => table::format(["PACKAGE", "VERSION", "SIZE", "DESCRIPTION"], hits.into_iter().map(row)),
    };
    output.result(text, response);
    Ok(())
}

pub(super) async fn versions(link: &mut ServiceClient<'_>, package: Spec, output: Output) -> Result<(), Failure> {
    let response = link.call(Action::Versions(Text(package))).await?;
    let row = |Versioned { release: Listed { entry, .. }, yanked }| {
        let state = if yanked { "yanked" } else { "" };
        [entry.name.to_string(), entry.version.to_string(), DecimalBytes(entry.size).to_string(), state.to_owned()]
    };
    let rows = read::<Vec<_>>(&response["packages"])?.into_iter().map(row);
    output.result(table::format(["PACKAGE", "VERSION", "SIZE", "STATE"], rows), response);
    Ok(())
}

pub(super) async fn subscribe(link: &mut ServiceClient<'_>, output: Output) -> Result<(), Failure> {
    let (mut seen, mut has_begun) = (BTreeSet::new(), false);
    let print = |event| match event {
        Event::Release(release) if seen.insert((release.entry.registry, release.entry.to_string())) && has_begun => {
            let text = format!("{}  {}", release.entry, release.description);
            // Never dropped: the catalogue bounds the lines that can wait.
            output.result(text.trim_end(), json!({ "event": "release", "release": release }));
        }
        // A script that reads text gets only releases.
        Event::Subscribed if !mem::replace(&mut has_begun, true) && (output.is_json() || output.is_for_people()) => {
            output.print("waiting for new releases; Ctrl-C ends it", json!({ "event": "subscribed" }));
        }
        _ => {}
    };
    link.watch(Action::Subscribe, print).await.map(drop)
}
