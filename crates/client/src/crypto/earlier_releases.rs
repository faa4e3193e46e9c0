//! Turns the wrong responses that a node of an earlier release can give into errors. Each function takes a request, and
//! returns the check of its response.

use crate::error::Error;
use crate::error_reason::Reason;
use conclave_formats::limits::MAX_SAVED_PUBLIC_VALUE;
use conclave_formats::signature::SavedSignature;
use conclave_proto::v1;

/// Such a node ignores `jws`.
pub(super) fn check_sign(
    request: &v1::SignRequest,
) -> impl FnOnce(v1::SignAnswer) -> Result<v1::SignAnswer, Error> + use<> {
    let jws = request.jws;
    move |answer: v1::SignAnswer| {
        if answer.jws || !jws {
            return Ok(answer);
        }
        let problem = "the node cannot return a signature in the form of JWS";
        Err(Error::new(Reason::FeatureLevel, problem, "upgrade all nodes"))
    }
}

/// Such a node reads only raw signatures, and tries only the primary version.
pub(super) fn check_verify(
    request: &v1::VerifyRequest,
) -> impl FnOnce(v1::VerifyAnswer) -> Result<v1::VerifyAnswer, Error> + use<> {
    let names_version = request.version != 0;
    let is_encoded = !request.raw_only
        && request.signature.len() <= MAX_SAVED_PUBLIC_VALUE
        && matches!(SavedSignature::find(&request.signature), Ok(Some(_)));
    move |answer: v1::VerifyAnswer| {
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
    fn der_is_not_accepted_in_place_of_jws() {
        let request = v1::SignRequest { jws: true, ..Default::default() };
        let refused = check_sign(&request)(v1::SignAnswer::default()).unwrap_err();
        assert_eq!(refused.reason, Reason::FeatureLevel);
        assert!(check_sign(&request)(v1::SignAnswer { jws: true, ..Default::default() }).is_ok());
    }
}
