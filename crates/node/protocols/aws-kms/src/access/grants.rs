//! The operations on grants. The stored text of a grant is a JSON object with the parameters that `ListGrants` returns.

use super::operations::{self, KeyTraits};
use super::principals::{AwsPrincipal, rename_unknown, root_arn};
use crate::failure::{AwsResult, Failure, NOT_FOUND, shown};
use crate::input::{Input, invalid_marker, missing, not_one_of, page};
use crate::keys;
use crate::request::AwsRequest;
use conclave_core::access::roles::Action;
use conclave_formats::Reason;
use conclave_proto::{rpc, v1};
use data_encoding::HEXLOWER;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use uuid::Uuid;

const INVALID_ARN: &str = "InvalidArnException";
const NO_SERVICES: &str = "Conclave has no service principals; name a user or a role";
/// The parameters that are stored.
const PARAMETERS: [&str; 5] =
    ["Name", "GranteePrincipal", "RetiringPrincipal", "Operations", "Constraints"];
/// The operations that AWS accepts in a grant.
const GRANTABLE: &str = "Decrypt Encrypt GenerateDataKey GenerateDataKeyWithoutPlaintext ReEncryptFrom ReEncryptTo Sign \
    Verify GetPublicKey CreateGrant RetireGrant DescribeKey GenerateDataKeyPair GenerateDataKeyPairWithoutPlaintext \
    GenerateMac VerifyMac DeriveSharedSecret Encapsulate Decapsulate";
/// The most characters in the name of a grant or in the ARN of a principal, as in AWS.
const MAX_TEXT: usize = 256;

pub(crate) async fn create(request: &AwsRequest) -> AwsResult {
    let input = request.input();
    input.refuse("GranteeServicePrincipal", NO_SERVICES)?;
    input.refuse("RetiringServicePrincipal", NO_SERVICES)?;
    let key = request.key_for(Action::BindRole, &request.key_id("KeyId")?).await?;
    keys::check_enabled(request, &key)?;
    let named = input.texts("Operations")?;
    let given =
        PARAMETERS.iter().filter_map(|name| Some(((*name).to_owned(), input.get(name)?.clone())));
    let call = v1::CreateGrantRequest {
        allowance: Some(allowance(request, &named, KeyTraits::of(&key)?)?),
        retiring_principal: principal(request, "RetiringPrincipal")?
            .map(AwsPrincipal::name)
            .unwrap_or_default(),
        grantee_may_retire: named.iter().any(|it| it == "RetireGrant"),
        name: short_text(input, "Name", ":/_-")?.unwrap_or_default().to_owned(),
        text: Value::Object(given.collect()).to_string(),
        key: key.id.clone(),
        ..Default::default()
    };
    let made = request.change::<rpc::CreateGrant>(call).await.map_err(|failure| {
        match failure.reason() {
            Some(Reason::SamePrincipal) => failure.renamed("AccessDeniedException"),
            _ => rename_unknown(failure, INVALID_ARN).of_creation(),
        }
    })?;
    // A token only names the grant, which is in effect on all nodes already. As in AWS, each call returns another one.
    let token = format!("{} {} {}", key.id, made.id, request.new_request_id());
    Ok(json!({"GrantId": made.id, "GrantToken": HEXLOWER.encode(token.as_bytes())}))
}

pub(crate) async fn list(request: &AwsRequest) -> AwsResult {
    request.input().refuse("GranteeServicePrincipal", NO_SERVICES)?;
    let key = super::key_for_either(request, [Action::ListAccess, Action::GetKey]).await?.id;
    let (id, grantee) = (request.input().text("GrantId")?, principal(request, "GranteePrincipal")?);
    if id.is_some_and(|it| Uuid::try_parse(it).is_err()) || grantee == Some(AwsPrincipal::Root) {
        return Ok(page("Grants", &[], None));
    }
    let (id, grantee) =
        (id.unwrap_or_default().to_owned(), grantee.map(AwsPrincipal::name).unwrap_or_default());
    listing(request, v1::ListGrantsRequest { key, id, grantee, ..Default::default() }, None).await
}

pub(crate) async fn list_retirable(request: &AwsRequest) -> AwsResult {
    request.input().refuse("RetiringServicePrincipal", NO_SERVICES)?;
    let retiring = principal(request, "RetiringPrincipal")?;
    let retirer = retiring.map(AwsPrincipal::name).unwrap_or_default();
    listing(request, v1::ListGrantsRequest { retirer, ..Default::default() }, retiring).await
}

pub(crate) async fn revoke(request: &AwsRequest) -> AwsResult {
    let call = by_id(request)?;
    let id = call.id.clone();
    removed(request.change::<rpc::RevokeGrant>(call).await, &id)
}

pub(crate) async fn retire(request: &AwsRequest) -> AwsResult {
    let call = match request.input().text("GrantToken")? {
        Some(token) => by_token(request, token)?,
        None => by_id(request)?,
    };
    let id = call.id.clone();
    removed(request.change::<rpc::RetireGrant>(call).await, &id)
}

/// Translates the grantee, the operations and the constraints of a new grant.
fn allowance(request: &AwsRequest, named: &[String], key: KeyTraits) -> AwsResult<v1::Allowance> {
    for operation in named {
        if !GRANTABLE.split(' ').any(|it| it == operation) {
            return Err(not_one_of("operations", operation, GRANTABLE.split(' ')));
        }
        if !operations::applies(operation, key) {
            return Err(Failure::invalid(format!(
                "this key does not support the operation {operation}; leave it out"
            )));
        }
    }
    let (actions, problem) = operations::actions(&named.iter().map(String::as_str).collect(), key);
    problem.map_or(Ok(()), Err)?;
    if actions.is_empty() {
        return Err(Failure::invalid("Operations must have an operation other than RetireGrant"));
    }
    let grantee =
        principal(request, "GranteePrincipal")?.ok_or_else(|| missing("GranteePrincipal"))?;
    if grantee == AwsPrincipal::Root {
        return Err(Failure::unsupported(
            "the grantee cannot be a whole account; name a user or a role",
        ));
    }
    let mut allowance = v1::Allowance {
        principal: grantee.name(),
        actions: actions.iter().map(ToString::to_string).collect(),
        ..Default::default()
    };
    let (context, exact) = constraints(request.input())?;
    if (exact || !context.is_empty()) && !key.has_context() {
        return Err(Failure::invalid(
            "only a symmetric encryption key has an encryption context; leave Constraints out",
        ));
    }
    // As in AWS, constraints do not apply to DescribeKey.
    if actions.iter().any(|action| action.has_context()) {
        (allowance.context, allowance.exact_context) = (context, exact);
    }
    Ok(allowance)
}

/// Returns the pairs that an encryption context must have, and whether it must have no others.
fn constraints(input: Input<'_>) -> AwsResult<(Vec<v1::ContextPair>, bool)> {
    const KINDS: [&str; 2] = ["EncryptionContextSubset", "EncryptionContextEquals"];
    let Some(given) = input.object("Constraints")? else { return Ok((Vec::new(), false)) };
    if let Some(name) = given.names().find(|name| !KINDS.contains(&name.as_str())) {
        return Err(Failure::unsupported(format!(
            "the constraint {} is not supported; use {}",
            shown(name),
            KINDS.join(" or ")
        )));
    }
    let read = |name| {
        given.typed(name, "a map of strings", |value| {
            let pairs = value
                .as_object()?
                .iter()
                .map(|(name, value)| Some((name.as_str(), value.as_str()?)));
            pairs.collect::<Option<BTreeSet<_>>>()
        })
    };
    let (subset, equals) = (read(KINDS[0])?.unwrap_or_default(), read(KINDS[1])?);
    // Terraform sends both constraints, and leaves the unused one empty.
    let equals = equals.filter(|all| !all.is_empty() || subset.is_empty());
    if equals.as_ref().is_some_and(|all| !subset.is_subset(all)) {
        return Err(Failure::invalid(
            "no encryption context can meet both constraints; give only one",
        ));
    }
    let pair = |(name, value): &(&str, &str)| v1::ContextPair {
        name: (*name).to_owned(),
        value: (*value).to_owned(),
    };
    Ok((equals.as_ref().unwrap_or(&subset).iter().map(pair).collect(), equals.is_some()))
}

fn principal<'a>(request: &'a AwsRequest, parameter: &str) -> AwsResult<Option<AwsPrincipal<'a>>> {
    let given = short_text(request.input(), parameter, "*+=,.@:/_-")?;
    given.map(|it| AwsPrincipal::parse(request, it, INVALID_ARN)).transpose()
}

/// Returns a parameter that consists of letters, digits and `punctuation`.
fn short_text<'a>(
    input: Input<'a>,
    parameter: &str,
    punctuation: &str,
) -> AwsResult<Option<&'a str>> {
    let is_valid = |text: &str| {
        (1..=MAX_TEXT).contains(&text.len())
            && text.chars().all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
    };
    match input.text(parameter)? {
        Some(text) if !is_valid(text) => {
            let rule =
                format!("have 1 to {MAX_TEXT} letters, digits or characters from {punctuation}");
            Err(Failure::constraint(parameter, Some(text), &rule))
        }
        text => Ok(text),
    }
}

/// Returns a page of grants. With `retiring`, it has only those whose `RetiringPrincipal` that is.
async fn listing(
    request: &AwsRequest,
    call: v1::ListGrantsRequest,
    retiring: Option<AwsPrincipal<'_>>,
) -> AwsResult {
    let limit = request.input().number("Limit", 1..=1000)?.unwrap_or(50);
    let cursor = request.input().text("Marker")?.unwrap_or_default().to_owned();
    let listed = match request
        .call::<rpc::ListGrants>(v1::ListGrantsRequest { limit, cursor, ..call })
        .await
    {
        Err(failure) if failure.cause.as_ref().is_some_and(|it| it.field() == Some("cursor")) => {
            Err(invalid_marker())
        }
        answer => answer,
    }?;
    let is_wanted = |entry: &Value| {
        let named =
            entry["RetiringPrincipal"].as_str().and_then(|arn| Some(AwsPrincipal::split(arn)?.1));
        retiring.is_none() || named == retiring
    };
    let entries: Vec<_> =
        listed.grants.iter().map(|it| entry(request, it)).filter(is_wanted).collect();
    Ok(page("Grants", &entries, Some(listed.next_cursor).filter(|it| !it.is_empty())))
}

fn entry(request: &AwsRequest, grant: &v1::AccessDocument) -> Value {
    // A grant from Conclave's own API can have any text.
    let mut fields: Map<String, Value> = serde_json::from_str(&grant.text).unwrap_or_default();
    fields.retain(|name, _| PARAMETERS.contains(&name.as_str()));
    let mut entry = Value::Object(fields);
    entry["KeyId"] = request.key_arn(&grant.key_id).into();
    entry["GrantId"] = grant.id.as_str().into();
    entry["CreationDate"] = json!(grant.created_at.map(|it| it.seconds));
    entry["IssuingAccount"] = root_arn(request).into();
    entry
}

fn by_id(request: &AwsRequest) -> AwsResult<v1::AccessDocumentRequest> {
    let (key, id) = (request.key_id("KeyId")?, request.input().required("GrantId")?);
    Uuid::try_parse(id).map_err(|_| no_grant(id))?;
    Ok(v1::AccessDocumentRequest { key, id: id.to_owned(), ..Default::default() })
}

fn by_token(request: &AwsRequest, token: &str) -> AwsResult<v1::AccessDocumentRequest> {
    let invalid = |message| Failure::new("InvalidGrantTokenException", message);
    let text = HEXLOWER.decode(token.as_bytes()).ok().and_then(|it| String::from_utf8(it).ok());
    let ids: Option<Vec<Uuid>> =
        text.and_then(|it| it.split(' ').map(|id| Uuid::try_parse(id).ok()).collect());
    let Some(&[key, id, _]) = ids.as_deref() else {
        return Err(invalid("GrantToken must be a token that CreateGrant has returned"));
    };
    let (key, id, input) = (key.to_string(), id.to_string(), request.input());
    let names_other_key = input.text("KeyId")?.is_some() && request.key_id("KeyId")? != key;
    if names_other_key || input.text("GrantId")?.is_some_and(|it| it != id) {
        return Err(invalid(
            "GrantToken is for another grant than KeyId and GrantId; give only one of them",
        ));
    }
    Ok(v1::AccessDocumentRequest { key, id, ..Default::default() })
}

fn removed(answer: AwsResult<v1::AccessDocumentAnswer>, id: &str) -> AwsResult {
    answer.map(|_| json!({})).map_err(|failure| {
        match failure.cause.as_ref().and_then(|it| it.object()) {
            Some("Grant") => Failure { cause: failure.cause, ..no_grant(id) },
            _ => failure,
        }
    })
}

fn no_grant(id: &str) -> Failure {
    Failure::new(NOT_FOUND, format!("Grant ID {} not found", shown(id)))
}
