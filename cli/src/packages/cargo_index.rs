//! The crates of the followed registries, as a sparse index for cargo.
//!
//! The index of a registry is at `/KEY/`, and that of one of its publishers at `/KEY/~NAME/`. Unless the registry is public,
//! each request needs the token of the home folder, because every user of the machine can connect.

use std::{
    collections::BTreeSet,
    fmt::Display,
    io,
    net::SocketAddr,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::future::join_all;
use hyper::{
    Request, StatusCode,
    body::{Bytes, Incoming},
    header::AUTHORIZATION,
    http::uri::Authority,
};
use percent_encoding::percent_decode_str;
use septa_core::{PeerId, log};
use septa_driver::{
    content::{ContentError, ContentId},
    registry::{FullName, Name, Registry, Release, Spec},
};
use serde_json::json;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::spawn_blocking,
};

use super::{Crate, Service, index_line, service::not_fetched};
use crate::{
    escape,
    http::{JSON, Page, Server, TEXT, USE_LOCAL_HOST, local_host, response},
    output::warn,
};

/// Time for a request, with its fetches.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(120);
/// Time without a provider after which a fetch fails. Cargo itself waits for 30 s.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of crates that are read for index pages at a time. Stops a page of many versions from filling memory.
const MAX_READS: usize = 4;
/// Maximum length of an index page, in bytes. Stops many small crates with long manifests from filling memory.
const MAX_PAGE_LEN: usize = 32 << 20;

const NEEDS_TOKEN: &str = "this registry is private; in cargo's settings, give it \
    credential-provider = \"cargo:token-from-stdout septa key cargo\"";

/// A status for cargo, and the text that it shows to the user.
type Refusal = (StatusCode, String);

struct Index {
    service: Arc<Service>,
    /// The hash of the token, so that the time of a comparison tells nothing about it.
    token: ContentId,
    reads: Semaphore,
    /// A permit for each byte of the downloads in memory.
    memory: Arc<Semaphore>,
    /// The releases that were reported as left out. The catalogues bound their number.
    left_out: Mutex<BTreeSet<(PeerId, String)>>,
}

/// The part of a registry that a request is about.
struct Scope {
    registry: Registry,
    publisher: Option<Name>,
}

/// A crate in memory, until cargo has it.
struct Download {
    file: Vec<u8>,
    _memory: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for Download {
    fn as_ref(&self) -> &[u8] {
        &self.file
    }
}

/// Serves the index on `addr` until the server is dropped.
pub(crate) async fn serve(addr: SocketAddr, service: Arc<Service>) -> io::Result<Server> {
    let token = service.home().cargo_token(service.node.runtime().seed());
    let token = ContentId::of(token.map_err(|failure| io::Error::other(failure.to_string()))?.to_hex().as_bytes());
    let reads = Semaphore::new(MAX_READS);
    let memory = Arc::new(Semaphore::new(Crate::MAX_LEN as usize));
    let index = Arc::new(Index { service, token, reads, memory, left_out: Mutex::default() });
    Server::bind(addr, CONNECTION_TIMEOUT, move |request| index.clone().answer(request)).await
}

impl Index {
    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Page {
        let token = request.headers().get(AUTHORIZATION);
        let has_token = token.is_some_and(|token| ContentId::of(token.as_bytes()) == self.token);
        let page = match local_host(&request) {
            Some(host) => self.page(&host, request.uri().path(), has_token).await,
            None => Err((StatusCode::FORBIDDEN, USE_LOCAL_HOST.to_owned())),
        };
        // Cargo prints the text, which can quote a publisher's manifest.
        page.unwrap_or_else(|(status, text)| response(status, TEXT, escape::line(&text) + "\n"))
    }

    async fn page(&self, host: &Authority, path: &str, has_token: bool) -> Result<Page, Refusal> {
        let path = percent_decode_str(path).decode_utf8_lossy();
        let segments: Vec<_> = path.split('/').filter(|segment| !segment.is_empty()).collect();
        let (scope, rest) = self.scope(host, &segments)?;
        let needs_token = !self.service.is_public(&scope.registry);
        if needs_token && !has_token {
            return Err((StatusCode::UNAUTHORIZED, NEEDS_TOKEN.to_owned()));
        }

        match *rest {
            ["config.json"] => {
                let base = segments[..segments.len() - 1].join("/");
                let config = json!({ "dl": format!("http://{host}/{base}/crates"), "auth-required": needs_token });
                Ok(response(StatusCode::OK, JSON, config.to_string()))
            }
            ["crates", name, version, "download"] => {
                let (releases, version) = (scope.releases(name), version.split('+').next().unwrap_or(version));
                let release = releases.iter().find(|release| release.version.to_string() == version);
                let release = release.ok_or_else(not_found)?;
                self.keep(&scope.registry, release).await?;
                let memory = self.memory.clone().acquire_many_owned(release.size as u32).await.ok();
                let download = Download { file: self.read(&scope.registry, release).await?, _memory: memory };
                Ok(response(StatusCode::OK, "application/gzip", Bytes::from_owner(download)))
            }
            // The folders before the name only repeat its length or its first letters.
            [_, name] | [_, _, name] => self.versions(&scope, name).await,
            _ => Err(not_found()),
        }
    }

    /// Not 404 on failure, because cargo would hide the text.
    fn scope<'a>(&self, host: &Authority, segments: &'a [&'a str]) -> Result<(Scope, &'a [&'a str]), Refusal> {
        let malformed = || {
            let text = format!("the index is sparse+http://{host}/KEY/; septa follow lists the keys of the registries");
            (StatusCode::BAD_REQUEST, text)
        };
        let (key, rest) = segments.split_first().ok_or_else(malformed)?;
        let registry = self.service.registry(key.parse().map_err(|_| malformed())?);
        let registry = registry.map_err(|failure| (StatusCode::BAD_REQUEST, failure.to_string()))?;
        Ok(match rest.first().and_then(|segment| segment.strip_prefix('~')) {
            Some(name) => (Scope { registry, publisher: Some(name.parse().map_err(|_| malformed())?) }, &rest[1..]),
            None => (Scope { registry, publisher: None }, rest),
        })
    }

    /// Lists the versions of a crate. One that is damaged is left out, or it would make all others unusable.
    async fn versions(&self, scope: &Scope, name: &str) -> Result<Page, Refusal> {
        // The latest versions come first, so that a full page tends to lack old ones.
        let (registry, releases) = (&scope.registry, scope.releases(name));
        let (described, room) = self.described(registry, &releases).await?;
        let room = &AtomicUsize::new(room);
        let entries = releases.iter().zip(described).map(|(release, described)| async move {
            let line = match described {
                Some(line) => line.map_err(|why| invalid(release, why))?,
                None => fit(self.entry(registry, release).await?, room).map_err(|why| invalid(release, why))?,
            };
            let is_yanked = registry.inspect(|catalogue| catalogue.is_yanked(&release.name, &release.version));
            Ok(index_line::complete(&line, release, is_yanked))
        });
        let entries = join_all(entries).await;
        let (mut lines, mut refusal) = (String::new(), not_found());
        for (release, entry) in releases.iter().zip(entries).rev() {
            self.report(release, entry.as_ref().err());
            match entry {
                Ok(line) => lines += &line,
                Err(why) => refusal = why,
            }
        }
        if lines.is_empty() { Err(refusal) } else { Ok(response(StatusCode::OK, TEXT, lines)) }
    }

    /// Returns the line that the catalogue has for each release, and the room that is left on the page.
    async fn described(
        &self,
        registry: &Registry,
        releases: &[Arc<Release>],
    ) -> Result<(Vec<Option<io::Result<String>>>, usize), Refusal> {
        let (_turn, registry, releases) = (self.reads.acquire().await, registry.clone(), releases.to_vec());
        let unpack = move || {
            let mut room = MAX_PAGE_LEN;
            let lines = Vec::from_iter(releases.iter().map(|release| {
                let details = registry.inspect(|catalogue| catalogue.details(release))?;
                Some(index_line::unpack(&details, (&release.name.package, &release.version), &mut room))
            }));
            (lines, room)
        };
        spawn_blocking(unpack).await.map_err(|error| (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
    }

    /// Fetches a crate that was published without its line, and reads that from the file.
    async fn entry(&self, registry: &Registry, release: &Arc<Release>) -> Result<String, Refusal> {
        if !Crate::is_readable(release) {
            return Err(invalid(release, "it is too large to be read here"));
        }
        self.keep(registry, release).await?;
        let _turn = self.reads.acquire().await;
        let (file, expected) = (self.read(registry, release).await?, release.clone());
        let line = spawn_blocking(move || Ok(Crate::of_release(&file, &expected)?.entry().to_string())).await;
        line.unwrap_or_else(|error| Err(io::Error::from(error))).map_err(|why| invalid(release, why))
    }

    async fn keep(&self, registry: &Registry, release: &Release) -> Result<(), Refusal> {
        let kept = registry.fetch(release).idle_timeout(TIMEOUT).keep().await;
        kept.map(drop).map_err(|error| unavailable(registry, release, error))
    }

    async fn read(&self, registry: &Registry, release: &Release) -> Result<Vec<u8>, Refusal> {
        self.service.files.read(release.id).await.map_err(|error| unavailable(registry, release, error))
    }

    /// Tells when a release begins to be left out, and when that ends.
    fn report(&self, release: &Release, refusal: Option<&Refusal>) {
        let key = (release.key, release.to_string());
        let mut left_out = self.left_out.lock().unwrap_or_else(PoisonError::into_inner);
        match refusal {
            Some((_, why)) if left_out.insert(key.clone()) => {
                warn(format_args!("cargo's index lacks a version: {why}"))
            }
            None if left_out.remove(&key) => log!(INFO, "cargo's index has a version again", release = release),
            _ => {}
        }
    }
}

impl Scope {
    /// Returns the versions of a crate, the highest first, including the yanked ones.
    fn releases(&self, name: &str) -> Vec<Arc<Release>> {
        let package = Name::of_crate(name);
        self.registry.inspect(|catalogue| {
            let all = match self.publisher.clone() {
                Some(publisher) => {
                    let spec = FullName { publisher, package }.to_string().parse::<Spec>().ok();
                    spec.and_then(|spec| catalogue.versions(&spec).ok()).unwrap_or_default()
                }
                None => catalogue.crates(&package),
            };
            all.into_iter()
                .filter(|release| release.is_crate() && release.size <= Crate::MAX_LEN.into())
                .cloned()
                .collect()
        })
    }
}

/// Takes the room for a line of a page.
fn fit(line: String, room: &AtomicUsize) -> Result<String, String> {
    let taken = room.try_update(Relaxed, Relaxed, |room| room.checked_sub(line.len()));
    taken.map(|_| line).map_err(|_| format!("it does not fit on a page of {} MiB", MAX_PAGE_LEN >> 20))
}

fn not_found() -> Refusal {
    (StatusCode::NOT_FOUND, "there is no such crate; septa search crate lists them".to_owned())
}

fn invalid(release: &Release, why: impl Display) -> Refusal {
    (StatusCode::UNPROCESSABLE_ENTITY, format!("{release} is not a crate: {why}; tell its publisher"))
}

fn unavailable(registry: &Registry, release: &Release, error: ContentError) -> Refusal {
    (StatusCode::SERVICE_UNAVAILABLE, not_fetched(release, registry.owner(), error).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_takes_lines_up_to_its_limit() {
        let room = AtomicUsize::new(MAX_PAGE_LEN);
        let fits = [MAX_PAGE_LEN - 2, 3, 2, 1].map(|len| fit("a".repeat(len), &room).is_ok());
        assert_eq!(fits, [true, false, true, false]);
    }
}
