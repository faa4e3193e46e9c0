//! The errors of STS, and `GetCallerIdentity`, with which clients check their credentials.

use crate::failure::{AwsResult, Failure, UNRECOGNIZED};
use crate::request::AwsRequest;
use conclave_formats::access_key::Account;
use conclave_front::ClientOperation;
use conclave_front::http_helpers::fields;
use http::StatusCode;

pub(crate) const ACCESS_DENIED: &str = "AccessDeniedException";
/// An expired JWT, for which STS has another code than for expired credentials.
pub(crate) const EXPIRED_IDENTITY: &str = "ExpiredIdentityToken";
pub(crate) const NAMESPACE: &str = "https://sts.amazonaws.com/doc/2011-06-15/";

/// Returns the operation of a signed request. The form is not parsed, because its sender is not known yet.
pub(crate) fn operation(body: &[u8]) -> Option<ClientOperation> {
    let is_named = body.split(|it| *it == b'&').any(|field| field == b"Action=GetCallerIdentity");
    is_named.then_some(ClientOperation { name: "aws-sts:GetCallerIdentity", action: "GetCaller" })
}

pub(crate) async fn serve(request: &AwsRequest, body: &[u8], id: &str) -> AwsResult<String> {
    let (caller, account) = (request.caller().await?, request.account);
    if fields(body).get("Action").is_none_or(|action| action != "GetCallerIdentity") {
        return Err(Failure::new(
            "InvalidAction",
            "of STS, Conclave serves only GetCallerIdentity and AssumeRoleWithWebIdentity",
        ));
    }
    Ok(format!(
        "<GetCallerIdentityResponse xmlns=\"{NAMESPACE}\"><GetCallerIdentityResult>\
         <Arn>{}</Arn><UserId>{}</UserId><Account>{account}</Account>\
         </GetCallerIdentityResult><ResponseMetadata><RequestId>{id}</RequestId></ResponseMetadata>\
         </GetCallerIdentityResponse>",
        escaped(&arn(request.partition, account, &caller.principal)),
        caller.principal_id,
    ))
}

/// Returns the ARN of a principal, which is the same with every kind of credentials.
pub(crate) fn arn(partition: &str, account: Account, principal: &str) -> String {
    format!("arn:{partition}:iam::{account}:user/{}", iam_name(principal))
}

/// Writes the service `shop/app` as `shop+app`, because all before a slash is an ARN's path, which has no meaning.
pub(crate) fn iam_name(principal: &str) -> String {
    principal.replace('/', "+")
}

/// Returns the status and the body of an error, for which STS has its own names.
pub(crate) fn error(failure: &Failure, id: &str) -> (StatusCode, String) {
    let (status, code) = match failure.kind {
        UNRECOGNIZED => (StatusCode::FORBIDDEN, "InvalidClientTokenId"),
        "InvalidSignatureException" => (StatusCode::FORBIDDEN, "SignatureDoesNotMatch"),
        "ExpiredTokenException" => (StatusCode::FORBIDDEN, "ExpiredToken"),
        EXPIRED_IDENTITY => (failure.status, "ExpiredTokenException"),
        ACCESS_DENIED => (StatusCode::FORBIDDEN, "AccessDenied"),
        "KMSInternalException" => (failure.status, "ServiceUnavailable"),
        kind => (failure.status, kind.trim_end_matches("Exception")),
    };
    let (side, message) =
        (if status.is_server_error() { "Receiver" } else { "Sender" }, escaped(&failure.message));
    let text = format!(
        "<ErrorResponse xmlns=\"{NAMESPACE}\"><Error><Type>{side}</Type><Code>{code}</Code>\
         <Message>{message}</Message></Error><RequestId>{id}</RequestId></ErrorResponse>"
    );
    (status, text)
}

pub(crate) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
