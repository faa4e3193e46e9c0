//! Approval policies, and what waits for approvals.

use super::access::{hex, scope_text};
use super::keys::name_of;
use super::{rfc3339, timestamp};
use crate::read_point::ReadPoint;
use conclave_core::approvals::acceptance::Entitlement;
use conclave_core::approvals::policy::{ApprovalPolicy, Covered};
use conclave_core::approvals::statement::Signature;
use conclave_core::approvals::{self, Approval, ApprovalRecord, ApprovalState};
use conclave_core::command::{
    AddMember, ChangeMember, Command, Grant, MemberChange, Purpose, Scope, StartRenewal, Subject,
};
use conclave_core::ids::{KeyId, PrincipalId};
use conclave_core::lifecycle::PolicyChange;
use conclave_core::state::State;
use conclave_core::view::View;
use conclave_proto::v1;

/// Who must agree to what in a scope.
pub(crate) fn policy(
    state: &State<'_>,
    view: &View,
    scope: Scope,
    policy: &ApprovalPolicy,
) -> v1::ApprovalPolicy {
    let (preset, actions) = match &policy.covered {
        Covered::Preset(preset) => (preset.to_string(), Vec::new()),
        Covered::Actions(actions) => {
            (String::new(), actions.iter().map(ToString::to_string).collect())
        }
    };
    v1::ApprovalPolicy {
        scope: scope_text(state, view, scope),
        preset,
        actions,
        approvers: policy.quorum.get().into(),
        role: policy.role.to_string(),
        life_s: policy.life_ms / 1_000,
        signed: policy.signed,
        missing_approvers: 0,
    }
}

/// A role or credential that lacks acceptance.
pub(crate) fn entitlement(view: &View, entitlement: &Entitlement) -> v1::Entitlement {
    v1::Entitlement {
        principal: name_of(view, entitlement.principal),
        index: entitlement.index,
        description: entitlement.kind.to_string(),
    }
}

/// A request for approvals as of a point, for a caller.
pub(crate) fn approval(
    state: &State<'_>,
    point: &ReadPoint,
    record: &ApprovalRecord,
    caller: PrincipalId,
) -> v1::Approval {
    let view = &point.view;
    let now = record.state_at(state, point.now.approvals_ms());
    let (executed_index, failure) = match &now {
        ApprovalState::Executed { index } => (Some(*index), String::new()),
        ApprovalState::Failed { reason } => (None, reason.clone()),
        _ => (None, String::new()),
    };
    let agreement = |approval: &Approval| v1::Agreement {
        principal: name_of(view, approval.principal),
        at: Some(timestamp(approval.at_ms)),
        signature: approval.signature.map(|Signature { key, signature }| v1::Signature {
            key: key.to_vec(),
            signature: signature.to_vec(),
        }),
    };
    let statement = view.seal().map(|seal| record.statement(seal.keyspace));
    let needs = record.needs(state);
    v1::Approval {
        id: record.id.to_string(),
        command: record.name.clone(),
        target: scope_text(state, view, record.scope),
        description: description(state, view, record),
        requested_by: name_of(view, record.requested_by),
        requested_at: Some(timestamp(record.requested_at_ms)),
        agreements: record.approvals.iter().map(agreement).collect(),
        needed: record.quorum.get().into(),
        state: now.name().to_owned(),
        expires_at: Some(timestamp(record.expires_at_ms)),
        executed_index,
        failure,
        missing: (now == ApprovalState::Open)
            .then(|| record.missing_votes(state, point.now).unwrap_or_default() as u32),
        recovered_at: record.recovered_at_ms.map(timestamp),
        digest: statement.as_ref().map_or_else(String::new, |it| hex(&it.digest())),
        role: needs.first().map_or_else(String::new, |need| need.policy.role.to_string()),
        statement: statement.map(|statement| v1::Statement {
            keyspace: statement.keyspace.to_string(),
            command: statement.command,
            requested_by: statement.requested_by.to_string(),
            approvers: statement.quorum.get().into(),
            expires_at_ms: statement.expires_at_ms,
            basis: statement.basis.to_vec(),
        }),
        signed: needs.iter().any(|need| need.policy.signed),
        waits_for_caller: state
            .principal(caller)
            .is_some_and(|caller| approvals::awaits(state, &caller, record, point.now)),
    }
}

/// What the command does, for whoever is to agree.
fn description(state: &State<'_>, view: &View, record: &ApprovalRecord) -> String {
    let target = scope_text(state, view, record.scope);
    match record.command() {
        Command::DeleteKey(command) => {
            let despite = if command.force { ", even if resources are registered" } else { "" };
            let end = state.key(command.key).and_then(|key| {
                rfc3339(record.requested_at_ms.saturating_add(key.policy.grace_ms))
            });
            let end =
                end.map_or_else(String::new, |end| format!(", destroyed {end} at the earliest"));
            format!("delete {}{despite}{end}", key(state, command.key))
        }
        Command::DeleteNow(command) => {
            format!("destroy {} without the rest of its grace period", key(state, command.key))
        }
        Command::PurgeKey(command) => format!("purge {}", key(state, command.key)),
        Command::BindRole(command) => {
            let Grant { role, subject, .. } = &command.grant;
            format!("bind the role {role} to {} in {target}", subject_text(view, subject))
        }
        Command::SetGroupMember(command) => {
            format!("add {} to the group {}", name_of(view, command.principal), command.group)
        }
        Command::CreateToken(command) => {
            format!("create a token of {}", name_of(view, command.principal))
        }
        Command::AddCredential(command) => {
            let (credential, owner) = (command.credential.id(), command.principal);
            format!("add the credential {credential} to {}", name_of(view, owner))
        }
        Command::AddIssuer(command) => {
            let (name, url) = (command.issuer.name, command.issuer.url);
            format!("believe the JWTs of {url} as the issuer {name}")
        }
        Command::CloseInstance(command) => {
            let keys: u64 = state.counts(command.instance).keys.iter().sum();
            format!("close {target}: none of its {keys} keys can be used, then all are purged")
        }
        Command::SetKeyPolicy(command) => {
            let windows = changes(&command.windows);
            let rotation = command.rotation.map_or("", |_| ", and its rotation schedule");
            let limit = match command.usage_limit {
                None => String::new(),
                Some(limit) if limit.uses == 0 => ", and remove its usage limit".to_owned(),
                Some(limit) => {
                    let then = if limit.rotates { "rotate" } else { "refuse" };
                    format!(", and {then} after {} encryptions", limit.uses)
                }
            };
            format!("change the policy of {}: {windows}{rotation}{limit}", key(state, command.key))
        }
        Command::SetInstancePolicy(command) => {
            format!("change the deletion policy of {target}: {}", changes(&command.policy))
        }
        Command::UnregisterResource(command) => {
            format!("unregister {:?} from {}", command.resource, key(state, command.key))
        }
        Command::RegisterResource(command) => {
            let kind = if command.prevent_deletion { "with" } else { "without" };
            let (resource, key) = (command.resource, key(state, command.key));
            format!("register {resource:?} for {key}, {kind} retention")
        }
        Command::AddMember(AddMember { member }) => {
            format!("let node {} take part as member {:016x}", member.node_id, member.member)
        }
        Command::InviteMember(command) => {
            format!("let a new node {} take part with a join token", command.node_id)
        }
        Command::ChangeMember(ChangeMember { member, to }) => match to {
            MemberChange::Voter => format!("give node {} a vote", member.node_id),
            MemberChange::Removed => format!("remove node {} for good", member.node_id),
            MemberChange::Leader => format!("let node {} lead", member.node_id),
        },
        Command::RevokeCertificate(command) => {
            let sha256 = hex(&command.certificate.sha256);
            format!("refuse the certificate with SHA-256 {sha256} from now on")
        }
        Command::ConfirmRestore(_) => {
            "confirm the restore: destroyed keys and closed instances will be purged after their windows".to_owned()
        }
        Command::AcceptTime(command) => {
            let hours = command.ahead_ms / 3_600_000;
            format!(
                "put cluster time {hours} h forward: what is due by then happens at once, and keys are destroyed"
            )
        }
        Command::StartRenewal(StartRenewal { shares: Some(plan) }) => {
            let to = if plan.recipients.is_empty() {
                "the requester".to_owned()
            } else {
                plan.recipients.join(", ")
            };
            format!(
                "start a rekey: {} new shares, {} needed, for {to}",
                plan.shares, plan.threshold
            )
        }
        Command::EndRenewal(command) => match command.accept_epoch {
            Some(epoch) => {
                format!("switch to the shares of epoch {epoch}, though not all are proven")
            }
            None => format!("cancel the ceremony {}", command.renewal),
        },
        Command::UseKey(command) => {
            let key = key(state, command.key);
            match command.purpose {
                Purpose::Encrypt { bytes } => format!("encrypt {bytes} bytes, once, with {key}"),
                Purpose::DataKey { bytes } => {
                    format!("make one data key of {bytes} bytes with {key}")
                }
                Purpose::Decrypt { ciphertext } => {
                    let sha256 = hex(&ciphertext);
                    format!("decrypt, once, the ciphertext with SHA-256 {sha256} with {key}")
                }
                Purpose::Rewrap { ciphertext } => {
                    let sha256 = hex(&ciphertext);
                    format!("encrypt again, once, the ciphertext with SHA-256 {sha256} with {key}")
                }
                Purpose::Export { version } => {
                    format!("give out, once, the material of version {version} of {key}")
                }
            }
        }
        Command::AcceptApprovers(command) => {
            let each = command.entitlements.iter();
            let each = each.map(|it| format!("{} of {}", it.kind, name_of(view, it.principal)));
            format!("accept for approvals in {target}: {}", each.collect::<Vec<_>>().join("; "))
        }
        Command::SetApprovalPolicy(command) => match command.policy {
            Some(policy) => {
                let (quorum, role) = (policy.quorum.get(), policy.role);
                let covered = match &policy.covered {
                    Covered::Preset(preset) => preset.to_string(),
                    Covered::Actions(actions) => {
                        actions.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
                    }
                };
                let signed = if policy.signed { "signed approvals of " } else { "" };
                let hours = policy.life_ms / 3_600_000;
                format!(
                    "require {signed}{quorum} principals, approvers with the role {role}, for {covered} in {target}; \
                     requests live for {hours}h"
                )
            }
            None => format!("remove the approval policy of {target}"),
        },
        _ => format!("{} on {target}", record.name),
    }
}

/// What becomes of a deletion policy, with the names of the command line.
fn changes(change: &PolicyChange) -> String {
    let windows = [
        ("grace", change.grace_ms),
        ("restore-window", change.restore_window_ms),
        ("purge-floor", change.purge_floor_ms),
        ("auto-purge", change.auto_purge_ms),
    ];
    let windows =
        windows.into_iter().filter_map(|(name, to)| Some(format!("{name} {} s", to? / 1_000)));
    let preset = change.preset.map(|preset| format!("preset {preset}"));
    let (grace_ms, restore_window_ms) = (change.grace_ms, change.restore_window_ms);
    let (purge_floor_ms, auto_purge_ms, preset_of) =
        (change.purge_floor_ms, change.auto_purge_ms, change.preset);
    let shown = PolicyChange {
        preset: preset_of,
        grace_ms,
        restore_window_ms,
        purge_floor_ms,
        auto_purge_ms,
        ..PolicyChange::default()
    };
    let more = (shown != *change).then(|| "other rules".to_owned());
    preset.into_iter().chain(windows).chain(more).collect::<Vec<_>>().join(", ")
}

fn key(state: &State<'_>, id: KeyId) -> String {
    let Some(key) = state.key(id) else { return format!("key {id}") };
    let name = key.aliases.first().cloned().unwrap_or_else(|| id.to_string());
    let counted = |count: u32, one: &str| match count {
        1 => format!("1 {one}"),
        count => format!("{count} {one}s"),
    };
    let versions = counted(key.version_count(), "version");
    format!("key {name} ({versions}, protects {})", counted(key.registrations, "resource"))
}

fn subject_text(view: &View, subject: &Subject) -> String {
    match subject {
        Subject::Principal(id) => name_of(view, *id),
        Subject::Group(group) => format!("the group {group}"),
    }
}
