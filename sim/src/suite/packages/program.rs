//! The program of each host. After a crash it starts from the top, and repeats what it has done.

use std::{error::Error, io, sync::Arc, time::Duration};

use septa_core::PeerId;
use septa_driver::{
    Disk, Node,
    content::{Content, ContentError},
    dht::Dht,
    node::Intent,
    registry::{Access, FullName, Name, Package, Registry, RegistryError, Release},
    runtime::Runtime,
};

use super::{
    releases::{Planned, RELEASES},
    team::{ALICE, BOB, MIRROR, NEWCOMER, Phase, SERVER, Team},
};
use crate::{
    Boot,
    suite::{
        coverage,
        setup::{addr, lock},
    },
};

const PUBLISHERS: [(&str, usize); 2] = [("alice", ALICE), ("bob", BOB)];
/// Time between two looks at a condition.
const POLL: Duration = Duration::from_millis(500);

type Fallible<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

pub(super) async fn run(team: Arc<Team>, place: usize, boot: Boot) {
    if let Err(error) = live(&team, place, boot).await {
        team.referee.blame("only fetches and writes to a full disk fail", format!("node {}: {error}", place + 1));
    }
}

async fn live(team: &Team, place: usize, boot: Boot) -> Fallible {
    let (starts, leaves) = match place {
        NEWCOMER => (Phase::Newcomer, Phase::Ended),
        SERVER | MIRROR => (Phase::Publishing, Phase::Ended),
        _ => (Phase::Publishing, Phase::Leaving),
    };
    until(&*boot.runtime, || (*lock(&team.phase) >= starts).then_some(())).await;
    let builder = Node::builder(team.identity(place)).connection_config(team.security.config());
    let node = builder.build(boot.runtime.clone())?;
    node.bind(&addr(team.security.transport, place)).await?;
    let (dht, mut follower) = (Dht::join(&node, "team")?, None);
    if place != SERVER {
        node.add_peer(team.identity(SERVER).peer_id(), &[addr(team.security.transport, SERVER)], Intent::Persistent)?;
        // A host that restarts as a new one keeps its key and loses its files, as after restoring an old backup.
        let (runtime, disk, host) = (&*boot.runtime, Disk::new(boot.runtime.clone()), boot.identity.peer_id());
        let files = with_room(runtime, || Content::builder(&node).store("store").disk(&disk).open()).await?;
        files.use_dht(&dht);
        let builder = || {
            Registry::builder(&node, &files, team.identity(ALICE).peer_id())
                .access(Access::Public)
                .mirror(place == MIRROR)
        };
        let registry = with_room(runtime, || builder().follow()).await?;
        follower.insert(Follower { team, place, runtime, host, disk, files, registry }).work().await?;
    }
    team.set_awaited(place, None);
    until(&*boot.runtime, || (*lock(&team.phase) >= leaves).then_some(())).await;
    follower.iter().for_each(Follower::review);
    let _ = node.shutdown_gracefully(Duration::from_secs(10)).await;
    Ok(())
}

async fn until<T>(runtime: &dyn Runtime, mut look: impl FnMut() -> Option<T>) -> T {
    loop {
        if let Some(found) = look() {
            return found;
        }
        runtime.sleep(POLL).await;
    }
}

/// Repeats a call while it fails because the disk is full.
async fn with_room<T, E, F>(runtime: &dyn Runtime, call: impl Fn() -> F) -> Fallible<T>
where
    E: Error + Send + Sync + 'static,
    F: Future<Output = Result<T, E>>,
{
    loop {
        match call().await {
            Err(error) if is_disk_full(&error) => {}
            result => return Ok(result?),
        }
        runtime.sleep(POLL).await;
    }
}

fn is_disk_full(error: &(dyn Error + 'static)) -> bool {
    match error.downcast_ref() {
        Some(RegistryError::Content(error)) => is_disk_full(error),
        Some(RegistryError::Io { error, .. }) => is_disk_full(error),
        _ => {
            matches!(error.downcast_ref(), Some(ContentError::DiskFull(_)))
                || error.downcast_ref().is_some_and(|error: &io::Error| error.kind() == io::ErrorKind::StorageFull)
        }
    }
}

struct Follower<'a> {
    team: &'a Team,
    place: usize,
    runtime: &'a dyn Runtime,
    /// Changes when the disk is erased.
    host: PeerId,
    disk: Disk,
    files: Content,
    registry: Registry,
}

impl Follower<'_> {
    async fn work(&self) -> Fallible {
        if self.registry.inspect(|catalogue| !catalogue.log().is_empty()) {
            self.team.coverage.note(coverage::CATALOGUE_RESTORED);
        }
        self.check_durable().await;
        if self.place == NEWCOMER {
            return self.search_and_get().await;
        }
        for (name, place) in PUBLISHERS.into_iter().filter(|_| self.place == ALICE) {
            let (name, key): (Name, _) = (name.parse()?, self.team.identity(place).peer_id());
            with_room(self.runtime, || self.registry.admit(name.clone(), key)).await?;
        }
        // A publisher gets the earlier releases first, which spreads publications over the time of the faults.
        for planned in &RELEASES {
            if PUBLISHERS.contains(&(planned.publisher, self.place)) {
                self.publish(planned).await?;
                continue;
            }
            let release = self.hear_of(planned).await?;
            if self.place == MIRROR {
                self.awaits(format!("its copy of {release}"));
                until(self.runtime, || self.files.info(release.id)).await;
            } else {
                self.get(&release, planned).await?;
            }
        }
        Ok(())
    }

    async fn publish(&self, planned: &Planned) -> Fallible {
        let mut package =
            Package::new(planned.package.parse()?, planned.version.parse().map_err(|_| "an invalid version")?);
        if let Some(spec) = planned.needs {
            package.needs.push(self.registry.need(&spec.parse()?)?);
        }
        with_room(self.runtime, || planned.write(&self.disk)).await?;
        with_room(self.runtime, || self.registry.publish(planned.version, package.clone())).await?;
        self.note_durable(planned);
        Ok(())
    }

    fn note_durable(&self, planned: &Planned) {
        lock(&self.team.durable).insert((self.host, planned.version));
    }

    /// Checks what earlier lives have published or saved.
    async fn check_durable(&self) {
        // Peers can send the catalogue again, so it is read before the first wait.
        let log = self.registry.inspect(|catalogue| catalogue.log().to_vec());
        for planned in &RELEASES {
            if !lock(&self.team.durable).contains(&(self.host, planned.version)) {
                continue;
            }
            let has_survived = if PUBLISHERS.contains(&(planned.publisher, self.place)) {
                match log.iter().find(|release| release.version.to_string() == planned.version) {
                    Some(release) => self.files.sha256(release.id).await.is_ok(),
                    None => false,
                }
            } else {
                planned.is_on(&self.disk).await
            };
            if !has_survived {
                let why = format!("node {} has lost {} {}", self.place + 1, planned.package, planned.version);
                self.team.referee.blame("a release that was published or saved survives a crash", why);
            }
        }
    }

    async fn hear_of(&self, planned: &Planned) -> Fallible<Arc<Release>> {
        let name = FullName { publisher: planned.publisher.parse()?, package: planned.package.parse()? };
        let version = planned.version.parse().map_err(|_| "an invalid version")?;
        self.awaits(format!("news of {name} {version}"));
        loop {
            if let Some(release) = self.registry.inspect(|catalogue| catalogue.release(&name, &version).cloned()) {
                return Ok(release);
            }
            self.registry.next().await.ok_or("the registry has ended")?;
        }
    }

    async fn search_and_get(&self) -> Fallible {
        self.awaits("the catalogue".to_owned());
        self.registry.synced().await?;
        let hit = self.registry.search("too").pop().ok_or("the search finds nothing")?;
        let releases = self.registry.resolve(&[hit.name.to_string().parse()?])?;
        let [tool, json] = &releases[..] else { return Err(format!("{hit} resolves to {releases:?}").into()) };
        self.get(tool, &RELEASES[1]).await?;
        self.get(json, &RELEASES[2]).await
    }

    async fn get(&self, release: &Release, planned: &Planned) -> Fallible {
        self.awaits(release.to_string());
        while self.disk.list(planned.version).await.is_err() {
            match self.registry.fetch(release).save(planned.version).await {
                Err(error @ (ContentError::Fetch(_) | ContentError::DiskFull(_))) => {
                    self.awaits(format!("{release}, after: {error}"));
                }
                result => result.map(|_| self.note_durable(planned))?,
            }
            self.runtime.sleep(POLL).await;
        }
        if !planned.is_on(&self.disk).await {
            self.team.referee.blame("right bytes or none", format!("{release} at node {}", self.place + 1));
        }
        Ok(())
    }

    fn review(&self) {
        if let Some(conflict) = self.registry.conflicts().first() {
            self.team.referee.blame("honest publishers have no conflict", conflict.to_string());
        }
        let releases = self.registry.inspect(|catalogue| catalogue.log().to_vec());
        let mut of_others = releases.iter().filter(|release| release.key != self.registry.key());
        if self.place != MIRROR && of_others.any(|release| self.files.served_bytes(release.id) > 0) {
            self.team.coverage.note(coverage::PIECE_PASSED_ON);
        }
    }

    fn awaits(&self, thing: String) {
        self.team.set_awaited(self.place, Some(thing));
    }
}
