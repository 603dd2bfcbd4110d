//! The crates of the followed registries, as a sparse index for cargo.
//!
//! The index of a registry is at `/KEY/`, and that of one of its publishers at `/KEY/~NAME/`.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, SocketAddr},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::future::join_all;
use hyper::{Request, StatusCode, body::Incoming, header::HOST, http::uri::Authority};
use septa_core::{PeerId, log};
use septa_driver::{
    content::ContentError,
    registry::{Name, Registry, Release},
};
use serde_json::json;
use tokio::{sync::Semaphore, task::spawn_blocking};

use super::{Crate, Service, call::hex, service::not_fetched};
use crate::{
    escape,
    http::{JSON, Page, Server, TEXT, response},
    output::warn,
};

/// Time for a request, with its fetches.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(120);
/// Time without a provider after which a version is left out. Cargo itself waits for 30 s.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of crates that are read for index pages at a time. Stops a page of many versions from filling memory.
const MAX_READS: usize = 4;
/// Maximum length of an index page, in bytes. Stops many small crates with long manifests from filling memory.
const MAX_PAGE_LEN: usize = 32 << 20;

/// A status for cargo, and the text that it shows to the user.
type Refusal = (StatusCode, String);

struct Index {
    service: Arc<Service>,
    reads: Semaphore,
    /// The releases that were reported as left out. The catalogues bound their number.
    left_out: Mutex<BTreeSet<(PeerId, String)>>,
}

/// The part of a registry that a request is about.
struct Scope {
    registry: Registry,
    publisher: Option<Name>,
}

/// Serves the index on `addr` until the server is dropped.
pub(crate) async fn serve(addr: SocketAddr, service: Arc<Service>) -> io::Result<Server> {
    let index = Arc::new(Index { service, reads: Semaphore::new(MAX_READS), left_out: Mutex::default() });
    Server::bind(addr, CONNECTION_TIMEOUT, move |request| index.clone().answer(request)).await
}

impl Index {
    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Page {
        let page = match local_host(&request) {
            Some(host) => self.page(&host, request.uri().path()).await,
            None => Err((StatusCode::FORBIDDEN, "use 127.0.0.1 or localhost as the host".to_owned())),
        };
        // Cargo prints the text, which can quote a publisher's manifest.
        page.unwrap_or_else(|(status, text)| response(status, TEXT, escape::line(&text) + "\n"))
    }

    async fn page(&self, host: &Authority, path: &str) -> Result<Page, Refusal> {
        let segments: Vec<_> = path.split('/').filter(|segment| !segment.is_empty()).collect();
        let (scope, rest) = self.scope(host, &segments)?;
        match *rest {
            ["config.json"] => {
                let base = segments[..segments.len() - 1].join("/");
                Ok(response(StatusCode::OK, JSON, json!({ "dl": format!("http://{host}/{base}/crates") }).to_string()))
            }
            ["crates", name, version, "download"] => {
                let releases = scope.releases(name)?;
                let release = releases.iter().find(|release| release.version.to_string() == version);
                let release = release.ok_or_else(not_found)?;
                self.keep(&scope.registry, release).await.map_err(|error| unavailable(release, error))?;
                let file = self.service.files.read(release.id).await.map_err(|error| unavailable(release, error))?;
                Ok(response(StatusCode::OK, "application/gzip", file))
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

    /// Lists the versions of a crate. One that is lost or damaged is left out, or it would make all others unusable.
    async fn versions(&self, scope: &Scope, name: &str) -> Result<Page, Refusal> {
        let releases = scope.releases(name)?;
        let room = &AtomicUsize::new(MAX_PAGE_LEN);
        // The latest versions are read first, so that a full page tends to lack old ones.
        let entries = releases.iter().rev().map(|release| async move {
            let line = self.entry(&scope.registry, release).await?;
            fit(line, room).map_err(|why| (StatusCode::UNPROCESSABLE_ENTITY, format!("{release} {why}")))
        });
        let entries = join_all(entries).await.into_iter().rev();
        let (mut lines, mut refusal) = (String::new(), not_found());
        for (release, entry) in releases.iter().zip(entries) {
            self.report(release, entry.as_ref().err());
            match entry {
                Ok(line) => lines += &line,
                Err(why) => refusal = why,
            }
        }
        if lines.is_empty() { Err(refusal) } else { Ok(response(StatusCode::OK, TEXT, lines)) }
    }

    /// The dependencies and features of a version are only in its file, so this fetches it.
    async fn entry(&self, registry: &Registry, release: &Release) -> Result<String, Refusal> {
        self.keep(registry, release).await.map_err(|error| unavailable(release, error))?;
        let _turn = self.reads.acquire().await;
        let file = self.service.files.read(release.id).await.map_err(|error| unavailable(release, error))?;
        let parsed = spawn_blocking(move || Crate::parse(&file)).await.unwrap_or_else(|error| Err(error.into()));
        let invalid =
            |why| (StatusCode::UNPROCESSABLE_ENTITY, format!("{release} is not a crate: {why}; tell its publisher"));
        let manifest = parsed.map_err(|why| invalid(why.to_string()))?;
        if !manifest.is(&release.name.package, &release.version) {
            return Err(invalid("its Cargo.toml has another name or version".to_owned()));
        }
        let is_yanked = registry.inspect(|catalogue| catalogue.is_yanked(&release.name, &release.version));
        Ok(format!("{}\n", manifest.entry(&hex(&release.sha256), is_yanked)))
    }

    async fn keep(&self, registry: &Registry, release: &Release) -> Result<(), ContentError> {
        registry.fetch(release).patience(TIMEOUT).keep().await.map(drop)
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
    /// Returns the versions of a crate in ascending order, including the yanked ones.
    fn releases(&self, name: &str) -> Result<Vec<Arc<Release>>, Refusal> {
        let name: Name = name.parse().map_err(|_| not_found())?;
        let is_wanted = |release: &&Arc<Release>| {
            release.name.package == name && self.publisher.as_ref().is_none_or(|only| *only == release.name.publisher)
        };
        let found: BTreeMap<_, _> = self.registry.inspect(|catalogue| {
            let wanted = catalogue.log().iter().filter(is_wanted);
            // The log can have the copy of a removed key, although another key has published the same.
            let current = wanted.filter_map(|release| catalogue.release(&release.name, &release.version));
            let crates = current.filter(|release| is_crate(release) && !catalogue.is_removed(&release.key));
            crates.map(|release| ((release.name.clone(), release.version.clone()), release.clone())).collect()
        });
        let publishers = Vec::from_iter(BTreeSet::from_iter(found.keys().map(|(name, _)| name.publisher.as_str())));
        // To prefer one would let a publisher replace another's crate.
        if let [first, _, ..] = publishers[..] {
            let all = publishers.join(" and ");
            let text =
                format!("{all} publish {name}; choose one by appending its name to the index, as in KEY/~{first}/");
            return Err((StatusCode::CONFLICT, text));
        }
        Ok(found.into_values().collect())
    }
}

/// Takes the room for a line of a page.
fn fit(line: String, room: &AtomicUsize) -> Result<String, String> {
    let taken = room.fetch_update(Relaxed, Relaxed, |room| room.checked_sub(line.len()));
    taken.map(|_| line).map_err(|_| format!("does not fit on a page of {} MiB; tell its publisher", MAX_PAGE_LEN >> 20))
}

fn is_crate(release: &Release) -> bool {
    release.size <= Crate::MAX_LEN as u64 && release.words.iter().any(|word| word == Crate::WORD)
}

/// Returns the host if it is this machine. Stops a web page from reading the crates by DNS rebinding.
fn local_host(request: &Request<Incoming>) -> Option<Authority> {
    let host: Authority = request.headers().get(HOST)?.to_str().ok()?.parse().ok()?;
    let is_loopback = host.host().trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    (is_loopback || host.host().eq_ignore_ascii_case("localhost")).then_some(host)
}

fn not_found() -> Refusal {
    (StatusCode::NOT_FOUND, "there is no such crate; septa search crate lists them".to_owned())
}

fn unavailable(release: &Release, error: ContentError) -> Refusal {
    (StatusCode::SERVICE_UNAVAILABLE, not_fetched(release, error).to_string())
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
