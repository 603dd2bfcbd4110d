//! S3-compatible storage as the store of snapshots.

mod client;
mod errors;
mod responses;
#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::{env, fmt, io};

use object_store::{
    ObjectStoreExt,
    aws::AmazonS3,
    list::{PaginatedListOptions, PaginatedListStore},
    path::Path,
};
use septa_driver::cluster::{Bytes, SnapshotStore, StoreFuture, septa_cluster::snapshots::MAX_SNAPSHOT_LEN};

use self::{client::Variables, errors::Action};

/// Maximum number of names under the prefix. Stops a server whose listing has no end from filling memory.
const MAX_NAMES: usize = 1 << 19;

/// Keeps [snapshots](septa_driver::cluster::ClusterOptions::snapshots) under a prefix of a bucket, which must exist.
///
/// The credentials must allow listing, getting, putting and deleting objects there. A call has no deadline of its own:
/// the cluster gives it one that fits its size.
pub struct SnapshotBucket {
    client: AmazonS3,
    prefix: Path,
    url: String,
    /// Whether a listing has shown that the store exists. A mistyped prefix must not look like an empty store.
    exists: AtomicBool,
}

impl SnapshotBucket {
    /// Names `s3://BUCKET/PREFIX`. Nothing is sent yet.
    ///
    /// It reads `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, `AWS_SESSION_TOKEN`, `AWS_REGION`, `AWS_ENDPOINT_URL` and
    /// `AWS_CA_BUNDLE`. An empty one counts as unset. Without keys, it uses the role of its pod, container or machine.
    /// It reads no profile.
    ///
    /// # Errors
    /// The URL or a variable is invalid, or HTTPS has no root certificates.
    pub fn from_env(url: &str) -> io::Result<Self> {
        let variables =
            env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        Self::new(url, &Variables::new(variables)).map_err(|text| io::Error::new(io::ErrorKind::InvalidInput, text))
    }

    fn new(url: &str, variables: &Variables) -> Result<Self, String> {
        let rest = url.split_once("://").filter(|(scheme, _)| scheme.eq_ignore_ascii_case("s3")).map_or("", |it| it.1);
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        if bucket.is_empty() || !bucket.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte)) {
            return Err("write s3://BUCKET/PREFIX, and put the server in AWS_ENDPOINT_URL".into());
        }
        let prefix = Path::parse(prefix).map_err(|error| error.to_string())?;
        let exists = prefix.as_ref().is_empty().into();
        Ok(Self { client: client::build(bucket, variables)?, prefix, url: url.to_owned(), exists })
    }

    fn path(&self, name: &str) -> object_store::Result<Path> {
        Ok(Path::parse(format!("{}/{name}", self.prefix))?)
    }

    async fn names(&self) -> object_store::Result<Vec<String>> {
        let prefix = Some(format!("{}/", self.prefix)).filter(|prefix| prefix != "/");
        let mut options = PaginatedListOptions { delimiter: Some("/".into()), ..PaginatedListOptions::default() };
        let mut names = Vec::new();
        loop {
            let page = self.client.list_paginated(prefix.as_deref(), options.clone()).await?;
            if !page.result.objects.is_empty() || !page.result.common_prefixes.is_empty() {
                self.exists.store(true, Relaxed);
            }
            let objects = page.result.objects.iter().map(|object| (&object.location, ""));
            let folders = page.result.common_prefixes.iter().map(|folder| (folder, "/"));
            // A console makes a folder by storing an object with the name of the prefix.
            let entries = objects.chain(folders).filter(|(path, _)| **path != self.prefix);
            names.extend(entries.filter_map(|(path, ending)| Some(format!("{}{ending}", path.filename()?))));
            if names.len() > MAX_NAMES {
                let source = format!("the prefix has more than {MAX_NAMES} objects").into();
                return Err(object_store::Error::Generic { store: "S3", source });
            }
            options.page_token = page.page_token.filter(|token| !token.is_empty());
            if options.page_token.is_none() {
                return Ok(names);
            }
        }
    }

    fn explain<'s, T>(
        &'s self,
        action: Action,
        work: impl Future<Output = object_store::Result<T>> + Send + 's,
    ) -> StoreFuture<'s, T> {
        Box::pin(async move { work.await.map_err(|error| errors::explain(&self.url, action, &error)) })
    }
}

impl SnapshotStore for SnapshotBucket {
    fn list(&self) -> StoreFuture<'_, Vec<String>> {
        Box::pin(async {
            let names = self.explain(Action::List, self.names()).await?;
            if !self.exists.load(Relaxed) {
                let advice = "check the prefix, or for a new store put an empty object named .keep there";
                return Err(format!("{} has no object; {advice}", self.url));
            }
            Ok(names)
        })
    }

    fn get<'s>(&'s self, name: &'s str) -> StoreFuture<'s, Option<Bytes>> {
        self.explain(Action::Get, async {
            match self.client.get(&self.path(name)?).await {
                Err(object_store::Error::NotFound { .. }) => Ok(None),
                // It then counts as damaged.
                Ok(object) if object.meta.size > MAX_SNAPSHOT_LEN => Ok(Some(Bytes::new())),
                object => object?.bytes().await.map(Some),
            }
        })
    }

    fn put<'s>(&'s self, name: &'s str, content: Bytes) -> StoreFuture<'s, ()> {
        self.explain(Action::Put, async { self.client.put(&self.path(name)?, content.into()).await.map(drop) })
    }

    fn delete<'s>(&'s self, name: &'s str) -> StoreFuture<'s, ()> {
        self.explain(Action::Delete, async {
            match self.client.delete(&self.path(name)?).await {
                Err(object_store::Error::NotFound { .. }) => Ok(()),
                result => result,
            }
        })
    }
}

/// Omits the keys.
impl fmt::Debug for SnapshotBucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SnapshotBucket").field(&self.url).finish()
    }
}
