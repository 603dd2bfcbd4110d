//! The program of each host. After a crash it starts from the top, and repeats what it has done.

use std::{error::Error, path::PathBuf, sync::Arc, time::Duration};

use septa_driver::{
    Node,
    content::{Content, ContentError},
    dht::Dht,
    node::Intent,
    registry::{FullName, Package, Registry, Release},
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
        team.referee.blame("only fetches fail", format!("node {}: {error}", place + 1));
    }
}

async fn live(team: &Team, place: usize, boot: Boot) -> Fallible {
    let (starts, leaves) = match place {
        NEWCOMER => (Phase::Newcomer, Phase::Ended),
        SERVER | MIRROR => (Phase::Publishing, Phase::Ended),
        _ => (Phase::Publishing, Phase::Leaving),
    };
    team.set_awaited(place, Some("its start".to_owned()));
    until(&*boot.runtime, || (*lock(&team.phase) >= starts).then_some(())).await;
    let builder = Node::builder(team.identity(place)).connection_config(team.security.config());
    let node = builder.build(boot.runtime.clone())?;
    node.listen(&addr(place)).await?;
    let (dht, mut follower) = (Dht::join(&node, "team")?, None);
    if place != SERVER {
        node.add_peer(team.identity(SERVER).peer_id(), &[addr(SERVER)], Intent::Persistent)?;
        // A host that restarts as a new one keeps its key and loses its files, as after restoring an old backup.
        let home = team.path(&boot.identity.peer_id().to_string());
        let files = Content::open(&node, home.join("store")).await?;
        files.use_dht(&dht);
        let builder = Registry::builder(&node, &files, team.identity(ALICE).peer_id());
        let registry = builder.mirror(place == MIRROR).follow().await?;
        follower.insert(Follower { team, place, runtime: &*boot.runtime, home, files, registry }).work().await?;
    }
    team.set_awaited(place, None);
    until(&*boot.runtime, || (*lock(&team.phase) >= leaves).then_some(())).await;
    follower.iter().for_each(Follower::review);
    node.shutdown(Duration::from_secs(10)).await;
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

struct Follower<'a> {
    team: &'a Team,
    place: usize,
    runtime: &'a dyn Runtime,
    home: PathBuf,
    files: Content,
    registry: Registry,
}

impl Follower<'_> {
    async fn work(&self) -> Fallible {
        if self.registry.inspect(|catalogue| !catalogue.log().is_empty()) {
            self.team.coverage.note(coverage::CATALOGUE_RESTORED);
        }
        if self.place == NEWCOMER {
            return self.search_and_get().await;
        }
        for (name, place) in PUBLISHERS.into_iter().filter(|_| self.place == ALICE) {
            self.registry.admit(name.parse()?, self.team.identity(place).peer_id()).await?;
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
        self.registry.publish(self.team.path(planned.version), package).await?;
        Ok(())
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
        let path = self.home.join(planned.version);
        self.awaits(release.to_string());
        while !path.exists() {
            match self.registry.fetch(release).save(&path).await {
                Err(ContentError::Fetch(error)) => self.awaits(format!("{release}, after: {error}")),
                result => _ = result?,
            }
            self.runtime.sleep(POLL).await;
        }
        if !planned.is_in(&path) {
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
