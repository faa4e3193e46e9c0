//! Creates, moves, deletes and lists aliases.

use super::{has_spec, time};
use crate::alias_name::{PREFIX, is_name_character, shown, stored};
use crate::failure::{AwsResult, Failure, NOT_FOUND};
use crate::input::{invalid_marker, page};
use crate::key_spec::KeySpec;
use crate::limits::MAX_NAME;
use crate::request::AwsRequest;
use conclave_core::access::lookup_purpose::LookupPurpose;
use conclave_core::access::roles::Action;
use conclave_formats::Reason;
use conclave_proto::v1::KeyState;
use conclave_proto::{rpc, v1};
use serde_json::{Value, json};
use uuid::Uuid;

/// How many keys a call of `ListAliases` reads at once, and how often.
const KEYS_PER_READ: u32 = 200;
const READS: usize = 25;

/// Returns the parameter `AliasName`, and the alias under which it is stored.
fn alias_name(request: &AwsRequest) -> AwsResult<(&str, String)> {
    let given = request.input().required("AliasName")?;
    if given.contains(|c| !is_name_character(c) && c != ':') {
        return Err(Failure::constraint(
            "aliasName",
            Some(given),
            "satisfy regular expression pattern: ^[a-zA-Z0-9:/_-]+$",
        ));
    }
    let name = given.strip_prefix(PREFIX).ok_or_else(|| Failure::invalid("Invalid identifier"))?;
    match stored(name) {
        _ if name.starts_with("aws/") => {
            Err(Failure::new("InvalidAliasNameException", "The specified alias name is not valid."))
        }
        Some(alias) => Ok((given, alias)),
        None if (1..=MAX_NAME).contains(&name.len()) => {
            Err(Failure::invalid(format!("{given} contains invalid characters for an alias")))
        }
        None => {
            Err(Failure::constraint("aliasName", None, "have 1 to 250 characters after alias/"))
        }
    }
}

fn target(request: &AwsRequest) -> AwsResult<String> {
    if request.resource(request.input().required("TargetKeyId")?)?.starts_with(PREFIX) {
        return Err(Failure::invalid("Aliases must refer to keys. Not aliases"));
    }
    request.key_id("TargetKeyId")
}

fn explain(request: &AwsRequest, name: &str, failure: Failure) -> Failure {
    match failure.reason() {
        Some(Reason::NotFound) => {
            Failure::new(NOT_FOUND, format!("Alias {} is not found.", request.arn(name)))
        }
        _ => failure,
    }
}

pub(crate) async fn create(request: &AwsRequest) -> AwsResult {
    let ((name, alias), key) = (alias_name(request)?, target(request)?);
    let call = v1::AliasRequest { key: key.clone(), alias: alias.clone(), ..Default::default() };
    match request.change::<rpc::AddAlias>(call).await {
        Err(failure) if failure.reason() == Some(Reason::AlreadyExists) => {}
        answer => return answer.map(|_| json!({})),
    }
    // In AWS, an alias is free once its key is deleted. Here the key keeps it until it is purged.
    let holder =
        request.look_up_key(LookupPurpose::optional([Action::ManageAliases]), &alias).await;
    match holder.ok().flatten().filter(|it| it.state() == KeyState::Destroyed) {
        Some(holder) => move_alias(request, holder.id, alias, key).await,
        None => Err(Failure::new(
            "AlreadyExistsException",
            format!("An alias with the name {} already exists", request.arn(name)),
        )),
    }
}

pub(crate) async fn update(request: &AwsRequest) -> AwsResult {
    let ((name, alias), key) = (alias_name(request)?, target(request)?);
    let from = request.key_for(Action::ManageAliases, &alias).await;
    let from = from.map_err(|failure| explain(request, name, failure))?;
    let to = request.key_for(Action::ManageAliases, &key).await?;
    if to.state() == KeyState::PendingDeletion {
        return Err(Failure::pending_deletion(&request.key_arn(&to.id)));
    }
    let kind = |key: &v1::Key| {
        KeySpec::of_algorithm(&key.algorithm).map(|it| (it.usage(), it.algorithm.is_key_pair()))
    };
    if kind(&from)? != kind(&to)? {
        return Err(Failure::invalid(
            "the keys differ in their type or usage; delete the alias and create it again",
        ));
    }
    if from.id == to.id { Ok(json!({})) } else { move_alias(request, from.id, alias, to.id).await }
}

async fn move_alias(
    request: &AwsRequest,
    key: String,
    alias: String,
    move_to: String,
) -> AwsResult {
    request
        .change::<rpc::RemoveAlias>(v1::AliasRequest { key, alias, move_to, ..Default::default() })
        .await
        .map(|_| json!({}))
}

pub(crate) async fn delete(request: &AwsRequest) -> AwsResult {
    let (name, alias) = alias_name(request)?;
    let call = v1::AliasRequest { key: alias.clone(), alias, force: true, ..Default::default() };
    request
        .change::<rpc::RemoveAlias>(call)
        .await
        .map(|_| json!({}))
        .map_err(|failure| explain(request, name, failure))
}

/// Lists aliases in the order of their keys. A marker is `KEY_ID/ALIAS` of the last one listed.
pub(crate) async fn list(request: &AwsRequest) -> AwsResult {
    let input = request.input();
    let limit = input.number("Limit", 1..=1000)?.unwrap_or(50) as usize;
    let after = input.text("Marker")?.unwrap_or_default();
    let resumed = after.split_once('/').and_then(|(id, _)| Uuid::try_parse(id).ok());
    if resumed.is_none() && !after.is_empty() {
        return Err(invalid_marker());
    }
    let entries = |key: &v1::Key| {
        let mut aliases: Vec<_> = key
            .aliases
            .iter()
            .map(|alias| (format!("{}/{alias}", key.id), entry(request, alias, key)))
            .collect();
        aliases.retain(|it| it.0.as_str() > after && has_spec(key));
        aliases.sort_by(|a, b| a.0.cmp(&b.0));
        aliases
    };
    let (mut found, mut cursor) = (Vec::new(), String::new());
    if input.text("KeyId")?.is_some() {
        found = entries(&request.key_for(Action::ListKeys, &request.key_id("KeyId")?).await?);
    } else {
        cursor
            .extend(resumed.map(|id| Uuid::from_u128(id.as_u128().saturating_sub(1)).to_string()));
        for _ in 0..READS {
            let listed = request
                .with_options(|options| options.lists_only_names = true)
                .call::<rpc::ListKeys>(v1::ListKeysRequest {
                    limit: KEYS_PER_READ,
                    cursor,
                    ..Default::default()
                })
                .await?;
            found.extend(listed.keys.iter().flat_map(entries));
            cursor = listed.next_cursor;
            if cursor.is_empty() || found.len() > limit {
                break;
            }
        }
    }
    let next = match found.len() > limit {
        true => Some(found[limit - 1].0.clone()),
        // No alias sorts after this character.
        false => (!cursor.is_empty()).then(|| format!("{cursor}/~")),
    };
    Ok(page("Aliases", &found.into_iter().take(limit).map(|it| it.1).collect::<Vec<_>>(), next))
}

fn entry(request: &AwsRequest, alias: &str, key: &v1::Key) -> Value {
    let name = shown(alias);
    let mut entry =
        json!({"AliasArn": request.arn(&name), "AliasName": name, "TargetKeyId": key.id});
    if let Some(dates) = key.alias_dates.get(alias) {
        entry["CreationDate"] = time(dates.created_at);
        entry["LastUpdatedDate"] = time(dates.updated_at);
    }
    entry
}
