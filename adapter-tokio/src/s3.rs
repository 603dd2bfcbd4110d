//! S3-compatible storage as the store of snapshots.

use std::{error::Error, fmt, io, iter, time::Duration};

use object_store::{
    ObjectStore, ObjectStoreExt, RetryConfig,
    aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey},
    path::Path,
};
use septa_driver::cluster::{Bytes, SnapshotStore, StoreFuture, septa_cluster::snapshots::MAX_SNAPSHOT_LEN};

/// Characters of a cause that are reported. A proxy can answer with a whole page.
const MAX_CAUSE_LEN: usize = 400;

/// Keeps [snapshots](septa_driver::cluster::ClusterOptions::snapshots) under a prefix of a bucket, which must exist.
///
/// The credentials must allow listing, getting, putting and deleting objects there.
pub struct SnapshotBucket {
    client: AmazonS3,
    prefix: Path,
    url: String,
}

impl SnapshotBucket {
    /// Names `s3://BUCKET/PREFIX`. Nothing is sent yet.
    ///
    /// It reads `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, `AWS_SESSION_TOKEN`, `AWS_REGION` and `AWS_ENDPOINT_URL`.
    /// Without keys, it uses the role of its pod, container or machine.
    ///
    /// # Errors
    /// The URL or a variable is invalid.
    pub fn from_env(url: &str) -> io::Result<Self> {
        let invalid = |text: String| io::Error::new(io::ErrorKind::InvalidInput, text);
        let rest = url.split_once("://").filter(|(scheme, _)| scheme.eq_ignore_ascii_case("s3")).map_or("", |it| it.1);
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        if bucket.is_empty() || !bucket.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte)) {
            return Err(invalid("write s3://BUCKET/PREFIX, and put the server in AWS_ENDPOINT_URL".into()));
        }
        // The instance repeats a failed round itself, and reports it meanwhile.
        let retry = RetryConfig { max_retries: 2, retry_timeout: Duration::from_secs(5), ..RetryConfig::default() };
        let mut builder =
            AmazonS3Builder::from_env().with_bucket_name(bucket).with_retry(retry).with_disable_bulk_delete(true);
        // The client panics at a request that it cannot build.
        for key in [
            AmazonS3ConfigKey::S3Endpoint,
            AmazonS3ConfigKey::Endpoint,
            AmazonS3ConfigKey::Region,
            AmazonS3ConfigKey::AccessKeyId,
            AmazonS3ConfigKey::Token,
        ] {
            if builder
                .get_config_value(&key)
                .is_some_and(|value| !value.bytes().all(|it| it.is_ascii_graphic() && it != b'"'))
            {
                return Err(invalid(format!(
                    "remove the spaces, quotes or line breaks from {}",
                    key.as_ref().to_uppercase()
                )));
            }
        }
        let endpoint = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint]
            .iter()
            .find_map(|key| builder.get_config_value(key));
        match endpoint {
            Some(endpoint) if endpoint.starts_with("http://") => builder = builder.with_allow_http(true),
            Some(endpoint) if !endpoint.starts_with("https://") => {
                return Err(invalid("begin AWS_ENDPOINT_URL with https:// or http://".into()));
            }
            _ => {}
        }
        let client = builder.build().map_err(|error| invalid(format!("{error}; check the AWS_* variables")))?;
        Ok(Self {
            client,
            prefix: Path::parse(prefix).map_err(|error| invalid(error.to_string()))?,
            url: url.to_owned(),
        })
    }

    fn path(&self, name: &str) -> object_store::Result<Path> {
        Ok(Path::parse(format!("{}/{name}", self.prefix))?)
    }

    fn explain<'s, T>(&'s self, work: impl Future<Output = object_store::Result<T>> + Send + 's) -> StoreFuture<'s, T> {
        let explain = |error: object_store::Error| {
            let root =
                iter::successors(Some(&error as &dyn Error), |it| (*it).source()).last().unwrap_or(&error).to_string();
            let cause = String::from_iter(root.chars().filter(|it| !it.is_control()).take(MAX_CAUSE_LEN));
            format!("{}: {cause}; check that the bucket exists, and the AWS_* variables", self.url)
        };
        Box::pin(async move { work.await.map_err(explain) })
    }
}

impl SnapshotStore for SnapshotBucket {
    fn list(&self) -> StoreFuture<'_, Vec<String>> {
        self.explain(async {
            let objects = self.client.list_with_delimiter(Some(&self.prefix)).await?.objects;
            Ok(objects.iter().filter_map(|object| Some(object.location.filename()?.to_owned())).collect())
        })
    }

    fn get<'s>(&'s self, name: &'s str) -> StoreFuture<'s, Option<Bytes>> {
        self.explain(async {
            match self.client.get(&self.path(name)?).await {
                Err(object_store::Error::NotFound { .. }) => Ok(None),
                // It then counts as damaged.
                Ok(object) if object.meta.size > MAX_SNAPSHOT_LEN => Ok(Some(Bytes::new())),
                object => object?.bytes().await.map(Some),
            }
        })
    }

    fn put<'s>(&'s self, name: &'s str, content: Bytes) -> StoreFuture<'s, ()> {
        self.explain(async { self.client.put(&self.path(name)?, content.into()).await.map(drop) })
    }

    fn delete<'s>(&'s self, name: &'s str) -> StoreFuture<'s, ()> {
        self.explain(async {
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
