//! The errors of a bucket. They never contain a signed URL or a credential.

use crate::outbound::OutboundError;
use conclave_formats::names::escape_hidden_chars;
use conclave_formats::text::FileError;
use http::StatusCode;
use std::path::PathBuf;
use tokio::task::JoinError;
use tower::BoxError;

/// Why the settings of a bucket cannot be used.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe them")]
pub enum SettingsError {
    #[error(
        "the bucket must be s3://BUCKET or s3://BUCKET/PREFIX, with letters, digits, `.`, `_` and `-`"
    )]
    InvalidUrl,
    #[error(
        "the endpoint must be an https:// URL without a password, or an http:// URL on loopback"
    )]
    InvalidEndpoint,
    #[error("the credentials file {}: {cause}", path.display())]
    Credentials { path: PathBuf, cause: CredentialsError },
    #[error("the CA file {}: {cause}", path.display())]
    CaFile { path: PathBuf, cause: BoxError },
    #[error(transparent)]
    SystemRoots(#[from] OutboundError),
}

/// Why a credentials file cannot be used.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe them")]
pub enum CredentialsError {
    #[error(transparent)]
    Unreadable(#[from] FileError),
    #[error("other users can access it; run chmod 600 on it")]
    OpenToOthers,
    #[error("it has several profiles; keep only the one for the bucket")]
    SeveralProfiles,
    #[error("expected the lines `aws_access_key_id = …` and `aws_secret_access_key = …`")]
    Incomplete,
}

/// Why an operation on a bucket failed. `url` is the `s3://` URL of the object or folder.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe them")]
pub enum BucketError {
    /// A write may still have taken effect.
    #[error("{method} {url}: the bucket cannot be reached: {cause}")]
    Unreachable { method: &'static str, url: String, cause: ExchangeError },
    #[error("{method} {url}: {refusal}")]
    Refused { method: &'static str, url: String, refusal: Refusal },
    #[error("{url}: the endpoint does not respond with an S3 listing")]
    InvalidListing { url: String },
    #[error(transparent)]
    Cancelled(#[from] JoinError),
}

/// Why no complete response arrived.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe them")]
pub enum ExchangeError {
    #[error(transparent)]
    Outbound(#[from] OutboundError),
    #[error("it does not respond")]
    Silent,
    #[error("the response is too large")]
    TooLarge,
}

/// An error response. Only its code is kept, because the rest of the body can repeat the signed request.
#[derive(Debug, thiserror::Error)]
#[error("{kind} (HTTP {} {code:.64})", status.as_u16())]
pub struct Refusal {
    /// What the status and the code mean.
    pub kind: RefusalKind,
    status: StatusCode,
    code: String,
}

/// The cause of a [`Refusal`], in order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe them")]
pub enum RefusalKind {
    #[error("the bucket does not exist")]
    NoSuchBucket,
    #[error("the object is missing")]
    NoSuchObject,
    #[error("the clock of this machine is wrong")]
    ClockSkew,
    #[error("another request is writing the object, so try again")]
    Conflict,
    #[error("the bucket has another region or endpoint")]
    WrongRegion,
    #[error("the credentials are wrong or lack a permission")]
    Denied,
    #[error("the request has failed")]
    Other,
}

impl Refusal {
    pub(super) fn parse(status: StatusCode, body: &str) -> Self {
        let code = body
            .split_once("<Code>")
            .map_or("", |(_, rest)| rest.split('<').next().unwrap_or_default());

        let kind = match (code, status) {
            ("NoSuchBucket", _) => RefusalKind::NoSuchBucket,
            ("NoSuchKey", _) => RefusalKind::NoSuchObject,
            ("RequestTimeTooSkewed", _) => RefusalKind::ClockSkew,
            // S3 has no code of its own for a signed URL outside its validity.
            ("AccessDenied", _) if body.contains("has expired") || body.contains("yet valid") => {
                RefusalKind::ClockSkew
            }
            (_, StatusCode::CONFLICT) => RefusalKind::Conflict,
            ("AuthorizationQueryParametersError", _) | (_, StatusCode::MOVED_PERMANENTLY) => {
                RefusalKind::WrongRegion
            }
            (_, StatusCode::FORBIDDEN | StatusCode::UNAUTHORIZED) => RefusalKind::Denied,
            _ => RefusalKind::Other,
        };
        Self { kind, status, code: escape_hidden_chars(code).to_string() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_response_is_classified_and_only_its_code_is_kept() {
        for (status, code, message, kind) in [
            (404, "NoSuchBucket", "", RefusalKind::NoSuchBucket),
            (404, "NoSuchKey", "", RefusalKind::NoSuchObject),
            (403, "RequestTimeTooSkewed", "", RefusalKind::ClockSkew),
            (403, "AccessDenied", "Request has expired", RefusalKind::ClockSkew),
            (403, "AccessDenied", "", RefusalKind::Denied),
            (409, "ConditionalRequestConflict", "", RefusalKind::Conflict),
            (301, "PermanentRedirect", "", RefusalKind::WrongRegion),
            (503, "SlowDown", "", RefusalKind::Other),
        ] {
            let body = format!("<Code>{code}</Code><Message>{message}</Message>X-Amz-Signature");

            let refusal = Refusal::parse(StatusCode::from_u16(status).unwrap(), &body);

            assert_eq!(refusal.to_string(), format!("{kind} (HTTP {status} {code})"));
            assert!(!format!("{refusal:?}").contains("Signature"));
        }
    }
}
