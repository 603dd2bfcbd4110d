//! Builds the client of a bucket from the `AWS_` variables.

use std::{collections::BTreeMap, fs::File, io::Read, time::Duration};

use object_store::{
    BackoffConfig, Certificate, ClientOptions, RetryConfig,
    aws::{AmazonS3, AmazonS3Builder},
};
use url::Url;

use super::{errors::root_cause, responses::Connector};

/// The variables that can name the server. The first that is set applies.
const ENDPOINTS: [&str; 3] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
/// The variables that name a server of credentials.
const OTHER_URLS: [&str; 3] = ["AWS_ENDPOINT_URL_STS", "AWS_METADATA_ENDPOINT", "AWS_CONTAINER_CREDENTIALS_FULL_URI"];
const REGIONS: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];
/// The variables that go into a header.
const HEADERS: [&str; 3] = ["AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN", "AWS_TOKEN"];
/// Maximum length of `AWS_CA_BUNDLE`, in bytes. Stops a wrong file from filling memory.
const MAX_BUNDLE_LEN: u64 = 16 << 20;

/// The `AWS_` variables that have a value.
pub(super) struct Variables(BTreeMap<String, String>);

impl Variables {
    /// Compose and Helm leave a variable empty if it has no value.
    pub(super) fn new(all: impl IntoIterator<Item = (String, String)>) -> Self {
        Self(all.into_iter().filter(|(name, value)| name.starts_with("AWS_") && !value.trim().is_empty()).collect())
    }

    /// Returns those of the names that are set, with their values.
    fn each<'v>(&'v self, names: &'v [&str]) -> impl Iterator<Item = (&'v str, &'v str)> {
        names.iter().filter_map(|name| Some((*name, self.0.get(*name)?.as_str())))
    }

    fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }
}

pub(super) fn build(bucket: &str, variables: &Variables) -> Result<AmazonS3, String> {
    check(variables)?;
    if variables.has("AWS_PROFILE") && !variables.has("AWS_ACCESS_KEY_ID") {
        septa_core::log!(
            WARN,
            "AWS_PROFILE is not read, so the snapshots use the role of this pod, container or machine; for the keys of \
             a profile, set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        );
    }

    let endpoint = variables.each(&ENDPOINTS).next().map(|(_, url)| url);
    let is_plain = endpoint.is_some_and(|url| url.starts_with("http://"));
    let own_roots = variables.each(&["AWS_CA_BUNDLE"]).next().map(|(_, path)| read_bundle(path)).transpose()?;
    let needs_system_roots = !is_plain && own_roots.is_none();
    let options = ClientOptions::new().with_timeout_disabled();
    let options = own_roots.into_iter().flatten().fold(options, ClientOptions::with_root_certificate);

    let build_with = |options: ClientOptions| {
        let mut builder = AmazonS3Builder::new().with_client_options(options);
        for (name, value) in &variables.0 {
            if let Ok(key) = name.to_ascii_lowercase().parse() {
                builder = builder.with_config(key, value);
            }
        }
        if is_plain {
            builder = builder.with_allow_http(true);
        }
        let builder = builder.with_bucket_name(bucket).with_retry(retries()).with_disable_bulk_delete(true);
        builder.with_http_connector(Connector).build()
    };
    // The client reads the system's roots even if it never needs them.
    build_with(options.clone()).or_else(|error| match build_with(options.with_no_system_certificates(true)) {
        Ok(_) if needs_system_roots => Err(format!(
            "HTTPS needs root certificates: {}; install the package ca-certificates, or name a file in AWS_CA_BUNDLE",
            root_cause(&error)
        )),
        Ok(client) => Ok(client),
        Err(error) => Err(format!("{}; check the AWS_* variables", root_cause(&error))),
    })
}

/// The instance repeats a failed round itself, and reports it meanwhile. These outlast the second for which some stores
/// throttle a name.
fn retries() -> RetryConfig {
    let backoff = BackoffConfig { init_backoff: Duration::from_millis(550), ..BackoffConfig::default() };
    RetryConfig { backoff, max_retries: 2, retry_timeout: Duration::from_secs(5) }
}

/// The client panics at a request that it cannot build.
fn check(variables: &Variables) -> Result<(), String> {
    let plain = [&ENDPOINTS[..], &OTHER_URLS, &REGIONS, &HEADERS].concat();
    let has_junk = |(_, value): &(&str, &str)| !value.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'"');
    // Some servers take any text as a secret.
    let broken_secret = variables.each(&["AWS_SECRET_ACCESS_KEY"]).find(|(_, value)| value.contains(['\r', '\n']));
    if let Some((name, _)) = variables.each(&plain).find(has_junk).or(broken_secret) {
        return Err(format!("remove the spaces, quotes or line breaks from {name}"));
    }

    for (name, url) in variables.each(&ENDPOINTS).take(1).chain(variables.each(&OTHER_URLS)) {
        if !url.starts_with("http://") && !url.starts_with("https://") {
            return Err(format!("begin {name} with https:// or http://"));
        }
        if !has_only(url, "-._~:/[]%@") || Url::parse(url).is_err() || url.parse::<http::Uri>().is_err() {
            return Err(format!(
                "{name} is no valid URL; write a host and a port, such as https://s3.example.com:9000"
            ));
        }
    }
    // A region can become a part of a host name.
    match variables.each(&REGIONS).find(|(_, region)| !has_only(region, "-_.:")) {
        Some((name, _)) => Err(format!("{name} is no region; write one such as eu-west-1")),
        None => Ok(()),
    }
}

fn has_only(text: &str, signs: &str) -> bool {
    text.chars().all(|character| character.is_ascii_alphanumeric() || signs.contains(character))
}

fn read_bundle(path: &str) -> Result<Vec<Certificate>, String> {
    let mut pem = Vec::new();
    let read = File::open(path).and_then(|file| file.take(MAX_BUNDLE_LEN + 1).read_to_end(&mut pem));
    let len = read.map_err(|error| format!("cannot read AWS_CA_BUNDLE, {path:?}: {error}; check the path"))?;
    let roots =
        Certificate::from_pem_bundle(&pem).ok().filter(|roots| !roots.is_empty() && len as u64 <= MAX_BUNDLE_LEN);
    roots.ok_or_else(|| format!("AWS_CA_BUNDLE, {path:?}, is no file of certificates; name one in PEM"))
}
