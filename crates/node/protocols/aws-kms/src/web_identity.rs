//! `AssumeRoleWithWebIdentity`, the operation of STS that exchanges a JWT for temporary credentials. It is not signed.

use crate::failure::{AwsResult, Failure, shown};
use crate::signature::TARGET;
use crate::sts::{self, ACCESS_DENIED, EXPIRED_IDENTITY, NAMESPACE, escaped};
use conclave_formats::Reason;
use conclave_formats::access_key::AccessKeyId;
use conclave_formats::names::qualified;
use conclave_formats::token::find_bearer;
use conclave_formats::values::time::UtcTime;
use conclave_front::http_helpers::fields;
use conclave_front::{CallError, ClientOperation, InProcessClient};
use conclave_proto::{rpc, v1};
use http::header::CONTENT_TYPE;
use http::request::Parts;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

type Form = BTreeMap<String, String>;

/// The form is parsed before the caller is known. AWS defines fewer than twenty fields.
const MAX_FIELDS: usize = 64;
/// The lifetimes that AWS allows, in seconds.
const DURATION_S: RangeInclusive<u64> = 900..=43_200;

/// Whether an unsigned request looks like one for STS. `curl -d` sends a form too, so a path must end as an endpoint does,
/// or the request must come from one of AWS's SDKs.
pub(crate) fn may_be(request: &Parts) -> bool {
    let kind = request.headers.get(CONTENT_TYPE);
    kind.is_some_and(|it| it.as_bytes().starts_with(b"application/x-www-form-urlencoded"))
        && (request.uri.path().ends_with('/')
            || request.headers.contains_key("amz-sdk-invocation-id"))
}

/// Returns the fields of the request, if it is for this operation.
pub(crate) fn form(request: &Parts, body: &[u8]) -> Option<Form> {
    if request.headers.contains_key(TARGET)
        || body.split(|it| *it == b'&').nth(MAX_FIELDS).is_some()
    {
        return None;
    }
    let mut form = fields(body);
    // A session policy is refused wherever it stands, since ignoring it would give wider rights than were asked for.
    let query = fields(request.uri.query().unwrap_or_default().as_bytes());
    form.extend(query.into_iter().filter(|(name, _)| name.starts_with("Policy")));
    Some(form).filter(|it| it.get("Action").is_some_and(|it| it == "AssumeRoleWithWebIdentity"))
}

pub(crate) async fn assume_role(
    form: &Form,
    client: InProcessClient,
    id: &str,
) -> AwsResult<String> {
    let name = "aws-sts:AssumeRoleWithWebIdentity";
    client.set_operation(Some(ClientOperation { name, action: "LogIn" }));
    let answer = credentials(form, client.clone(), id).await;
    if let Some(reason) = answer.as_ref().err().and_then(Failure::audit_reason) {
        client.record_refusal(reason).await;
    }
    answer
}

async fn credentials(form: &Form, client: InProcessClient, id: &str) -> AwsResult<String> {
    let required =
        |name: &str| form.get(name).ok_or_else(|| invalid(format!("{name} is required")));
    let jwt = find_bearer(&required("WebIdentityToken")?.as_str().into()).ok();
    let jwt = jwt
        .filter(|it| it.contains('.'))
        .ok_or_else(|| Failure::new("InvalidIdentityToken", "WebIdentityToken must be a JWT"))?;
    let client = client.with_token(&jwt).with_errors(of_api);
    let caller = client.caller().await?;
    let (partition, account, role) = parse_role(required("RoleArn")?)?;
    let ttl_s = match form.get("DurationSeconds") {
        None => 0,
        Some(text) => text.parse().ok().filter(|it| DURATION_S.contains(it)).ok_or_else(|| {
            invalid(format!(
                "DurationSeconds must be {} to {}",
                DURATION_S.start(),
                DURATION_S.end()
            ))
        })?,
    };
    if form.keys().any(|name| name.starts_with("Policy")) {
        return Err(invalid(
            "session policies are not supported; narrow the principal's roles with: conclave role bind --only",
        ));
    }
    let name = sts::iam_name(&caller.principal);
    if role != name && role != qualified::split(&caller.principal).1 {
        let message = format!(
            "the JWT belongs to the principal {name}, which cannot act as {}; end RoleArn with role/{name}",
            shown(role)
        );
        return Err(Failure::new(ACCESS_DENIED, message));
    }
    let request = v1::LogInRequest { ttl_s, aws_account: account.to_owned(), ..Default::default() };
    let v1::LogInAnswer { token, secret, secret_access_key } =
        client.call::<rpc::LogIn>(request).await?;
    let v1::Token { access_key_id, expires_at, .. } = token.unwrap_or_default();
    let account = AccessKeyId::parse(&access_key_id).ok_or_else(Failure::unrecognized)?.account;
    let expiration = expires_at.and_then(|it| UtcTime::from_unix(it.seconds, 0));
    Ok(format!(
        "<AssumeRoleWithWebIdentityResponse xmlns=\"{NAMESPACE}\"><AssumeRoleWithWebIdentityResult><Credentials>\
         <AccessKeyId>{access_key_id}</AccessKeyId><SecretAccessKey>{secret_access_key}</SecretAccessKey>\
         <SessionToken>{secret}</SessionToken><Expiration>{}</Expiration></Credentials>\
         <AssumedRoleUser><Arn>{}</Arn><AssumedRoleId>{}</AssumedRoleId></AssumedRoleUser>\
         </AssumeRoleWithWebIdentityResult><ResponseMetadata><RequestId>{id}</RequestId></ResponseMetadata>\
         </AssumeRoleWithWebIdentityResponse>",
        expiration.map(|it| it.format("%Y-%m-%dT%H:%M:%SZ")).unwrap_or_default(),
        escaped(&sts::arn(partition, account, &caller.principal)),
        caller.principal_id,
    ))
}

/// Returns the partition, the account and the name in the ARN of a role. The role's path is ignored.
fn parse_role(arn: &str) -> AwsResult<(&str, &str, &str)> {
    match arn.splitn(6, ':').collect::<Vec<_>>()[..] {
        ["arn", partition, "iam", "", account, role]
            if role.starts_with("role/") && !account.is_empty() =>
        {
            Ok((partition, account, role.rsplit('/').next().unwrap_or_default()))
        }
        _ => Err(invalid(
            "RoleArn must be arn:aws:iam::ACCOUNT:role/PRINCIPAL, with the account ID or the name of an instance",
        )),
    }
}

fn invalid(message: impl Into<String>) -> Failure {
    Failure::new("ValidationError", message)
}

fn of_api(error: CallError) -> Failure {
    let (kind, message) = match error.reason() {
        Some(Reason::Unauthenticated) => ("InvalidIdentityToken", error.message().to_owned()),
        Some(Reason::TokenExpired) => {
            (EXPIRED_IDENTITY, "the JWT has expired; get a new one from its issuer".to_owned())
        }
        _ => return Failure::of_api(error, ""),
    };
    Failure { cause: Some(Box::new(error)), ..Failure::new(kind, message) }
}
