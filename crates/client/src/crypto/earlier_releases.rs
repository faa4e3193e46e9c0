//! Turns the wrong responses that a node of an earlier release can give into errors. Each function takes a request, and
//! returns the check of its response.

use crate::error::Error;
use crate::error_reason::Reason;
use conclave_formats::limits::MAX_SAVED_PUBLIC_VALUE;
use conclave_formats::signature::SavedSignature;
use conclave_proto::v1;

/// Such a node ignores `jws`, `version` and `salt_length`.
pub(super) fn check_sign(
    request: &v1::SignRequest,
) -> impl FnOnce(v1::SignAnswer) -> Result<v1::SignAnswer, Error> + use<> {
    let v1::SignRequest { jws, version, salt_length, .. } = *request;
    move |answer: v1::SignAnswer| {
        check_version(version, answer.version)?;
        if answer.salt_length != salt_length {
            let problem = "the node cannot choose the length of the salt";
            return Err(Error::new(Reason::FeatureLevel, problem, "upgrade all nodes"));
        }
        if answer.jws || !jws {
            return Ok(answer);
        }
        let problem = "the node cannot return a signature in the form of JWS";
        Err(Error::new(Reason::FeatureLevel, problem, "upgrade all nodes"))
    }
}

/// Such a node ignores `version`.
pub(super) fn check_mac(
    request: &v1::MacRequest,
) -> impl FnOnce(v1::MacAnswer) -> Result<v1::MacAnswer, Error> + use<> {
    let version = request.version;
    move |answer: v1::MacAnswer| check_version(version, answer.version).map(|()| answer)
}

/// Such a node ignores `version`.
pub(super) fn check_encrypt(
    request: &v1::EncryptRequest,
) -> impl FnOnce(v1::EncryptAnswer) -> Result<v1::EncryptAnswer, Error> + use<> {
    let version = request.version;
    move |answer: v1::EncryptAnswer| check_version(version, answer.version).map(|()| answer)
}

fn check_version(requested: u32, used: u32) -> Result<(), Error> {
    if requested == 0 || requested == used {
        return Ok(());
    }
    let problem =
        format!("the node cannot select version {requested}, and has used version {used}");
    Err(Error::new(Reason::FeatureLevel, problem, "upgrade all nodes"))
}

/// Such a node reads only raw signatures, and tries only the primary version.
pub(super) fn check_verify(
    request: &v1::VerifyRequest,
) -> impl FnOnce(v1::VerifyAnswer) -> Result<v1::VerifyAnswer, Error> + use<> {
    let names_version = request.version != 0;
    let is_encoded = !request.raw_only
        && request.signature.len() <= MAX_SAVED_PUBLIC_VALUE
        && matches!(SavedSignature::find(&request.signature), Ok(Some(_)));
    let names_salt = request.salt_length.is_some();
    move |answer: v1::VerifyAnswer| {
        if names_salt && answer.versions_tried == 0 {
            let problem = "the node cannot check the length of the salt";
            return Err(Error::new(Reason::FeatureLevel, problem, "upgrade all nodes"));
        }
        if is_encoded && !answer.valid && answer.versions_tried == 0 {
            let problem = "the signature is not raw, and the node cannot decode it";
            let next = "pass its bytes, or upgrade all nodes";
            return Err(Error::new(Reason::FeatureLevel, problem, next));
        }
        if answer.valid || names_version || answer.versions_tried > 0 || answer.version <= 1 {
            return Ok(answer);
        }
        Err(Error::new(
            Reason::FeatureLevel,
            format!(
                "version {} does not match, and the node cannot try older ones",
                answer.version
            ),
            "pass the `version` that made the signature or MAC, or upgrade all nodes",
        ))
    }
}

/// For the requests that all releases serve alike.
pub(super) fn unchecked<R, A>(_: &R) -> fn(A) -> Result<A, Error> {
    Ok
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `tests/conformance/test_key_pairs.py` has the cases for signatures.
    #[test]
    fn an_ignored_version_is_an_error() {
        let request = v1::MacRequest { version: 1, ..Default::default() };
        assert!(check_mac(&request)(v1::MacAnswer { version: 2, ..Default::default() }).is_err());

        let request = v1::EncryptRequest { version: 1, ..Default::default() };
        let answer = |version| v1::EncryptAnswer { version, ..Default::default() };
        assert_eq!(check_encrypt(&request)(answer(2)).unwrap_err().reason, Reason::FeatureLevel);
        assert!(check_encrypt(&request)(answer(1)).is_ok());
    }
}
