//! Limits a command that covers the whole cluster to the instance of a typed `--instance`.
//!
//! `CONCLAVE_INSTANCE` never narrows such a command, because scripts that set it rely on the wider meaning.

use super::scope_place::ScopePlace;
use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::output;
use conclave_client::{Client, Error, Reason, v1};
use conclave_formats::values::shell;
use std::collections::BTreeMap;
use uuid::Uuid;

/// Returns the typed instance. If only the environment names one, warns with the `consequence` of not narrowing.
pub(crate) fn typed_or_warn<'a>(globals: &'a GlobalArgs, consequence: &str) -> Option<&'a str> {
    match (globals.instance.as_deref()?, &globals.inherited_instance) {
        // This may be an unset shell variable.
        ("", _) => output::warn(&format!("--instance is empty: {consequence}")),
        (instance, Some(inherited)) if globals.is_instance_inherited => output::warn(&format!(
            "{} does not limit this command: {consequence}. To limit it, pass --instance {}",
            inherited.source,
            shell::quoted(instance)
        )),
        _ => {}
    }
    globals.typed_instance()
}

/// Returns the selected instance, however it was selected, for a command that gives access.
pub(crate) fn for_grant(globals: &GlobalArgs) -> Result<Option<&str>, CliError> {
    if globals.instance.as_deref() == Some("") {
        let next = "name the instance, or omit --instance";
        return Err(CliError::usage("--instance is empty", next));
    }
    Ok(globals.instance.as_deref())
}

/// Selects the objects of one instance.
pub(crate) struct InstanceFilter {
    id: String,
    name: String,
    /// A client that finds a key ID in any instance.
    client: Client,
    /// The instances of the keys that were looked up. `None` if the lookup has failed.
    key_instances: BTreeMap<String, Option<String>>,
    /// Cleared by the first denial, since each further one would only add an audit record.
    may_read_keys: bool,
    /// How many rows have been left out.
    omitted: usize,
}

impl InstanceFilter {
    /// Returns the filter for a list, or `None` if the list covers the cluster.
    pub(crate) async fn for_list(globals: &GlobalArgs) -> Result<Option<Self>, Error> {
        match typed_or_warn(globals, "it covers all instances that you can see") {
            Some(instance) => Self::find(instance, globals).await.map(Some),
            None => Ok(None),
        }
    }

    /// Fails if there is no such instance, so that a misspelled name does not look like an empty list.
    pub(crate) async fn find(instance: &str, globals: &GlobalArgs) -> Result<Self, Error> {
        let client = globals.client_in("").map_err(|failure| failure.error().clone())?;
        // Unlike `GetInstance`, the list also serves a caller whose roles cover only a part of the instance.
        let visible = client.list_instances().await?.instances;

        let found = visible.iter().find(|found| is_named(&found.id, &found.name, instance));
        let (id, name) = match found {
            Some(found) => (found.id.clone(), found.name.clone()),
            // A role such as KeyPurge sees approval requests, but no instances.
            None if visible.is_empty() => {
                output::warn(&format!("your roles do not show whether instance {instance} exists"));
                (instance.to_owned(), instance.to_owned())
            }
            None => {
                let message = format!("--instance: no instance {instance} is visible to you");
                return Err(Error::new(Reason::NotFound, message, "conclave instance list"));
            }
        };
        Ok(Self {
            id,
            name,
            client,
            key_instances: BTreeMap::new(),
            may_read_keys: true,
            omitted: 0,
        })
    }

    /// Whether `instance` is the name or the ID of this instance.
    pub(crate) fn is(&self, instance: &str) -> bool {
        is_named(&self.id, &self.name, instance)
    }

    /// Whether `scope` is this instance or lies within it.
    pub(crate) async fn contains(&mut self, scope: &str) -> bool {
        match ScopePlace::of(scope) {
            ScopePlace::NoInstance => false,
            ScopePlace::Named(instance) => self.is(instance),
            ScopePlace::OfKey(id) => self.has_key(id).await,
            ScopePlace::Selected => true,
        }
    }

    /// Keeps the role bindings or policies that apply in this instance, which include those of the cluster.
    pub(crate) async fn retain_applicable<T>(&mut self, items: &mut Vec<T>, scope: fn(&T) -> &str) {
        for item in std::mem::take(items) {
            if scope(&item) == "cluster" || self.contains(scope(&item)).await {
                items.push(item);
            } else {
                self.omitted += 1;
            }
        }
    }

    /// Keeps the rows of this instance, and says how many others there are.
    pub(crate) fn narrow<T>(mut self, rows: &mut Vec<T>, instance: fn(&T) -> &str) {
        let before = rows.len();
        rows.retain(|row| self.is(instance(row)));

        self.omitted += before - rows.len();
        self.note_omitted();
    }

    /// Says that the list is incomplete, for a user who goes on to revoke all that it shows.
    pub(crate) fn note_omitted(&self) {
        let Self { omitted, name, .. } = self;
        if *omitted > 0 {
            output::note(&format!(
                "note: {omitted} more outside instance {name}; to list all, omit --instance"
            ));
        }
    }

    /// Whether the key with this ID is in this instance. A key that the caller cannot look up counts, with a warning.
    async fn has_key(&mut self, id: &str) -> bool {
        if !self.key_instances.contains_key(id) {
            let instance = self.instance_of_key(id).await;
            if instance.is_none() && self.key_instances.values().all(Option::is_some) {
                output::warn(&format!(
                    "keys that you cannot look up, such as {id}, are included although they may be outside instance {}",
                    self.name
                ));
            }
            self.key_instances.insert(id.to_owned(), instance);
        }

        self.key_instances[id].as_deref().is_none_or(|instance| self.is(instance))
    }

    async fn instance_of_key(&mut self, id: &str) -> Option<String> {
        if self.may_read_keys {
            match self.client.get_key(id).await {
                Ok(answer) if answer.key.is_some() => return answer.key.map(|key| key.instance),
                Err(error) if error.reason == Reason::PermissionDenied => {
                    self.may_read_keys = false
                }
                _ => {}
            }
        }

        // The erasure of a purged key still names its instance.
        let request = v1::GetErasureRequest { key: id.to_owned(), wrapping_key: 0 };
        Some(self.client.get_erasure(request).await.ok()?.erasure?.instance)
    }
}

fn is_named(id: &str, name: &str, text: &str) -> bool {
    name == text || Uuid::try_parse(text).is_ok_and(|parsed| parsed.to_string() == id)
}
