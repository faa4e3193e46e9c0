//! The objects below one prefix of a bucket.

use super::error::{BucketError, ExchangeError, Refusal, SettingsError};
use crate::outbound::{OutboundError, http_client, with_system_roots};
use conclave_formats::text::InputText;
use http::{Request, StatusCode, Uri};
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use md5::{Digest, Md5};
use rustls::{ClientConfig, RootCertStore};
use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Credentials, S3Action, UrlStyle};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tower::BoxError;

/// How long the service may be silent. An upload also gets the time that it takes at [`SLOWEST_BYTES_PER_S`].
const SILENCE: Duration = Duration::from_secs(20);
const SLOWEST_BYTES_PER_S: u64 = 256 * 1_024;
/// The validity of a signature, which allows for the clock difference that S3 does.
const SIGNATURE_LIFETIME: Duration = Duration::from_secs(900);
/// The largest object is a ledger, with about 150 bytes for each key.
const MAX_OBJECT_BYTES: usize = 2 << 30;
/// Bounds a listing whose pages never end.
const MAX_PAGES: usize = 10_000;

/// How to reach a bucket. See the settings of `[offsite]`.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the settings document the fields")]
pub struct BucketSettings {
    pub url: String,
    pub endpoint: String,
    pub region: Option<String>,
    pub credentials_file: PathBuf,
    pub ca: Option<PathBuf>,
}

/// A client for the objects below a prefix. All names are relative to that prefix.
pub struct Bucket {
    s3: rusty_s3::Bucket,
    prefix: String,
    credentials: Credentials,
    tls: ClientConfig,
}

impl Bucket {
    /// Checks the settings and reads their files. Sends nothing.
    pub fn open(settings: &BucketSettings) -> Result<Self, SettingsError> {
        let path = settings.url.strip_prefix("s3://").unwrap_or_default().trim_end_matches('/');
        let is_plain = |part: &str| {
            !matches!(part, "" | "." | "..")
                && part.bytes().all(|it| it.is_ascii_alphanumeric() || b"._-".contains(&it))
        };
        if !path.split('/').all(is_plain) {
            return Err(SettingsError::InvalidUrl);
        }
        let (name, prefix) = path
            .split_once('/')
            .map_or((path, String::new()), |(name, prefix)| (name, format!("{prefix}/")));

        let endpoint = format!("{}/", settings.endpoint.trim_end_matches('/'));
        let region = settings.region.as_deref().unwrap_or("us-east-1");
        let url = endpoint.parse().ok().filter(|_| is_secure(&endpoint));
        let s3 = url.and_then(|url| {
            rusty_s3::Bucket::new(url, UrlStyle::Path, name.to_owned(), region.to_owned()).ok()
        });
        let s3 = s3.ok_or(SettingsError::InvalidEndpoint)?;

        let file = &settings.credentials_file;
        let credentials = super::credentials::read(file)
            .map_err(|cause| SettingsError::Credentials { path: file.clone(), cause })?;
        Ok(Self { s3, prefix, credentials, tls: tls(settings.ca.as_deref())? })
    }

    /// Returns the `s3://` URL of an object or a folder.
    pub fn url(&self, name: &str) -> String {
        format!("s3://{}/{}{name}", self.s3.name(), self.prefix)
    }

    /// Writes an object. It appears whole or not at all.
    pub async fn put(&self, name: &str, bytes: Vec<u8>) -> Result<(), BucketError> {
        self.write(name, bytes, false).await.map(drop)
    }

    /// Writes an object unless it exists. Returns whether this call has written it.
    pub async fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool, BucketError> {
        self.write(name, bytes, true).await
    }

    async fn write(
        &self,
        name: &str,
        bytes: Vec<u8>,
        must_be_new: bool,
    ) -> Result<bool, BucketError> {
        // The signature does not cover the body, and a bucket with Object Lock requires a checksum.
        let hash = move || (data_encoding::BASE64.encode(&Md5::digest(&bytes)), bytes);
        let (checksum, bytes) = tokio::task::spawn_blocking(hash).await?;

        let key = self.key(name);
        let mut action = self.s3.put_object(Some(&self.credentials), &key);
        action.headers_mut().insert("content-md5", checksum);
        if must_be_new {
            action.headers_mut().insert("if-none-match", "*");
        }
        let exists = must_be_new.then_some(StatusCode::PRECONDITION_FAILED);
        Ok(self.send(name, action, bytes, exists.as_slice()).await?.is_some())
    }

    /// Reads an object.
    pub async fn get(&self, name: &str) -> Result<Vec<u8>, BucketError> {
        let key = self.key(name);
        Ok(self
            .send(name, self.s3.get_object(Some(&self.credentials), &key), Vec::new(), &[])
            .await?
            .unwrap_or_default())
    }

    /// Deletes an object if it exists.
    pub async fn delete(&self, name: &str) -> Result<(), BucketError> {
        let key = self.key(name);
        self.send(
            name,
            self.s3.delete_object(Some(&self.credentials), &key),
            Vec::new(),
            &[StatusCode::NOT_FOUND],
        )
        .await
        .map(drop)
    }

    /// Lists the objects whose names begin with `start`.
    pub async fn list(&self, start: &str) -> Result<Vec<String>, BucketError> {
        let (mut names, mut action) =
            (Vec::new(), self.s3.list_objects_v2(Some(&self.credentials)));
        action.with_prefix(self.key(start));
        for _ in 0..MAX_PAGES {
            let body = self.send(start, action.clone(), Vec::new(), &[]).await?.unwrap_or_default();
            let Ok(page) = ListObjectsV2::parse_response(&String::from_utf8_lossy(&body)) else {
                break;
            };
            names.extend(
                page.contents
                    .iter()
                    .filter_map(|it| Some(it.key.strip_prefix(&self.prefix)?.to_owned())),
            );
            match page.next_continuation_token.filter(|it| !it.is_empty()) {
                Some(token) => action.with_continuation_token(token),
                None => return Ok(names),
            }
        }
        Err(BucketError::InvalidListing { url: self.url(start) })
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    /// Returns the response's body, or `None` if its status is one of `expected`.
    async fn send<'a, A: S3Action<'a>>(
        &self,
        name: &str,
        mut action: A,
        body: Vec<u8>,
        expected: &[StatusCode],
    ) -> Result<Option<Vec<u8>>, BucketError> {
        let method = A::METHOD.to_str();
        let mut request =
            Request::builder().method(method).uri(action.sign(SIGNATURE_LIFETIME).as_str());
        for (name, value) in action.headers_mut().iter() {
            request = request.header(name, value);
        }

        let response = self.exchange(request, body.into()).await;
        let (status, body) = response.map_err(|cause| BucketError::Unreachable {
            method,
            url: self.url(name),
            cause,
        })?;
        match status {
            _ if status.is_success() => Ok(Some(body)),
            _ if expected.contains(&status) => Ok(None),
            _ => {
                let refusal = Refusal::parse(status, &String::from_utf8_lossy(&body));
                Err(BucketError::Refused { method, url: self.url(name), refusal })
            }
        }
    }

    async fn exchange(
        &self,
        request: http::request::Builder,
        body: Bytes,
    ) -> Result<(StatusCode, Vec<u8>), ExchangeError> {
        let time = SILENCE + Duration::from_secs(body.len() as u64 / SLOWEST_BYTES_PER_S);
        let request = request.body(Full::new(body)).map_err(OutboundError::InvalidRequest)?;
        let silent = |_| ExchangeError::Silent;
        let mut response = timeout(
            time,
            http_client::send(request, self.tls.clone(), Arc::new(http_client::dial)),
        )
        .await
        .map_err(silent)??;

        let mut bytes = Vec::new();
        while let Some(frame) = timeout(SILENCE, response.frame()).await.map_err(silent)? {
            let frame = frame.map_err(|error| OutboundError::Transport(error.into()))?;
            bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
            if bytes.len() > MAX_OBJECT_BYTES {
                return Err(ExchangeError::TooLarge);
            }
        }
        Ok((response.status(), bytes))
    }
}

fn is_secure(endpoint: &str) -> bool {
    let Ok(url) = endpoint.parse::<Uri>() else { return false };
    let is_loopback = |host: &str| {
        host == "localhost"
            || host.trim_matches(['[', ']']).parse().is_ok_and(|it: IpAddr| it.is_loopback())
    };
    !endpoint.contains('@')
        && (url.scheme_str() == Some("https") || url.host().is_some_and(is_loopback))
}

fn tls(ca: Option<&Path>) -> Result<ClientConfig, SettingsError> {
    let Some(path) = ca else { return Ok(with_system_roots()?.with_no_client_auth()) };
    let roots =
        read_roots(path).map_err(|cause| SettingsError::CaFile { path: path.to_owned(), cause })?;
    Ok(ClientConfig::builder().with_root_certificates(roots).with_no_client_auth())
}

fn read_roots(path: &Path) -> Result<RootCertStore, BoxError> {
    let mut roots = RootCertStore::empty();
    for certificate in InputText::read(path)?.certificates()? {
        roots.add(certificate.into())?;
    }
    Ok(roots)
}
