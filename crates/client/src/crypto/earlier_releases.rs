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

    #[test]
    fn a_mismatch_is_an_error_only_if_the_node_left_versions_untried() {
        for (named, valid, version, versions_tried, is_error) in [
            (0, false, 2, 0, true),
            (0, true, 2, 0, false),
            (0, false, 1, 0, false),
            (2, false, 2, 0, false),
            (0, false, 2, 2, false),
        ] {
            let check = check_verify(&v1::VerifyRequest { version: named, ..Default::default() });
            let answer = v1::VerifyAnswer { valid, version, versions_tried, ..Default::default() };
            assert_eq!(check(answer.clone()).is_err(), is_error, "{named} {answer:?}");
        }
    }

    #[test]
    fn a_signature_in_hex_is_not_called_invalid_by_a_node_that_cannot_decode_it() {
        let request = v1::VerifyRequest { signature: "5a".repeat(64).into(), ..Default::default() };
        let answer = |versions_tried| v1::VerifyAnswer { versions_tried, ..Default::default() };
        assert_eq!(check_verify(&request)(answer(0)).unwrap_err().reason, Reason::FeatureLevel);
        assert!(!check_verify(&request)(answer(1)).unwrap().valid);
    }

    #[test]
    fn an_ignored_version_or_salt_length_is_an_error() {
        let request = v1::SignRequest { version: 1, salt_length: Some(0), ..Default::default() };
        for (version, salt_length, is_ok) in
            [(1, Some(0), true), (2, Some(0), false), (1, None, false)]
        {
            let answer = v1::SignAnswer { version, salt_length, ..Default::default() };
            assert_eq!(check_sign(&request)(answer).is_ok(), is_ok);
        }
        let request = v1::MacRequest { version: 1, ..Default::default() };
        assert!(check_mac(&request)(v1::MacAnswer { version: 2, ..Default::default() }).is_err());
    }

    #[test]
    fn der_is_not_accepted_in_place_of_jws() {
        let request = v1::SignRequest { jws: true, ..Default::default() };
        let refused = check_sign(&request)(v1::SignAnswer::default()).unwrap_err();
        assert_eq!(refused.reason, Reason::FeatureLevel);
        assert!(check_sign(&request)(v1::SignAnswer { jws: true, ..Default::default() }).is_ok());
    }
}
