//! `septa publish`, `yank`, `owner`, `admit` and `remove`.

use std::{
    env,
    path::{Path, PathBuf},
};

use indicatif::DecimalBytes;
use septa_driver::registry::{Access, Name, Package, Release, Spec, Version};

use super::{ServiceClient, read};
use crate::{
    args::{self, AdmitArgs, OwnerArgs, PublishArgs, RemoveArgs, YankArgs},
    commands::source_path,
    escape,
    failure::Failure,
    output::{Output, warn},
    packages::{Action, Crate, Listed, Manifest, Publication, Selection, Text},
    short_list::named,
};

pub(super) async fn publish(link: &mut ServiceClient<'_>, args: PublishArgs, output: Output) -> Result<(), Failure> {
    let is_dry = args.dry_run;
    let obeys_ignore_files = !args.no_ignore;
    link.access = args.public.then_some(Access::Public);
    let mut publication = publication(args)?;
    let source = PathBuf::from(&publication.path);
    let selection = Selection::of(&source, obeys_ignore_files, link.home())?;
    for warning in selection.iter().flat_map(Selection::warnings) {
        warn(warning);
    }
    let staged = selection.as_ref().map(|selection| selection.stage(link.home())).transpose()?.flatten();
    if let Some(staged) = &staged {
        publication.path = source_path::resolve(staged.path(), staged.path().display())?.into();
    }
    if is_dry {
        let only = || vec![source.file_name().unwrap_or_default().into()];
        return dry_run(link, publication, selection.map_or_else(only, |all| all.files.into_keys().collect()), output)
            .await;
    }

    let response = link.call(Action::Publish(publication.clone())).await?;
    let release: Listed = read(&response["release"])?;
    let follow: String = read(&response["follow"])?;
    let mut done = "published";
    if let Some(warning) = ignored_metadata(&publication, &release) {
        warn(warning);
        done = "already published";
    }

    let entry = release.entry;
    let copied = if response["copies"] == 0 { "" } else { ", and another node has a copy" };
    let size = DecimalBytes(entry.size);
    output.result(format_args!("{done} {entry} ({size}){copied}. Others can type:\n\n  {follow}"), response);
    Ok(())
}

/// Returns a warning if the release has other metadata than was asked for, because it existed before.
fn ignored_metadata(asked: &Publication, release: &Listed) -> Option<String> {
    let mut kept = Package::new(asked.name.0.clone(), asked.version.0.clone());
    kept.words.clone_from(&release.words);
    kept = release.categories.iter().flat_map(|label| label.parse()).fold(kept, Package::category);
    kept = release.tags.iter().flat_map(|label| label.parse()).fold(kept, Package::tag);

    let mut changes = Vec::new();
    if asked.description != release.description {
        changes.push("changing the description".to_owned());
    }
    for (change, words, others) in [("adding", &asked.words, &kept.words), ("removing", &kept.words, &asked.words)] {
        changes.extend(words.iter().filter(|word| !others.contains(word)).map(|word| format!("{change} {word}")));
    }
    (!changes.is_empty()).then(|| {
        let what = format!("{} already exists and stays unchanged", release.entry);
        format!("{what}, so this has no effect: {}; publish a new version", named(changes.iter()))
    })
}

async fn dry_run(
    link: &mut ServiceClient<'_>,
    publication: Publication,
    files: Vec<PathBuf>,
    output: Output,
) -> Result<(), Failure> {
    let files = Vec::from_iter(files.iter().map(|file| file.to_string_lossy()));
    // The list also helps when the check fails.
    if !output.is_json() {
        output.result(Vec::from_iter(files.iter().map(|file| escape::line(file))).join("\n"), Default::default());
    }
    let mut response = link.call(Action::DryRun(publication.clone())).await?;
    if let Some(release) = response.as_object_mut().and_then(|fields| fields.remove("release"))
        && let Some(warning) = ignored_metadata(&publication, &read(&release)?)
    {
        warn(warning);
    }
    response["files"] = files.into();
    output.result("this was a dry run; nothing was published", response);
    Ok(())
}

/// Combines the flags with the manifest.
fn publication(args: PublishArgs) -> Result<Publication, Failure> {
    let shown = args.path.display();
    let path = source_path::resolve(&args.path, &shown)?;
    #[cfg(unix)]
    if path.metadata().is_ok_and(|found| found.is_file() && std::os::unix::fs::MetadataExt::mode(&found) & 0o100 != 0) {
        warn(format_args!("{shown} will arrive without its executable bit; publish a folder to keep it"));
    }
    if path.join("Cargo.toml").is_file() {
        warn(format_args!(
            "cargo finds no crate in a folder; for cargo, publish the .crate file that cargo package makes"
        ));
    }
    let packed = Crate::at(&args.path)?;
    let manifest = packed.as_ref().map_or_else(|| Manifest::of(&args.path), |packed| Ok(Manifest::of_crate(packed)))?;
    warn_of_omissions(&args, &manifest, packed.as_ref());
    let version = args.version.or(manifest.version).or(args.dry_run.then_some(Version::new(0, 0, 0)));
    let version = version.ok_or_else(|| Failure::usage("add --version 1.0.0, or write the version into septa.toml"))?;
    // Versions that differ only in their build metadata are one version. Cargo gets it from the crate.
    let version = Version { build: Default::default(), ..version };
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
        words.push(Release::CRATE.to_owned());
    }
    let words = words.iter().map(|word| word.trim().to_owned()).filter(|word| !word.is_empty()).collect();
    let mut package = Package { words, ..Package::new(name.0.clone(), version.clone()) };
    for category in given_or(args.categories, manifest.categories) {
        package = package.category(category.0);
    }
    for tag in given_or(args.tags, manifest.tags) {
        package = package.tag(tag.0);
    }
    Ok(Publication {
        path: path.into(),
        name,
        version: Text(version),
        description: args.description.unwrap_or(manifest.description).split_whitespace().collect::<Vec<_>>().join(" "),
        words: package.words,
        needs: given_or(args.needs, manifest.needs),
        publisher: args.publisher.map(Text),
        login: login_name().map(Text),
        copies: args.copies,
    })
}

/// Names the parts of the flags and the manifest that the release will lack.
fn warn_of_omissions(args: &PublishArgs, manifest: &Manifest, packed: Option<&Crate>) {
    let version = args.version.as_ref().or(manifest.version.as_ref());
    if let Some(version) = version.filter(|version| packed.is_none() && !version.build.is_empty()) {
        warn(format_args!("leaving out +{}, because the version of a release has no build metadata", version.build));
    }

    let is_dropped = |need: &&Text<Spec>| args.needs.iter().all(|given| given.package != need.0.package);
    let dropped = Vec::from_iter(manifest.needs.iter().filter(is_dropped));
    if !args.needs.is_empty() && !dropped.is_empty() {
        warn(format_args!("leaving out {}, because --needs replaces the list in septa.toml", named(dropped.iter())));
    }

    for field in packed.iter().flat_map(|packed| manifest.shortened_fields(packed)) {
        warn(format_args!("a release cannot hold all of the crate's {field}; only septa search is affected"));
    }
}

fn given_or<T>(flags: Vec<T>, manifest: Vec<Text<T>>) -> Vec<Text<T>> {
    if flags.is_empty() { manifest } else { flags.into_iter().map(Text).collect() }
}

fn name_of(path: &Path) -> Result<Name, Failure> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.parse().map_err(|why| Failure::new(format_args!("\"{name}\" cannot name a package: {why}"), "add --name NAME"))
}

/// Containers often set no variable for it.
fn login_name() -> Option<Name> {
    let variables = ["USER", "USERNAME", "LOGNAME"].into_iter().flat_map(env::var);
    let folder = env::home_dir().and_then(|home| Some(home.file_name()?.to_str()?.to_owned()));
    variables.chain(folder).find_map(|name| args::publisher(&name).ok())
}

pub(super) async fn yank(link: &mut ServiceClient<'_>, args: YankArgs, output: Output) -> Result<(), Failure> {
    link.copies = args.spread.copies;
    let (package, version) = args.release;
    output.result(format!("yanked {package}@{version}"), link.call(Action::Yank(Text(package), Text(version))).await?);
    Ok(())
}

pub(super) async fn owner(link: &mut ServiceClient<'_>, args: OwnerArgs, output: Output) -> Result<(), Failure> {
    link.copies = args.spread.copies;
    // Additions come first, so that one command can hand a package over.
    let added = args.add.into_iter().map(|name| (Text(name), true));
    let changes = added.chain(args.remove.into_iter().map(|name| (Text(name), false))).collect();
    let response = link.call(Action::Owners(Text(args.package.package.clone()), changes)).await?;
    let owners = read::<Vec<String>>(&response["owners"])?.join(", ");
    output.result(format_args!("{} belongs to {owners}", args.package.package), response);
    Ok(())
}

pub(super) async fn admit(
    link: &mut ServiceClient<'_>,
    AdmitArgs { name, key, spread }: AdmitArgs,
    output: Output,
) -> Result<(), Failure> {
    link.copies = spread.copies;
    output.result(format!("admitted {key} as {name}"), link.call(Action::Admit(Text(name), key)).await?);
    Ok(())
}

pub(super) async fn remove(link: &mut ServiceClient<'_>, args: RemoveArgs, output: Output) -> Result<(), Failure> {
    link.copies = args.spread.copies;
    let action = if args.stolen { Action::RemoveStolen } else { Action::Remove };
    output.result(format!("removed {}", args.key), link.call(action(args.key)).await?);
    Ok(())
}
