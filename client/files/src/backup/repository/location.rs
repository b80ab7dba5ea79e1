//! The address of a backup repository, and the connection to it.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::local::LocalFileSystem;
use object_store::prefix::PrefixStore;
use object_store::{ClientConfigKey, ObjectStore, RetryConfig};
use reckoner_sdk::error::Error;
use reckoner_sdk::trust::secret::provider;

/// Long enough to send a pack over a slow line.
const REQUEST_TIMEOUT: &str = "300s";

/// The schedule repeats a failed backup, so a request gives up early and lets the alert fire.
const RETRIES: (usize, Duration) = (4, Duration::from_secs(60));

/// The variables through which AWS tools find credentials. Without any, the library would ask the machine's metadata
/// service, and fail slowly on most machines.
const CREDENTIAL_VARIABLES: [&str; 4] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
];

const S3_FORM: &str = "write it like s3://bucket/prefix?region=eu-west-1";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    Folder(PathBuf),
    Bucket(Bucket),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bucket {
    name: String,
    prefix: object_store::path::Path,
    endpoint: Option<String>,
    region: Option<String>,
    uses_instance_role: bool,
}

impl Location {
    /// Reads a path, or `s3://bucket/prefix` with the options `region`, `endpoint` and `credentials=instance`.
    ///
    /// # Errors
    /// The text is neither. The message does not repeat it, since it may contain a password.
    pub fn parse(text: &str) -> Result<Location, Error> {
        Location::parse_for(text, ("backup", "backups"))
    }

    /// `kind` and `contents` name the location and its files in messages.
    pub(crate) fn parse_for(text: &str, (kind, contents): (&str, &str)) -> Result<Location, Error> {
        match text.trim().split_once("://") {
            None if text.trim().is_empty() => {
                Err(Error::invalid(format!("the {kind} location is empty; name a folder or bucket")))
            }
            None if text.to_ascii_lowercase().starts_with("s3:") => Err(invalid_bucket("lacks `//`")),
            None => Ok(Location::Folder(text.into())),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("s3") => Bucket::parse(rest).map(Location::Bucket),
            Some((scheme, _)) => Err(Error::invalid(format!(
                "{contents} cannot be stored at a {scheme:.10}:// address; use the path of a folder, or \
                 s3://bucket/prefix with `?endpoint=URL` for a store other than Amazon S3"
            ))),
        }
    }

    /// The repository that `path` names, unless it is a single backup that `cluster backup --to` wrote, or nothing.
    ///
    /// # Errors
    /// As [`Location::parse`].
    pub fn of_source(path: &Path) -> Result<Option<Location>, Error> {
        let Some(text) = path.to_str() else { return Ok(None) };
        let has_clusters = |folder: &Path| {
            std::fs::read_dir(folder).into_iter().flatten().flatten().any(|entry| entry.path().join("backups").is_dir())
        };
        Ok(Some(Location::parse(text)?).filter(|location| match location {
            Location::Folder(folder) => has_clusters(folder),
            Location::Bucket(_) => true,
        }))
    }

    pub(super) fn connect(&self) -> Result<Arc<dyn ObjectStore>, Error> {
        self.connect_for("backups", false)
    }

    /// `contents` names the location's files in messages.
    pub(crate) fn connect_for(
        &self,
        contents: &str,
        removes_empty_folders: bool,
    ) -> Result<Arc<dyn ObjectStore>, Error> {
        let unusable = |error| Error::invalid(format!("cannot use {self} for {contents}: {error}"));
        match self {
            Location::Folder(path) => {
                let store = LocalFileSystem::new_with_prefix(path).map_err(unusable)?;
                Ok(Arc::new(store.with_fsync(true).with_automatic_cleanup(removes_empty_folders)))
            }
            Location::Bucket(bucket) => {
                let store = bucket.builder()?.build().map_err(unusable)?;
                Ok(Arc::new(PrefixStore::new(store, bucket.prefix.clone())))
            }
        }
    }

    /// Says why a request to the store failed, and what to check.
    pub(crate) fn describe_failure(&self, error: &object_store::Error) -> String {
        let chain = std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source());
        let cause = chain.last().map(ToString::to_string).unwrap_or_default();
        // S3 explains itself in XML.
        let element = |tag: &str| Some(cause.split_once(&format!("<{tag}>"))?.1.split_once('<')?.0);
        let cause =
            element("Code").zip(element("Message")).map_or(cause.clone(), |(code, text)| format!("{code}: {text}"));
        let next = match self {
            Location::Folder(_) => "check the folder's permissions and free space",
            Location::Bucket(_) => "check the bucket, its region and endpoint, and the credentials",
        };
        format!("cannot access {self} ({cause:.300}); {next}")
    }
}

fn invalid_bucket(what: &str) -> Error {
    Error::invalid(format!("the S3 address {what}; {S3_FORM}"))
}

impl Bucket {
    fn parse(text: &str) -> Result<Bucket, Error> {
        if text.contains('@') {
            return Err(Error::invalid(
                "the S3 address must not contain credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY instead",
            ));
        }
        let (path, options) = text.split_once('?').unwrap_or((text, ""));
        let (name, prefix) = path.split_once('/').unwrap_or((path, ""));
        if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)) {
            return Err(invalid_bucket(
                "does not start with a valid bucket name (a server's address goes in `endpoint`)",
            ));
        }
        let prefix = object_store::path::Path::parse(prefix).map_err(|_| invalid_bucket("has an invalid prefix"))?;

        let mut bucket = Bucket { name: name.to_owned(), prefix, ..Bucket::default() };
        for option in options.split('&').filter(|option| !option.is_empty()) {
            match option.split_once('=').unwrap_or((option, "")) {
                ("endpoint", url) if is_endpoint(url) => bucket.endpoint = Some(url.to_owned()),
                ("endpoint", _) => {
                    return Err(invalid_bucket("has an `endpoint` that is not an https:// or http:// URL"));
                }
                ("region", region) if !region.is_empty() => bucket.region = Some(region.to_owned()),
                ("credentials", "instance") => bucket.uses_instance_role = true,
                (name, _) => {
                    let known = "`region`, `endpoint` and `credentials=instance`";
                    return Err(invalid_bucket(&format!(
                        "has the invalid option `{name:.30}`, but takes only {known}"
                    )));
                }
            }
        }
        Ok(bucket)
    }

    fn builder(&self) -> Result<AmazonS3Builder, Error> {
        if !self.uses_instance_role && !CREDENTIAL_VARIABLES.iter().any(|name| std::env::var_os(name).is_some()) {
            return Err(Error::invalid(
                "there are no credentials for S3; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add \
                 `credentials=instance` to the address to use the role of this EC2 instance",
            ));
        }
        // The library takes the process's TLS provider. The call fails only if there is one already.
        let _ = Arc::unwrap_or_clone(provider()).install_default();

        let retry = RetryConfig { max_retries: RETRIES.0, retry_timeout: RETRIES.1, ..RetryConfig::default() };
        let mut builder = AmazonS3Builder::from_env()
            .with_bucket_name(&self.name)
            .with_retry(retry)
            .with_allow_http(true)
            .with_config(AmazonS3ConfigKey::Client(ClientConfigKey::Timeout), REQUEST_TIMEOUT);
        if let Some(endpoint) = &self.endpoint {
            // This key outranks the library's plain endpoint, and AWS_ENDPOINT_URL_S3 may have set it.
            builder = builder.with_config(AmazonS3ConfigKey::S3Endpoint, endpoint);
        }
        if let Some(region) = &self.region {
            builder = builder.with_region(region);
        }
        Ok(builder)
    }
}

fn is_endpoint(url: &str) -> bool {
    let uri = url.parse::<tonic::transport::Uri>();
    uri.is_ok_and(|uri| matches!(uri.scheme_str(), Some("http" | "https")) && uri.host().is_some())
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::Folder(path) => path.display().fmt(f),
            Location::Bucket(bucket) => write!(f, "s3://{}/{}", bucket.name, bucket.prefix),
        }
    }
}
