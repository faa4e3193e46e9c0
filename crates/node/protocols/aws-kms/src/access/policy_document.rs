//! Reads a key policy. Whatever role bindings cannot express is refused, and never ignored.

use super::operations::{self, KeyTraits};
use super::principals::AwsPrincipal;
use crate::failure::{AwsResult, Failure, shown};
use crate::request::AwsRequest;
use conclave_core::limits::{ALLOWANCES_PER_DOCUMENT, DOCUMENT_BYTES};
use conclave_proto::v1;
use serde_json::{Map, Value};
use std::collections::BTreeSet;

pub(super) const MALFORMED: &str = "MalformedPolicyDocumentException";
const CONTEXT_KEY: &str = "kms:EncryptionContext:";
const BY_AWS_SERVICE_KEY: &str = "kms:GrantIsForAWSResource";

/// The key that a policy is for.
#[derive(Clone, Copy)]
pub(super) struct PolicyTarget<'a> {
    /// `None` for a key that does not exist yet.
    pub(super) id: Option<&'a str>,
    pub(super) traits: KeyTraits,
}

/// An Allow statement.
struct Statement<'a> {
    principals: Vec<AwsPrincipal<'a>>,
    operations: BTreeSet<&'static str>,
    context: Vec<v1::ContextPair>,
}

/// Translates a policy into what it allows each principal.
pub(super) async fn translate(
    request: &AwsRequest,
    text: &str,
    key: PolicyTarget<'_>,
) -> AwsResult<v1::AccessPolicy> {
    let policy = parse_json(text)?;
    check_names(&policy, &["Version", "Id", "Statement"])?;
    let given =
        items(policy.get("Statement")).ok_or_else(|| malformed("the policy has no Statement"))?;
    let read =
        |(at, it)| Statement::read(request, it, key).map_err(|failure| in_statement(at, failure));
    let statements: Vec<_> = given.iter().enumerate().map(read).collect::<AwsResult<_>>()?;
    check_root(&statements)?;
    let named = statements
        .iter()
        .flat_map(|it| &it.principals)
        .filter(|it| **it != AwsPrincipal::Root)
        .count();
    if named > ALLOWANCES_PER_DOCUMENT {
        return Err(Failure::invalid(format!(
            "a policy can name at most {ALLOWANCES_PER_DOCUMENT} principals, counted once for each statement; use grants for more"
        )));
    }
    let caller = if named > 0 { request.caller().await?.principal } else { String::new() };
    let mut allowances = Vec::new();
    for (at, statement) in statements.iter().enumerate() {
        allowances.extend(
            statement
                .allowances(key.traits, &caller)
                .map_err(|failure| in_statement(at, failure))?,
        );
    }
    Ok(v1::AccessPolicy { text: text.to_owned(), allowances })
}

impl<'a> Statement<'a> {
    fn read(request: &AwsRequest, given: &'a Value, key: PolicyTarget<'_>) -> AwsResult<Self> {
        let given = given.as_object().ok_or_else(|| malformed("a statement must be an object"))?;
        if let Some(name) =
            ["NotPrincipal", "NotAction", "NotResource"].iter().find(|it| given.contains_key(**it))
        {
            return Err(Failure::unsupported(format!(
                "{name} is not supported; list what is allowed"
            )));
        }
        check_names(given, &["Sid", "Effect", "Principal", "Action", "Resource", "Condition"])?;
        match given.get("Effect").and_then(Value::as_str) {
            Some("Allow") => {}
            Some("Deny") => {
                return Err(Failure::unsupported(
                    "Deny is not supported, because role bindings only add rights; allow less instead",
                ));
            }
            _ => return Err(malformed("Effect must be Allow")),
        }
        for resource in texts(given, "Resource")? {
            let id = request
                .resource(resource)
                .ok()
                .filter(|it| *it != resource)
                .and_then(|it| it.strip_prefix("key/"));
            if resource != "*" && (id.is_none() || id != key.id) {
                return Err(Failure::unsupported(
                    "Resource must be * or the ARN of the policy's own key",
                ));
            }
        }
        let mut operations = BTreeSet::new();
        for pattern in texts(given, "Action")? {
            operations.extend(matching_operations(pattern)?);
        }
        let context = given.get("Condition").map_or(Ok(Vec::new()), context)?;
        if given.get("Condition").is_some_and(|condition| requires_aws_service(&condition["Bool"]))
        {
            operations.clear();
        }
        Ok(Self { principals: principals(request, given.get("Principal"))?, operations, context })
    }

    fn allowances(&self, key: KeyTraits, caller: &str) -> AwsResult<Vec<v1::Allowance>> {
        let names: Vec<_> = self
            .principals
            .iter()
            .filter(|it| **it != AwsPrincipal::Root)
            .map(|it| it.name())
            .collect();
        let role_only_action = |operation: &&str| operations::role_only_action(operation, key);
        let held_actions: BTreeSet<_> =
            self.operations.iter().filter_map(role_only_action).collect();
        let mut grantable = self.operations.clone();
        grantable.retain(|operation| role_only_action(operation).is_none());

        let (mut actions, problem) = operations::actions(&grantable, key);
        // A statement adds nothing to the caller's rights, so it can name any operation for the caller.
        if let Some(problem) = problem.filter(|_| names.iter().any(|name| *name != caller)) {
            return Err(problem);
        }
        // As in AWS, a request that has no encryption context does not meet a statement's condition.
        actions.retain(|action| {
            self.context.is_empty() || (key.has_context() && action.has_context())
        });
        let allowance = |name: String| v1::Allowance {
            principal: name.clone(),
            actions: actions.iter().map(ToString::to_string).collect(),
            context: self.context.clone(),
            exact_context: false,
            held_actions: match name == caller {
                true => Vec::new(),
                false => held_actions.iter().map(ToString::to_string).collect(),
            },
        };
        Ok(names.into_iter().map(allowance).collect())
    }
}

/// Refuses a policy that limits or omits the account's root. In AWS that limits all IAM policies, but nothing here limits roles.
fn check_root(statements: &[Statement<'_>]) -> AwsResult<()> {
    let is_full = |it: &&Statement<'_>| {
        it.context.is_empty() && operations::names().all(|name| it.operations.contains(name))
    };
    let mut of_root = statements.iter().filter(|it| it.principals.contains(&AwsPrincipal::Root));
    if of_root.any(|it| is_full(&it)) {
        return Ok(());
    }
    Err(Failure::unsupported(
        "the policy needs a statement that allows the account's root kms:* without a condition, because it cannot limit roles; \
         narrow those instead: conclave role bind --only",
    ))
}

fn principals<'a>(
    request: &AwsRequest,
    given: Option<&'a Value>,
) -> AwsResult<Vec<AwsPrincipal<'a>>> {
    let names = match given {
        Some(Value::String(all)) if all == "*" => vec!["*"],
        Some(Value::Object(kinds)) => match kinds.keys().find(|kind| *kind != "AWS") {
            None => texts(kinds, "AWS")?,
            Some(kind) => {
                let message = format!(
                    "Conclave has no {} principals; name a user or a role under AWS",
                    shown(kind)
                );
                return Err(Failure::unsupported(message));
            }
        },
        _ => return Err(malformed("Principal must be an object such as {\"AWS\": ARN}")),
    };
    names.into_iter().map(|name| AwsPrincipal::parse(request, name, MALFORMED)).collect()
}

/// Returns the operations that an action such as `kms:GenerateDataKey*` names. Case does not matter.
fn matching_operations(pattern: &str) -> AwsResult<Vec<&'static str>> {
    let lower = pattern.to_ascii_lowercase();
    let own = if lower == "*" { Some("*") } else { lower.strip_prefix("kms:") };
    let is_named = |name: &&str| {
        own.is_some_and(|own| matches(own.as_bytes(), name.to_ascii_lowercase().as_bytes()))
    };
    let found: Vec<_> = operations::names().filter(is_named).collect();
    match found.is_empty() {
        true => Err(Failure::unsupported(format!(
            "the action {} names no operation on a KMS key",
            shown(pattern)
        ))),
        false => Ok(found),
    }
}

/// Whether `name` matches a pattern in which `*` stands for any text and `?` for any character.
fn matches(pattern: &[u8], name: &[u8]) -> bool {
    // Whether the pattern so far matches the first bytes of the name, for each number of bytes.
    let mut reached: Vec<bool> = (0..=name.len()).map(|length| length == 0).collect();
    for wanted in pattern {
        if *wanted == b'*' {
            (1..reached.len()).for_each(|at| reached[at] |= reached[at - 1]);
        } else {
            for at in (0..name.len()).rev() {
                reached[at + 1] = reached[at] && (*wanted == b'?' || *wanted == name[at]);
            }
            reached[0] = false;
        }
    }
    reached[name.len()]
}

/// Whether the keys of a `Bool` condition hold only in a call from an AWS service. No call to Conclave is one.
fn requires_aws_service(keys: &Value) -> bool {
    let is_true = |value: &Value| *value == true || *value == "true";

    keys.as_object().into_iter().flatten().any(|(name, values)| {
        name.eq_ignore_ascii_case(BY_AWS_SERVICE_KEY)
            && items(Some(values)).is_some_and(|values| values.iter().all(is_true))
    })
}

/// Returns the pairs of the encryption context that a `Condition` requires, and refuses what cannot be enforced.
fn context(condition: &Value) -> AwsResult<Vec<v1::ContextPair>> {
    let unknown = |what: &str| {
        Failure::unsupported(format!(
            "the condition {} is not supported; use StringEquals on {CONTEXT_KEY}NAME",
            shown(what)
        ))
    };
    let object = |value| {
        Value::as_object(value).ok_or_else(|| malformed("Condition must be an object of objects"))
    };
    let mut pairs: Vec<v1::ContextPair> = Vec::new();
    for (operator, keys) in object(condition)? {
        if operator == "Bool" && requires_aws_service(keys) {
            continue;
        }
        if operator != "StringEquals" {
            return Err(unknown(operator));
        }
        let keys = object(keys)?;
        for key in keys.keys() {
            let parts = key
                .split_at_checked(CONTEXT_KEY.len())
                .filter(|(start, _)| start.eq_ignore_ascii_case(CONTEXT_KEY));
            let (_, name) = parts.ok_or_else(|| unknown(key))?;
            // Pairs of one name are alternatives, whereas two condition keys must both hold.
            if pairs.iter().any(|it| it.name == name) {
                return Err(malformed(format!("the condition key {} is repeated", shown(key))));
            }
            for value in texts(keys, key)? {
                if value.contains("${") {
                    return Err(Failure::unsupported(
                        "policy variables are not supported; write one statement for each value",
                    ));
                }
                pairs.push(v1::ContextPair { name: name.to_owned(), value: value.to_owned() });
            }
        }
    }
    Ok(pairs)
}

fn parse_json(text: &str) -> AwsResult<Map<String, Value>> {
    if text.len() > DOCUMENT_BYTES {
        return Err(Failure::invalid(format!(
            "a policy can have at most {DOCUMENT_BYTES} bytes; use grants for more principals"
        )));
    }
    let policy: Value =
        serde_json::from_str(text).map_err(|_| malformed("the policy is not valid JSON"))?;
    // The parser keeps the last of two equal names, so it would drop a Deny or a condition that the text has.
    if written_members(text) != members(&policy) {
        return Err(malformed("an object in the policy has the same name twice"));
    }
    match policy {
        Value::Object(policy) => Ok(policy),
        _ => Err(malformed("the policy must be a JSON object")),
    }
}

/// Counts the members of all objects in valid JSON, by the colons outside its strings.
fn written_members(text: &str) -> usize {
    let (mut count, mut is_in_string, mut bytes) = (0, false, text.bytes());
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => drop(bytes.next()),
            b'"' => is_in_string = !is_in_string,
            b':' if !is_in_string => count += 1,
            _ => {}
        }
    }
    count
}

fn members(value: &Value) -> usize {
    match value {
        Value::Object(object) => object.len() + object.values().map(members).sum::<usize>(),
        Value::Array(items) => items.iter().map(members).sum(),
        _ => 0,
    }
}

/// Returns the items of a list, or a single value as one item. `None` if there are none.
fn items(value: Option<&Value>) -> Option<&[Value]> {
    let value = value?;
    Some(value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice))
        .filter(|all| !all.is_empty())
}

/// Returns an element that must be a string, or a list of at least one.
fn texts<'a>(object: &'a Map<String, Value>, name: &str) -> AwsResult<Vec<&'a str>> {
    let found = items(object.get(name)).and_then(|all| all.iter().map(Value::as_str).collect());
    found.ok_or_else(|| malformed(format!("{} must be a string or a list of strings", shown(name))))
}

fn check_names(object: &Map<String, Value>, known: &[&str]) -> AwsResult<()> {
    match object.keys().find(|name| !known.contains(&name.as_str())) {
        Some(name) => Err(malformed(format!("{} is not one of {}", shown(name), known.join(", ")))),
        None => Ok(()),
    }
}

fn in_statement(at: usize, failure: Failure) -> Failure {
    Failure { message: format!("statement {}: {}", at + 1, failure.message), ..failure }
}

fn malformed(message: impl Into<String>) -> Failure {
    Failure::new(MALFORMED, message)
}
