//! Describes the command of an approval request in prose, using names and counts from the state.

use crate::keys::row_warnings::RowRisk;
use crate::time::rfc3339;
use conclave_core::approvals::ApprovalRecord;
use conclave_core::approvals::description::{NameResolver, describe, irreversible_effects, quoted};
use conclave_core::ids::{InstanceId, KeyId, PrincipalId, RingId, TokenId};
use conclave_core::instances::reopen_window_ms;
use conclave_core::machine::command::{Command, KeyUsePurpose};
use conclave_core::machine::entry::EntryTime;
use conclave_core::state::State;
use conclave_formats::values::counted;

/// Describes a command that has no approval request.
pub(super) fn of_command(state: &State<'_>, command: &Command, now_ms: u64) -> String {
    description(state, command, state.instance_containing(command.scope(state)), now_ms)
}

/// Describes a command that was given at `at_ms`. `instance` is the instance in which it acts.
pub(super) fn description(
    state: &State<'_>,
    command: &Command,
    instance: Option<InstanceId>,
    at_ms: u64,
) -> String {
    let names = DisplayNameResolver { state, instance };
    if let Command::ApplyManifest(manifest) = command {
        return manifest
            .summary(&instance.map_or("the cluster".to_owned(), |id| {
                format!("instance {}", names.instance(id))
            }));
    }

    let words = describe(command, &names);
    let after = |ms: u64| names.time(at_ms.saturating_add(ms));
    let keys_of = |instance| counted(state.counts(instance).keys.iter().sum(), "key");
    match command {
        Command::DeleteKey(command) => match state.key(command.key) {
            Some(key) => {
                format!(
                    "{words}; the key will be destroyed no earlier than {}",
                    after(key.policy.grace_ms.max(command.min_grace_ms.unwrap_or(0)))
                )
            }
            None => words,
        },
        Command::CloseInstance(command) => {
            let purged = after(reopen_window_ms(state, command.instance, at_ms));
            format!(
                "{words}, no earlier than {purged}; the instance has {}",
                keys_of(command.instance)
            )
        }
        Command::DeleteInstance(command) => {
            format!("{words}; the instance has {}", keys_of(command.instance))
        }
        // A branch key is an ordinary ciphertext, so the call that the requester has chosen proves nothing.
        Command::UseKey(command)
            if matches!(
                command.purpose,
                KeyUsePurpose::Decrypt { .. } | KeyUsePurpose::ReEncrypt { version: None, .. }
            ) && state
                .key(command.key)
                .is_some_and(|key| key.has_allowed_local_encryption()) =>
        {
            format!(
                "{words}; the key has allowed local encryption, and if this ciphertext is a branch key, \
                 the request opens every message under that branch key"
            )
        }
        Command::RemoveIssuer(command) => match state.issuer(&command.name) {
            Some(issuer) => format!("{words} ({})", quoted(&issuer.url)),
            None => words,
        },
        Command::RemoveSubscription(command) => {
            let mut named = state.subscriptions_named(&command.name).into_iter();
            match named.find(|subscription| subscription.id == command.id) {
                Some(found) => format!("{words} of the principal {}", names.principal(found.owner)),
                None => words,
            }
        }
        _ => words,
    }
}

/// Returns the warnings that the requester would have got without approvals, as a continuation of the description.
pub(super) fn row_warnings(state: &State<'_>, command: &Command, now: EntryTime) -> String {
    let warning = |risk: RowRisk| risk.warning(state, &state.key(command.key()?)?, now);

    let warnings = RowRisk::of_command(command).into_iter().filter_map(warning);
    warnings.fold(String::new(), |text, warning| text + "; warning: " + &warning)
}

/// Describes what the command of an approval request would do at `now_ms` that cannot be undone.
pub(super) fn irreversible(
    state: &State<'_>,
    record: &ApprovalRecord,
    instance: Option<InstanceId>,
    now_ms: u64,
) -> Option<String> {
    irreversible_effects(&record.command(), state, now_ms, &DisplayNameResolver { state, instance })
}

/// Like [`irreversible`], for a command that has no approval request.
pub(super) fn irreversible_of_command(
    state: &State<'_>,
    command: &Command,
    now_ms: u64,
) -> Option<String> {
    irreversible_effects(command, state, now_ms, &DisplayNameResolver { state, instance: None })
}

/// Describes a command on the cluster that has no approval request, and what it would do that cannot be undone.
pub(crate) fn of_cluster_command(
    state: &State<'_>,
    command: &Command,
    now_ms: u64,
) -> (String, Option<String>) {
    let names = DisplayNameResolver { state, instance: None };
    (describe(command, &names), irreversible_effects(command, state, now_ms, &names))
}

/// Resolves ids to display names from the state. A deleted object is shown by its id.
pub(super) struct DisplayNameResolver<'a> {
    pub(super) state: &'a State<'a>,
    pub(super) instance: Option<InstanceId>,
}

impl NameResolver for DisplayNameResolver<'_> {
    fn time(&self, at_ms: u64) -> String {
        rfc3339(at_ms).unwrap_or_else(|| "after the year 9999".to_owned())
    }

    fn key(&self, id: KeyId) -> String {
        let Some(key) = self.state.key(id) else { return id.to_string() };
        let name = key.aliases.first().cloned().unwrap_or_else(|| id.to_string());
        let versions = counted(key.version_count().into(), "version");
        let resources = counted(key.registrations.into(), "resource");
        let instance = self.instance(key.instance);
        format!("{name} ({versions}, protects {resources}) of instance {instance}")
    }

    fn instance(&self, id: InstanceId) -> String {
        self.state.instance(id).map_or_else(|| id.to_string(), |instance| instance.name)
    }

    fn ring(&self, id: RingId) -> String {
        let ring = self.instance.and_then(|instance| self.state.ring(instance, id));
        // A command on the cluster, such as an onboarding, acts in no instance.
        let ring = ring.or_else(|| {
            self.state.instances().iter().find_map(|instance| self.state.ring(instance.id, id))
        });
        ring.map_or_else(|| id.to_string(), |ring| ring.name)
    }

    fn principal(&self, id: PrincipalId) -> String {
        crate::access::render::name_of(self.state, id)
    }

    fn token_owner(&self, id: TokenId) -> Option<PrincipalId> {
        self.state.token(id).map(|token| token.principal)
    }

    fn credential_owner(&self, id: &str) -> Option<PrincipalId> {
        self.state.owner_of(id)
    }
}
